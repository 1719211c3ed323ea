# Creates the working directory `prod` as install.md, secure.md and secure-kafka.md of 0.6.0 leave it,
# with additional names in some certificates. Needs the functions of ../certificates.sh.

set -e
mkdir prod
cd prod
for name in peer-ca client-ca kafka-ca; do new_ca $name; done
for id in 1 2 3; do
  issue peer-ca node-$id URI:dmq://prod/node/$id
  issue client-ca rest-$id DNS:meta-$id,DNS:meta.test,IP:192.0.2.9,URI:dmq://prod/node/$id
  issue kafka-ca controller-$id DNS:meta-$id
done
for id in 0 1 2; do
  issue kafka-ca broker DNS:kafka-$id,DNS:kafka.test
  cat broker.key broker.pem > broker-$id.store
done
issue kafka-ca kafka-admin DNS:kafka-admin
cat kafka-admin.key kafka-admin.pem > kafka-admin.store
openssl rand -hex 32 > admin-token
printf '[Service]\nUser=dmq\n' > dmq-metadata@.service
cat > accounts.yaml <<END
accounts:
  - name: shop
    role: writer
    certificates: [shop.example]
END
cat > quorum.yaml <<END
dmq:
  kraft:
    cluster:
      id: prod
      nodes:
        - { id: 1, host: meta-1, port: 9093 }
        - { id: 2, host: meta-2, port: 9093 }
        - { id: 3, host: meta-3, port: 9093 }
    raft:
      log-dir: /var/lib/dmq-metadata
server.port: 8080
store.url: "sqlite:"
auth.admin-token-file: /etc/dmq-metadata/admin-token
kafka.port: 9193
tls.kafka.mode: required
tls.kafka.certificate-file: /etc/dmq-metadata/kafka.pem
tls.kafka.key-file: /etc/dmq-metadata/kafka.key
tls.kafka.ca-file: /etc/dmq-metadata/kafka-ca.pem
tls.peers.mode: required
tls.peers.certificate-file: /etc/dmq-metadata/node.pem
tls.peers.key-file: /etc/dmq-metadata/node.key
tls.peers.ca-file: /etc/dmq-metadata/peer-ca.pem
tls.server.mode: required
tls.server.certificate-file: /etc/dmq-metadata/rest.pem
tls.server.key-file: /etc/dmq-metadata/rest.key
tls.server.ca-file: /etc/dmq-metadata/client-ca.pem
auth.file: /etc/dmq-metadata/accounts.yaml
kafka.super-users: User:CN=broker;User:CN=kafka-admin
END
cd ..
dmqctl contexts set prod --token-file prod/admin-token --ca-file prod/client-ca.pem \
  --url https://meta-1:8080,https://meta-2:8080,https://meta-3:8080
cp -a prod saved
