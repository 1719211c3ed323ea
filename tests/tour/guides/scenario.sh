# The start of the script that runs the guides. It defines the functions that code blocks name in
# `before=` and `after=`, which stand in for brokers and failures and check the results.

set -eu
trap kill_services EXIT

# The effect of the installation commands, which the test skips.
mkdir "$SANDBOX/services"
for id in 1 2 3 4 5; do
  mkdir -p "$SANDBOX/machines/127.0.0.1$id"/{etc/dmq-metadata,etc/systemd/system,var/lib/dmq-metadata}
done

# expect WHAT EXPECTED ACTUAL
expect() {
  if [[ $2 != "$3" ]]; then
    echo "expected $1 to be '$2', but got '$3'" >&2
    exit 1
  fi
}

# api NODE PATH [CURL OPTIONS]: calls a node's REST API with the admin token.
api() {
  local scheme=http tls=()
  if [[ -f client-ca.pem ]]; then scheme=https tls=(--cacert client-ca.pem); fi
  curl -sS "${tls[@]}" --oauth2-bearer "$(< admin-token)" -H 'Content-Type: application/json' \
    "${@:3}" "$scheme://127.0.0.1$1:$REST_PORT/api/v1/metadata/$2"
}

# wait_for NODE PATH CONDITION: polls a node until its response meets a jq condition.
wait_for() {
  until [[ $(api "$1" "$2" | jq "$3") == true ]]; do sleep; done
}

controller() {
  until dmqctl quorum status -o json | jq -e '.leaderId // empty'; do sleep; done
}

# expect_printed TEXT: the last block must have printed this text.
expect_printed() {
  tac "$SANDBOX/transcript" | sed '/^==> /q' | grep -qF "$1" || expect "the output" "$1" missing
}

expect_unauthenticated() {
  expect_printed UNAUTHENTICATED
}

expect_superseded_alarm() {
  expect_printed SUPERSEDED
}

# expect_loaded NODE CONDITION: does not poll, because the guide must have waited.
expect_loaded() {
  expect "$2 on node $1" true "$(api "$1" quorum | jq ".security.peers | $2")"
}

expect_renewed_certificates() {
  local id fingerprint
  for id in 1 2 3; do
    fingerprint=$(openssl x509 -in node-$id.pem -outform der | sha256sum | cut -d' ' -f1)
    expect_loaded $id ".certificate == \"$fingerprint\""
  done
}

expect_both_cas() {
  for id in 1 2 3; do expect_loaded $id '.authorities | length == 2'; done
}

expect_one_ca() {
  for id in 1 2 3; do expect_loaded $id '.authorities | length == 1'; done
}

# Prints the word that most recently followed $1 in the output, as a reader would copy it.
printed() {
  grep -o "$1 [^ ,;]*" "$SANDBOX/transcript" | tail -n 1 | awk '{ print $NF }'
}

# expect_hash INDEX HASH
expect_hash() {
  wait_for 1 quorum .ready
  expect "the state hash" "$2" "$(api 1 "state-hash?index=$1" | jq -r .stateHash)"
}

expect_printed_hash() {
  expect_hash "$(printed 'begins at index')" "$(printed 'state hash')"
}

expect_backup_hash() {
  local hash
  hash=$(dmq-metadata snapshot dump quorum.backup | grep -im 1 hash | grep -oE '[0-9a-f]{32}')
  expect_hash "$(printed 'up to index')" "$hash"
  expect "the incarnation" "$(api 1 quorum | jq -r .incarnation)" "$(printed incarnation:)"
}

expect_restored_hash() {
  expect_printed_hash
  expect_intact_quorum
}

expect_voters() {
  local members
  members=$(dmqctl quorum status -o json | jq -c '[([.voters[].id] | sort), .observers]')
  expect "the voters and observers" "[[$1],[]]" "$members"
}

expect_five_voters() {
  expect_voters 1,2,3,4,5
}

expect_intact_quorum() {
  expect_voters 1,2,3
  expect "the topics" orders "$(dmqctl topics list -o name)"
}

# write METHOD PATH BODY: retries until the controller accepts the write.
write() {
  until api "$(controller)" "$2" --fail-with-body -X "$1" -d "$3"; do sleep; done
}

# broker_heartbeat ID [FIELDS]
broker_heartbeat() {
  local epoch
  epoch=$(dmqctl brokers get "$1" -o json | jq .brokerEpoch)
  write POST "brokers/$1/heartbeat" "{\"brokerEpoch\":$epoch${2:+,$2}}"
}

# start_broker ID PORT
start_broker() {
  write POST brokers "{\"id\":$1,\"host\":\"127.0.0.1\",\"port\":$2}"
  broker_heartbeat "$1"
}

