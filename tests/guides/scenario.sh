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

# Prints the word that most recently followed $1 in the output, as a reader would copy it.
printed() {
  grep -o "$1 [^ ,;]*" "$SANDBOX/transcript" | tail -n 1 | awk '{ print $NF }'
}

printed_index() {
  printed '\(up to\|begins at\) index'
}

expect_printed_hash() {
  local response
  response=$(api 1 "state-hash?index=$(printed_index)")
  expect "the state hash" "$(printed 'state hash')" "$(jq -r .stateHash <<< "$response")"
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

expect_reassignment() {
  expect "the added replicas" '[5]' "$(partition orders .addingReplicas)"
}

# Reports the new replica as in sync, as the partition's leader would.
catch_up_broker_5() {
  local epoch
  epoch=$(dmqctl brokers get 2 -o json | jq .brokerEpoch)
  write PATCH topics/orders/partitions/0 \
    "$(partition orders "{brokerId: 2, brokerEpoch: $epoch, leaderEpoch, partitionEpoch, isr: (.isr + [5])}")"
}

expect_no_broker_4() {
  expect "the brokers" "2 3 5" "$(dmqctl brokers list -o name | xargs)"
  expect "the replicas" '[5,2,3]' "$(partition orders .replicas)"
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
