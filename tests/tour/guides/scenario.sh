# The start of the script that runs the guides. It defines the functions that code blocks name in
# `before=` and `after=`, which stand in for brokers and failures and check the results.

set -eu
trap kill_services EXIT

# The effect of the installation commands, which the test skips.
mkdir "$SANDBOX/services"
mkdir -p "$SANDBOX"/machines/127.0.0.{{11..15},{20..23}}/{etc/systemd/system,var/lib}

mkdir -m 700 ~/dmq-admin
cat > ~/dmq-admin/cluster.yaml <<END
ports:
  rest: $REST_PORT
  peer: $PEER_PORT
  kafka: $KAFKA_PORT
  broker: $BROKER_PORT
  client: $CLIENT_PORT
END

# These let several brokers share two cores.
printf '%s\n' broker.heartbeat.interval.ms=500 initial.broker.registration.timeout.ms=300000 \
  num.network.threads=2 num.io.threads=4 background.threads=2 offsets.topic.num.partitions=2 \
  log.cleaner.dedupe.buffer.size=2097152 log.index.size.max.bytes=65536 \
  group.initial.rebalance.delay.ms=0 > ~/dmq-admin/broker.properties

# Kafka's scripts are not on Maven Central, so these run its classes.
mkdir "$SANDBOX/bin"
PATH=$SANDBOX/bin:$PATH
tools=org.apache.kafka.tools
for tool in server-start=kafka.Kafka storage=kafka.tools.StorageTool topics=$tools.TopicCommand \
  features=$tools.FeatureCommand console-producer=$tools.ConsoleProducer \
  console-consumer=$tools.consumer.ConsoleConsumer; do
  printf '%s\n' '#!/bin/bash' 'mapfile -t arguments <<< "$JAVA_ARGUMENTS"' \
    "exec java \"\${arguments[@]}\" ${tool#*=} \"\$@\"" > "$SANDBOX/bin/kafka-${tool%=*}.sh"
done
chmod +x "$SANDBOX"/bin/*

# expect WHAT EXPECTED ACTUAL
expect() {
  if [[ $2 != "$3" ]]; then
    echo "expected $1 to be '$2', but got '$3'" >&2
    exit 1
  fi
}

# api NODE PATH [CURL OPTIONS]: calls a node's REST API with the admin token.
api() {
  curl -sS --cacert admin/client-ca.pem --oauth2-bearer "$(< admin-token)" "${@:3}" \
    -H 'Content-Type: application/json' "https://127.0.0.1$1:$REST_PORT/api/v1/metadata/$2"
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

expect_changed_setting() {
  for id in 1 2 3; do
    expect "the log format" '{' "$(tail -n 1 "$SANDBOX/services/dmq-metadata@$id.log" | head -c 1)"
  done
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
  expect_records
}

expect_intact_quorum() {
  expect_voters 1,2,3
  expect "the topics" "$topics" "$(dmqctl topics list -o name | grep -vE '^(__|greetings)')"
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
  topics=orders
  if has_brokers; then
    dmqctl topics create orders
    expect "the replicas" 3 "$(partition orders '.replicas | length')"
    expect_records
    return
  fi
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
      --last-incarnation "$last" var/lib/dmq-metadata/quorum.backup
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

set_vault_policy() {
  dmqctl policies set vault --protected
}

expect_vault_policy() {
  expect "the policies" vault "$(dmqctl policies list -o name)"
}

create_old_orders() {
  dmqctl topics create orders-old --partitions 1 --replication-factor 1
}

# expect_violation ARGUMENTS: expects a topic policy to reject a dmqctl command.
expect_violation() {
  expect "the error" POLICY_VIOLATION "$(dmqctl "$@" 2>&1 | grep -o POLICY_VIOLATION)"
}

expect_protected_old_orders() {
  expect_violation topics delete orders-old
}

expect_only_scratch_topics_with_one_replica() {
  expect_violation topics create single --replication-factor 1
  dmqctl topics create scratch-single --replication-factor 1
  dmqctl topics delete scratch-single
}

delete_policies() {
  dmqctl policies delete '*' 'orders*' 'scratch-*' __consumer_offsets vault
  expect "the policies" '' "$(dmqctl policies list -o name)"
}

create_invoices() {
  dmqctl topics create invoices --partitions 1 --replication-factor 1
}

expect_invoices() {
  expect "the topics" invoices "$(dmqctl topics list --prefix invoices -o name)"
}

delete_delay_policy() {
  dmqctl policies delete '*'
  expect "the deleted topics" '' "$(dmqctl topics list --deleted -o name)"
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

# The guide's own quorum may not serve Kafka.
enter_kafka_directory() {
  dmqctl provision --dir ../other --cluster-id other --nodes 127.0.0.11 --brokers 127.0.0.20
  cd ../other
}

leave_kafka_directory() {
  cd ../dmq-admin
}

# wait_for_brokers [COUNT]
wait_for_brokers() {
  until (($(dmqctl brokers list | grep -c Online) == ${1:-3})); do
    if grep -s '^exit code 1$' "$SANDBOX"/services/kafka@*.log; then exit 1; fi
    sleep
  done
}

# expect_records [TOPIC]: the admin can write a new record with acks=all, and read it back.
expect_records() {
  has_brokers || return 0
  local record=record-$EPOCHREALTIME topic=${1:-orders}
  as_admin kafka-console-producer.sh --topic "$topic" <<< "$record"
  expect_stored "$topic" "$record"
}

as_admin() {
  with_deadline "$@" --bootstrap-server "127.0.0.20:$BROKER_PORT" \
    --command-config admin/client.properties
}

# expect_stored TOPIC RECORD: the topic has the record after those that were expected before.
expect_stored() {
  echo "$2" >> "$SANDBOX/$1.records"
  expect "the records" "$(< "$SANDBOX/$1.records")" "$(as_admin kafka-console-consumer.sh \
    --topic "$1" --partition 0 --offset earliest --max-messages "$(wc -l < "$SANDBOX/$1.records")" \
    --timeout-ms 120000)"
}

expect_hello() {
  tac "$SANDBOX/transcript" | sed '/^==> /q' | grep -qx hello || expect "the output" hello missing
}

expect_fourth_broker() {
  wait_for_brokers 4
  dmqctl topics create greetings-2 --replica-assignment 3:0:1
  expect_records greetings-2
}

restore_min_isr() {
  dmqctl configs set brokers default min.insync.replicas=2
}