# The quorum never contacts these brokers, because `services.json` does not list them.
create_sample_data() {
  for broker in 2 3 4 5; do start_broker $broker "$broker"; done
  write POST topics '{"topicName":"orders","assignments":[[2,3,4]]}'
}

# Follows the guide for replacing a member.
replace_nodes_2_and_3() {
  for id in 2 3; do
    stop-node
    format-node
    start-node
    add-node
  done
}

lose_nodes_2_and_3() {
  for id in 2 3; do
    stop_service dmq-metadata@$id KILL
    ssh 127.0.0.1$id rm -r var/lib/dmq-metadata/node-$id
  done
}

# Restores the backup separately on every node. Node 1 wins, because it has the longest log.
split_brain() {
  record-incarnation
  stop-all
  for id in 1 2 3; do
    ssh 127.0.0.1$id dmq-metadata restore --config etc/dmq-metadata/quorum.yaml --node-id $id \
      --last-incarnation "$last" etc/dmq-metadata/quorum.backup
  done
  ssh 127.0.0.11 systemctl start dmq-metadata@1
  wait_for 1 quorum .ready
  for value in {1..10}; do
    write PATCH configs/topics/orders "{\"set\":{\"retention.ms\":$value}}"
  done
  for id in 2 3; do
    ssh 127.0.0.1$id systemctl start dmq-metadata@$id
    wait_for $id quorum 'any(.alarms[]; . == "SUPERSEDED")'
  done
}

# partition TOPIC FILTER: applies a jq filter to partition 0.
partition() {
  dmqctl topics get "$1" -o json | jq -c ".partitions[0] | $2"
}

# config TYPE NAME KEY: prints the effective value.
config() {
  dmqctl configs get "$@" -o json | jq -r '.[0].value'
}

expect_short_retention() {
  expect "the retention" 86400000 "$(config topics orders retention.ms)"
}

expect_default_retention() {
  expect "the overrides" '[]' "$(dmqctl configs get topics orders --overrides -o json | jq -c .)"
}

expect_min_isr() {
  expect "the minimum ISR" 2 "$(config topics orders min.insync.replicas)"
}

expect_six_partitions() {
  expect "the partitions" 6 "$(dmqctl topics get orders -o json | jq .numPartitions)"
}

move_leader() {
  write POST topics/orders/partitions/0/leader '{"brokerId":3}'
}

expect_preferred_leader() {
  expect "the leader" 2 "$(partition orders .leaderId)"
}

# Enabling Kafka cannot be undone, so the commands that need it get a quorum of their own.
start_kafka_quorum() {
  start_service kafka dmq-metadata serve --bootstrap --dmq.kraft.node-id=1 \
    --dmq.kraft.cluster.nodes="[{id: 1, host: 127.0.0.16, port: $PEER_PORT}]" \
    --dmq.kraft.raft.log-dir="$SANDBOX/kafka" --server.port="$REST_PORT" \
    --kafka.port="$KAFKA_PORT" --kafka.super-users=User:broker
  export DMQ_URL=127.0.0.16:$REST_PORT
  until dmqctl kafka status | grep 9001; do sleep; done
}

expect_quota() {
  expect_printed 1048576
}

expect_acls() {
  expect_printed User:billing
}

expect_only_billing() {
  expect "the ACLs" 3 "$(dmqctl acls list -o json | jq length)"
  expect "the users" billing "$(dmqctl users list -o name)"
}

stop_kafka_quorum() {
  expect "the quotas" 0 "$(dmqctl quotas list -o json | jq length)"
  expect "the ACLs" 0 "$(dmqctl acls list -o json | jq length)"
  expect "the users" 0 "$(dmqctl users list -o json | jq length)"
  unset DMQ_URL
  stop_service kafka KILL
}

add_broker_6() {
  start_broker 6 6
}

# Reports the new replicas of all moving partitions as in sync, as their leaders would. A report
# that is rejected, as after a failover, is repeated in the next round.
play_leaders() {
  local node brokers number report
  brokers=$(api "$(controller)" brokers)
  while sleep; do
    node=$(controller)
    api "$node" reassignments | jq -r --argjson brokers "$brokers" '.partitions[]? | . as $row |
      ($brokers[] | select(.id == $row.leaderId)) as $leader | "\(.partitionId) \({
        brokerId: .leaderId, brokerEpoch: $leader.brokerEpoch, leaderEpoch, partitionEpoch,
        isr: (.isr + .addingReplicas | unique)
      })"' | while read -r number report; do
      api "$node" "topics/orders/partitions/$number" -X PATCH -d "$report" || true
    done
  done
}

start_leaders() {
  start_service leaders play_leaders
}

stop_leaders() {
  stop_service leaders KILL
}

