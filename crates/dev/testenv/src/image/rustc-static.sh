#!/bin/sh
# Cargo calls this instead of rustc, with rustc's path in front of its arguments.
# Only programs are linked statically. Libraries are compiled as for the tests, and shared with them.
# Cargo uses the crate name `___` to ask the compiler about itself. Build scripts run on this machine.
case " $* " in
    *" --crate-name ___ "* | *" --crate-name build_script_"*) exec "$@" ;;
    *" --crate-type bin "*) exec "$@" -C target-feature=+crt-static -C strip=debuginfo ;;
esac
exec "$@"
