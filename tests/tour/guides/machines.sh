# Simulates the machines of the guides. Each one is a directory under $SANDBOX, named after its
# loopback address. Absolute paths in its commands and files become relative to that directory.
# Every shell loads this file through BASH_ENV, so these functions shadow the real commands.

RELATIVE_PATHS='s#([ =]-?)/(etc|var)/#\1./\2/#g'

ssh() (
  cd "$SANDBOX/machines/$1" || exit
  bash -ec "$(sed -E "$RELATIVE_PATHS" <<< "${*:2}")"
)

# `deploy.sh` sends a machine its files in an archive.
tar() {
  case $* in
    *' -cf - .') command tar "$@" ;;
    -C\ *\ -xof\ -) command tar "$@" && sed -Ei "$RELATIVE_PATHS" "$2"/* ;;
    *) echo "not simulated: tar $*" >&2 && return 1 ;;
  esac
}

useradd() {
  echo "$*" >> users
}

# The machines have no users of their own.
install() {
  local kept=()
  while (($#)); do
    case $1 in
      -o | -g) shift ;;
      *) kept+=("$1") ;;
    esac
    shift
  done
  command install "${kept[@]}"
}

sudo() {
  if [[ $1 == -u ]]; then shift 2; fi
  "$@"
}

systemctl() {
  local unit=${!#} service=${!#}
  if [[ $unit == kafka ]]; then service=kafka@${PWD##*/}; fi
  # The real systemd checks and links the unit. Only running it would need systemd as PID 1.
  case $1 in
    daemon-reload) return ;;
    enable) verify_unit "$unit" && command systemctl --root="$PWD" enable "$unit" || return ;;
    disable) command systemctl --root="$PWD" disable "$unit" || return ;;
  esac
  case "${*:1:$#-1}" in
    start | 'enable --now') start_unit "$unit" "$service" ;;
    stop | 'disable --now') stop_service "$service" ;;
    restart) stop_service "$service" && start_unit "$unit" "$service" ;;
    *) echo "not simulated: systemctl $*" >&2 && return 1 ;;
  esac
}

# Verifies the unit file with the guide's own paths. systemd only warns about an unknown key or an
# invalid value, so any output is a failure.
verify_unit() {
  local warnings
  sed 's|\./etc/|/etc/|g; s|^ExecStart=/[^ ]*|ExecStart=/bin/true|' \
    "etc/systemd/system/${1/@*/@}.service" > "$1.service"
  warnings=$(systemd-analyze verify --recursive-errors=no "./$1.service" 2>&1) &&
    [[ -z $warnings ]] || { echo "$warnings" >&2 && return 1; }
}

# start_unit UNIT SERVICE: runs the `ExecStart` of the installed unit file, with the binary under test.
start_unit() (
  if [[ $1 == kafka ]]; then
    cp etc/kafka/broker.properties running.properties
    check_replication || exit
    has_brokers || exit 0
  fi
  file=etc/systemd/system/${1/@*/@}.service
  environment=$(sed -n 's/^EnvironmentFile=-//p' "$file")
  if [[ -f $environment ]]; then source "$environment"; fi
  command=$(sed -n "s/%i/${1#*@}/g; s|^ExecStart=[^ ]*/||p" "$file")
  eval "start_service $2 $command"
)

has_brokers() {
  [[ -v JAVA_ARGUMENTS ]]
}

# in_use KEY: prints the value of a property for each broker that has been started.
in_use() {
  local file
  for file in "$SANDBOX"/machines/*/running.properties; do
    if [[ -e $file ]]; then sed -n "s/^$1=//p" "$file" | tail -n 1; fi
  done
}

# A broker with an authorizer denies the followers that fetch anonymously.
check_replication() {
  if [[ $(in_use authorizer.class.name) && $(in_use inter.broker.listener.name) == *PLAINTEXT* ]]; then
    echo "a broker has an authorizer, while one still replicates over PLAINTEXT" >&2
    return 1
  fi
}

# start_service NAME COMMAND...: the subshell reaps the process and then removes its PID file.
start_service() {
  local pid_file=$SANDBOX/services/$1.pid
  if [[ -e $pid_file ]]; then return; fi
  (
    "${@:2}" &
    echo $! > "$pid_file.new" && mv "$pid_file.new" "$pid_file"
    wait $! || echo "exit code $?"
    rm "$pid_file"
  ) < /dev/null >> "$SANDBOX/services/$1.log" 2>&1 &
  until [[ -e $pid_file ]] || ! kill -0 $! 2> /dev/null; do command sleep 0.01; done
}

# stop_service NAME [SIGNAL]
stop_service() {
  local pid_file=$SANDBOX/services/$1.pid
  if [[ -e $pid_file ]]; then kill "-${2:-TERM}" "$(< "$pid_file")"; fi
  while [[ -e $pid_file ]]; do sleep; done
}

kill_services() {
  local pid_file
  for pid_file in "$SANDBOX"/services/*.pid; do
    if [[ -e $pid_file ]]; then kill -KILL "$(< "$pid_file")" || true; fi
  done
}

# The guides sleep only while they poll. Poll faster, and fail instead of hanging.
sleep() {
  if ((EPOCHSECONDS > DEADLINE)); then
    echo "timed out" >&2
    exit 1
  fi
  command sleep 0.2
}

# Fails at the deadline instead of hanging. `timeout` would treat 0 as no limit.
with_deadline() {
  timeout --foreground --verbose $((DEADLINE > EPOCHSECONDS ? DEADLINE - EPOCHSECONDS : 1)) "$@"
}

# A script reaches `dmqctl check` sooner than a reader would, so let the quorum settle.
dmqctl() {
  if [[ $1 == check ]]; then
    until with_deadline dmqctl "$@"; do sleep; done
  elif [[ $* == *' brokers wait '* ]] && ! has_brokers; then
    return
  else
    with_deadline dmqctl "$@"
  fi
}