expect_even_load() {
  local spread='[map(.replicas), map(.leaders)] | map(max - min <= 1) | all'
  expect "an even load" true "$(dmqctl brokers list -o json | jq "$spread")"
}

expect_demoted_broker_6() {
  expect "the leaders" 0 "$(dmqctl brokers get 6 -o json | jq .leaders)"
}

expect_four_replicas() {
  local sizes='[.partitions[].replicas | length] | unique'
  expect "the replica counts" '[4]' "$(dmqctl topics get orders -o json | jq -c "$sizes")"
  original_replicas=$(partition orders .replicas)
}

expect_planned_replicas() {
  expect "the replicas" '[6,5,3,2]' "$(partition orders .replicas)"
}

expect_original_replicas() {
  expect "the replicas" "$original_replicas" "$(partition orders .replicas)"
}

expect_running_job() {
  wait_for 1 reassignments '.partitions | length == 6'
  expect "the job" '"RUNNING"' "$(dmqctl jobs get "$JOB" -o json | jq .state)"
}

expect_stuck_move() {
  expect_printed 'catching up'
}

expect_cancelled_moves() {
  local adding='[.[].addingReplicas[]] | unique | [length > 0, any(. == 6)]'
  expect "the moves" '[true,false]' "$(dmqctl reassignments list -o json | jq -c "$adding")"
}

expect_no_moves() {
  expect_original_replicas
  expect "the throttles" 0 "$(api "$(controller)" reassignments/throttles | jq 'map(length) | add')"
}

stop_broker_4() {
  broker_heartbeat 4 '"wantFence":true'
}

expect_no_broker_4() {
  expect "the brokers" "2 3 5 6" "$(dmqctl brokers list -o name | xargs)"
  expect "the partitions" 0 "$(dmqctl partitions list --broker 4 -o json | jq length)"
}

# Four replicas need four brokers, so broker 7 takes the place of broker 5.
lose_broker_5() {
  stop_leaders
  start_broker 7 7
  broker_heartbeat 5 '"wantFence":true'
  start_leaders
}

expect_no_broker_5() {
  stop_leaders
  expect "the brokers" "2 3 6 7" "$(dmqctl brokers list -o name | xargs)"
  expect "the partitions" 0 "$(dmqctl partitions list --broker 5 -o json | jq length)"
}

expect_quarantined_broker_2() {
  local state
  state=$(dmqctl brokers get 2 -o json | jq -c '[.quarantine.reason, .leaders]')
  expect "the reason and the leaders" '["disk hangs",0]' "$state"
}

expect_released_broker_2() {
  expect "the quarantine" null "$(dmqctl brokers get 2 -o json | jq .quarantine)"
}

# java_port SECTION POSITION: prints a port from `services.json`.
java_port() {
  jq ".services[\"$1-services\"][$2].port" config/services.json
}

# java_post PATH BODY: calls the Java API of the single-node quorum.
java_post() {
  until curl -sSf -H 'Content-Type: application/json' -d "$2" \
    "http://127.0.0.1:$(java_port metadata 0)/api/v1/$1"; do sleep; done
}

start_fake_java_brokers() {
  for position in 0 1; do
    broker=$((101 + position))
    java_post metadata/brokers \
      "{\"id\":$broker,\"host\":\"127.0.0.1\",\"port\":$(java_port storage $position)}"
    java_post metadata/heartbeat/$broker ''
  done
  java_post auth/login '{"username":"admin","password":"replace-this"}'
}

move_fake_java_brokers() {
  start_broker 101 "$(java_port storage 0)"
  start_broker 102 "$(java_port storage 1)"
  write POST topics '{"topicName":"events","assignments":[[101,102]]}'
  mkdir -p run/data/broker-10{1,2}/events/0
}

stop_broker_102() {
  broker_heartbeat 102 '"wantFence":true'
  expect "the ISR" '[101]' "$(partition events .isr)"
}

start_broker_102() {
  broker_heartbeat 102
}

expect_broker_102_in_sync() {
  expect "the ISR" '[101,102]' "$(partition events '.isr | sort')"
}

# Gives the listener and three brokers one key and certificate.
create_kafka_keystores() {
  local request=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)
  "${request[@]}" -subj /CN=kafka-ca -keyout kafka-ca.key -out kafka-ca.pem
  "${request[@]}" -subj /CN=kafka -keyout kafka.key -out kafka.pem \
    -CA kafka-ca.pem -CAkey kafka-ca.key -addext basicConstraints=CA:FALSE
  cat kafka.key kafka.pem >broker.pem
  printf 'ssl.%s\n' {key,trust}store.type=PEM keystore.location=broker.pem \
    truststore.location=kafka-ca.pem | tee broker-{0,1,2}.properties
}
