#!/bin/sh
# Cargo calls this instead of rustc, with rustc's path in front of its arguments, for the crates of this workspace. A source file
# is taken from $DMQ_MUTANT_SOURCES if that folder has it; for tests, the folder `tests` in it goes first.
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
