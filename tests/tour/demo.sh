#!/bin/sh
# Stands in for the tool that it is invoked as. $HOME/mounts exists while there is a kind cluster.
tool=${0##*/}
PATH=/usr/bin:/bin
for last; do :; done
echo "$tool $* [$KUBECONFIG${HELM_KUBEAPISERVER:-}]" >>"$HOME/calls"
case "$tool $1" in
"docker ps") [ ! -e "$HOME/docker-is-down" ] ;;
"docker create") echo container ;;
"docker cp") cp "$HOME/source" "$last" ;;
"docker inspect") cat "$HOME/mounts" ;;
"kind get") [ ! -e "$HOME/mounts" ] || echo dmq-demo-control-plane ;;
"kind delete") rm -f "$HOME/mounts" ;;
"kind create") [ ! -e "$HOME/mounts" ] && cp "$last" "$HOME/mounts" && touch "$KUBECONFIG" ;;
"cargo build")
    tr -d '\n' <<END
{"reason": "compiler-artifact", "package_id": "ctl", "manifest_path": "Cargo.toml",
 "target": {"name": "dmqctl", "kind": ["bin"], "crate_types": ["bin"], "src_path": "main.rs"},
 "profile": {"opt_level": "0", "debuginfo": 0, "debug_assertions": true, "overflow_checks": true,
 "test": false}, "features": [], "filenames": [], "executable": "$HOME/source", "fresh": true}
END
    ;;
esac
