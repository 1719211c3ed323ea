#!/usr/bin/env bash
# Installs the files of this directory on their host. Run it there as root. It starts nothing.
set -euo pipefail
user={user}
config=/etc/{service}
data=/var/lib/{service}

id $user > /dev/null 2>&1 || useradd --system --user-group $user
[[ -d $config ]] || install -d -m 750 -o root -g $user $config
[[ -d $data ]] || install -d -m 750 -o $user -g $user $data

targets=()
for file in "$(dirname "$0")"/*; do
  case $file in
    */install.sh) continue ;;
    *.service) target=/etc/systemd/system/${file##*/} mode=644 ;;
    *) target=$config/${file##*/} mode=640 ;;
  esac
  # Keep the files of an installation that was made by hand.
  [[ -e $config/.provisioned || ! -e $target || -e $target.orig ]] || cp -p "$target" "$target.orig"
  install -m $mode -o root -g $user "$file" "$target.new"
  targets+=("$target")
done
# A running node reloads its files, so it must never see half of one.
for target in "${targets[@]}"; do mv "$target.new" "$target"; done
touch $config/.provisioned
systemctl daemon-reload
