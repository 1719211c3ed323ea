# The part of the scenario that is about credentials and certificates.

# Installs three nodes that serve Kafka, and three brokers, as the guides of 0.6.0 did.
install_open_cluster() {
  local id machine
  cd ~/dmq-admin
  dmqctl provision --dir ../units --cluster-id units --nodes 127.0.0.11 --brokers 127.0.0.20
  dmq-metadata token --token-file admin-token
  cat > quorum.yaml <<END
dmq:
  kraft:
    cluster:
      id: prod
      nodes:
        - { id: 1, host: 127.0.0.11, port: $PEER_PORT }
        - { id: 2, host: 127.0.0.12, port: $PEER_PORT }
        - { id: 3, host: 127.0.0.13, port: $PEER_PORT }
    raft:
      log-dir: /var/lib/dmq-metadata
server.port: $REST_PORT
store.url: "sqlite:"
auth.admin-token-file: /etc/dmq-metadata/admin-token
kafka.port: $KAFKA_PORT
kafka.initial-replication-factor: 3
END
  for id in 1 2 3; do
    machine=$SANDBOX/machines/127.0.0.1$id
    mkdir "$machine"/{etc,var/lib}/dmq-metadata
    cp admin-token "$machine/etc/dmq-metadata"
    sed -E "$RELATIVE_PATHS" quorum.yaml > "$machine/etc/dmq-metadata/quorum.yaml"
    sed -E "$RELATIVE_PATHS" ../units/dmq-metadata@.service \
      > "$machine/etc/systemd/system/dmq-metadata@.service"
    BOOTSTRAP=--bootstrap ssh 127.0.0.1$id systemctl enable --now dmq-metadata@$id
  done
  dmqctl contexts set prod --url "127.0.0.11:$REST_PORT,127.0.0.12:$REST_PORT" --token-file admin-token
  dmqctl contexts use prod
  for id in 1 2 3; do dmqctl quorum wait --caught-up $id; done
  for id in 0 1 2; do install_open_broker $id; done
  topics=
  if has_brokers; then
    topics=orders
    wait_for_brokers
    dmqctl topics create orders --partitions 1
    # Every broker leads a partition, so that each has followers that it could deny.
    dmqctl topics create greetings --partitions 3
    kafka-console-producer.sh --bootstrap-server "127.0.0.20:$CLIENT_PORT" --topic orders <<< open
    echo open > "$SANDBOX/orders.records"
  fi
}

install_open_broker() {
  local host=127.0.0.2$1 machine=$SANDBOX/machines/127.0.0.2$1
  mkdir "$machine"/{etc,var/lib}/kafka
  cat broker.properties - > "$machine/etc/kafka/broker.properties" <<END
process.roles=broker
node.id=$1
controller.quorum.bootstrap.servers=127.0.0.11:$KAFKA_PORT,127.0.0.12:$KAFKA_PORT
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://$host:$CLIENT_PORT
inter.broker.listener.name=PLAINTEXT
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
log.dirs=./var/lib/kafka
min.insync.replicas=2
default.replication.factor=3
END
  sed -E "$RELATIVE_PATHS" ../units/kafka.service > "$machine/etc/systemd/system/kafka.service"
  if has_brokers; then
    ssh "$host" kafka-storage.sh format --cluster-id prod --config /etc/kafka/broker.properties
  fi
  ssh "$host" systemctl enable --now kafka
}

expect_no_ca_keys_on_hosts() {
  local key
  for key in *-ca.key; do
    expect "the copies of $key" "" "$(grep -rlF -e "$(sed -n 3p "$key")" "$SANDBOX/machines")"
  done
  expect "the files that others can read" "" \
    "$(find "$SANDBOX"/machines/*/etc -type f -size +0 -perm /o=r ! -name '*.service')"
}

# Tries to read and to write on every port without credentials.
expect_closed_ports() {
  local host listener
  for host in 127.0.0.1{1,2,3}; do
    expect_closed_rest_port "$host:$REST_PORT"
    expect_closed_peer_port "$host:$PEER_PORT"
    if [[ -d brokers ]]; then expect_closed_kafka_port "$host:$KAFKA_PORT" answered; fi
  done
  has_brokers || return 0
  for listener in $(in_use listeners | tr , ' '); do
    case $listener in
      BROKER://*) expect_closed_kafka_port "${listener#*//}" answered ;;
      *) expect_closed_kafka_port "${listener#*//}" closed ;;
    esac
  done
}

status_of() {
  curl -s --insecure -o /dev/null -w '%{http_code}' -H 'Content-Type: application/json' "$@"
}

expect_closed_rest_port() {
  local path api=$1/api/v1/metadata
  for path in livez readyz metrics; do expect "/$path" 200 "$(status_of "https://$1/$path")"; done
  for path in topics brokers quorum quorum/snapshots/latest; do
    expect "reading $path" 401 "$(status_of "https://$api/$path")"
  done
  expect "creating a topic" 401 "$(status_of "https://$api/topics" -d '{"topicName":"anonymous"}')"
  expect "deleting a topic" 401 "$(status_of "https://$api/topics/orders" -X DELETE)"
  expect "plaintext" TLS_REQUIRED "$(curl -s "http://$api/topics" | grep -om 1 TLS_REQUIRED | head -1)"
}

