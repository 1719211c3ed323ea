#!/bin/sh
# Compiler wrapper for workspace crates; Cargo passes the path of rustc as the first argument.
# Replaces each source file with its copy in $DMQ_MUTANT_SOURCES, if there is one. In test builds,
# $DMQ_MUTANT_SOURCES/tests takes precedence.
copy=$DMQ_MUTANT_SOURCES
case " $* " in
    *" --test "*) first=$copy/tests ;;
    *) first=$copy ;;
esac
for argument do
    shift
    if [ -f "$first/$argument" ]; then
        argument=$first/$argument
    elif [ -f "$copy/$argument" ]; then
        argument=$copy/$argument
    fi
    set -- "$@" "$argument"
done
exec "$@"