# grpc_status URL [CURL OPTIONS]: sends a `DescribeRequest` from node 2 of the cluster `prod`.
grpc_status() {
  printf '\0\0\0\0\x08\x0a\x04prod\x10\x02' |
    curl -s --insecure --http2-prior-knowledge -H 'Content-Type: application/grpc' -H 'TE: trailers' \
      --data-binary @- -D - -o /dev/null "$@" | tr -d '\r' | sed -nE 's/^grpc-(status|message): //p'
}

# curl sometimes drops a response that arrives before it has finished the request.
grpc_response() {
  until grpc_status "$@" | grep .; do sleep; done
}

expect_closed_peer_port() {
  local method
  expect "the status for a node" 0 "$(grpc_response "https://$1/raft.v1.Membership/Describe" \
    --cert nodes/127.0.0.12/node.pem --key nodes/127.0.0.12/node.key)"
  for method in Membership/Describe Raft/Append; do
    expect "$method over TLS" "" "$(grpc_status "https://$1/raft.v1.$method")"
    expect "$method with a REST certificate" "" "$(grpc_status "https://$1/raft.v1.$method" \
      --cert nodes/127.0.0.11/rest.pem --key nodes/127.0.0.11/rest.key)"
    expect "$method in plaintext" 1 "$(grpc_response "http://$1/raft.v1.$method" | grep -c 'require.*TLS')"
  done
}

# kafka_outcome REQUEST ADDRESS [OPTIONS OF s_client]: without options, it sends plaintext.
kafka_outcome() (
  if (($# == 2)); then
    exec 3<> "/dev/tcp/${2%:*}/${2#*:}" && printf "$1" >&3 || exit
  else
    exec 3< <(printf "$1" | with_deadline openssl s_client -connect "$2" "${@:3}" 2> /dev/null)
  fi
  # A response has the request's correlation ID after its length.
  if with_deadline head -c 8 <&3 2> /dev/null | grep -qaF 'dmq!'; then echo answered; else echo closed; fi
)

# expect_closed_kafka_port ADDRESS OUTCOME: the outcome is that for the admin's certificate.
expect_closed_kafka_port() {
  local request
  local describe_configs='\0\0\0\x1c\0\x20\0\x01dmq!\0\0\0\0\0\x01\x02\0\x06orders\xff\xff\xff\xff\0'
  local delete_topics='\0\0\0\x1a\0\x14\0\x01dmq!\0\0\0\0\0\x01\0\x06absent\0\0\x10\0'
  for request in "$describe_configs" "$delete_topics"; do
    expect "plaintext on $1" closed "$(kafka_outcome "$request" "$1")"
    expect "anonymous TLS on $1" closed "$(kafka_outcome "$request" "$1" -quiet)"
    expect "a REST certificate on $1" closed "$(kafka_outcome "$request" "$1" -quiet \
      -cert nodes/127.0.0.11/rest.pem -key nodes/127.0.0.11/rest.key)"
    expect "the admin on $1" "$2" "$(kafka_outcome "$request" "$1" -quiet -cert admin/kafka.store)"
  done
}

expect_authorizers() {
  expect "the authorizers" 3 "$(in_use authorizer.class.name | grep -c StandardAuthorizer)"
  expect "the plaintext listeners" "" "$(in_use listeners | grep PLAINTEXT)"
  expect "the denied followers" "" \
    "$(grep -shE 'AUTHORIZATION_FAILED|AuthorizationException' "$SANDBOX"/services/kafka@*.log)"
  expect_records
}

# The application can write to its topic, and to no other.
expect_application_access() {
  local as_shop=(with_deadline kafka-console-producer.sh --command-config shop.properties --sync
    --bootstrap-server "$(in_use listeners | sed -n '1s|.*CLIENT://||p')")
  "${as_shop[@]}" --topic orders <<< from-shop
  expect_stored orders from-shop
  "${as_shop[@]}" --topic greetings <<< from-shop || true
  expect_printed TopicAuthorizationException
}

wait_for_accounts() {
  for id in 1 2 3; do
    until (($(status_of --oauth2-bearer "$(sed -n 's/^token: //p' dashboards-token)" \
      "https://127.0.0.1$id:$REST_PORT/api/v1/metadata/topics") == 200)); do sleep; done
  done
}

fingerprint() {
  openssl x509 -outform der "$@" | sha256sum | cut -d' ' -f1
}

expect_renewed_certificates() {
  local id peer rest
  for id in 1 2 3; do
    peer=$(fingerprint -in nodes/127.0.0.1$id/node.pem)
    rest=$(fingerprint -in nodes/127.0.0.1$id/rest.pem)
    wait_for $id quorum ".security | .peers.certificate == \"$peer\" and .server.certificate == \"$rest\""
  done
}

expect_renewed_brokers() {
  local store served
  for store in brokers/*/broker.store; do
    served=$(openssl s_client -connect "$(cut -d/ -f2 <<< "$store"):$BROKER_PORT" \
      -cert admin/kafka.store < /dev/null 2> /dev/null | fingerprint)
    expect "the certificate of $store" "$(fingerprint -in "$store")" "$served"
  done
  expect_records
  dmqctl check
}

expect_both_cas() {
  for id in 1 2 3; do wait_for $id quorum '.security.peers.authorities | length == 2'; done
}

expect_one_ca() {
  for id in 1 2 3; do wait_for $id quorum '.security.peers.authorities | length == 1'; done
}
