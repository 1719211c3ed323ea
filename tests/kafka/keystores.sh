# Creates the keystores of tests/kafka/certificates.rs, and NAME.properties for each.
set -eu
keytool() { command keytool -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -noprompt "$@"; }
ec() { echo "ec -pkeyopt ec_paramgen_curve:$1"; }
p256=$(ec P-256) p521=$(ec P-521)
: > empty.cnf

# self_signed NAME KEY [FLAG...]
self_signed() {
  openssl req -x509 -newkey $2 -nodes -days 30 -subj "/CN=$1" -keyout $1.key -out $1.crt "${@:3}"
}

# issue NAME KEY CA EXTENSIONS [FLAG...]. Without extensions, the certificate is X.509 v1.
issue() {
  local sign=(-in $1.csr -CA $3.crt -CAkey $3.key -days 30 -out $1.crt "${@:5}")
  openssl req -newkey $2 -nodes -subj "/O=Shop/CN=$1" -keyout $1.key -out $1.csr
  if [ -n "$4" ]; then
    openssl x509 -req "${sign[@]}" -extfile <(echo "$4")
  else
    if [ -n "$v1" ]; then
      openssl req $v1 -config empty.cnf "${sign[@]}"
    else
      openssl x509 -req "${sign[@]}"
    fi
    grep -q 'Version: 1' <(openssl x509 -in $1.crt -noout -text)
  fi
  cat $1.key $1.crt $3.crt > $1.pem
}

# uses NAME TYPE FILE [PROPERTY...]
uses() {
  printf '%s\n' security.protocol=SSL ssl.truststore.type=PEM ssl.truststore.location=servers.pem \
    ssl.keystore.type=$2 ssl.keystore.location=$3 "${@:4}" > $1.properties
}

# pkcs12 NAME [FLAG...]
pkcs12() {
  openssl pkcs12 -export -in $1.pem -name $1 -out $1.p12 -passout pass:secret "${@:2}"
  uses $1 PKCS12 $1.p12 ssl.keystore.password=secret
}

# encrypted NAME
encrypted() {
  openssl pkcs8 -topk8 -v1 PBE-SHA1-3DES -in $1.key -passout pass:secret | cat - $1.crt > $1.pem
  uses $1 PEM $1.pem ssl.key.password=secret
}

# generated NAME TYPE [FLAG...]
generated() {
  local store=(-alias $1 -keystore $1.store -storetype $2 -storepass secret)
  keytool -genkeypair "${store[@]}" -keypass secret -dname "CN=$1" -keyalg EC "${@:3}"
  keytool -exportcert "${store[@]}" -rfc -file $1.crt
  uses $1 $2 $1.store ssl.keystore.password=secret
}

# Newer versions of openssl need a flag to create an X.509 v1 certificate.
v1=$(openssl req -help 2>&1 | grep -o -m1 -e -x509v1 || true)
leaf=basicConstraints=CA:FALSE ca=basicConstraints=CA:TRUE
self_signed ca rsa:2048
self_signed old-ca "$p256" $v1 -config empty.cnf
self_signed p521-ca "$p521"
self_signed other-ca "$p256"
self_signed false-ca rsa:2048 -subj /CN=ca
self_signed not-a-ca "$p256" -config empty.cnf -addext $leaf
issue middle "$p256" old-ca $ca

issue expired "$p256" ca '' -days 0
issue v3 "$p256" ca $leaf
issue v1 rsa:2048 ca ''
issue v1-chain "$p256" middle ''
cat old-ca.crt >> v1-chain.pem
issue authority "$p256" ca $ca
self_signed pinned "$p256"
cat pinned.key pinned.crt > pinned.pem
issue p521 "$p521" ca $leaf
issue p521-v1 "$p521" p521-ca ''
issue p521-issuer "$p256" p521-ca $leaf -sha512
issue untrusted "$p256" other-ca ''
issue forged "$p256" false-ca ''
issue by-client "$p256" v1 ''
issue by-leaf "$p256" not-a-ca $leaf
issue server-only "$p256" ca "$ca"$'\nextendedKeyUsage=serverAuth'
issue crl-signer "$p256" ca "$ca"$'\nkeyUsage=cRLSign'
issue by-crl-signer "$p256" crl-signer $leaf
issue no-signature "$p256" ca keyUsage=keyAgreement
issue netscape "$p256" ca nsCertType=server
issue constrained "$p256" ca "$ca"$'\nnameConstraints=critical,permitted;DNS:shop.test'
issue outside "$p256" constrained ''
issue same-subject "$p256" ca '' -subj /CN=ca
cat same-subject.key same-subject.crt > same-subject.pem
issue sha1 "$p256" ca '' -sha1
issue rsa1024 rsa:1024 ca $leaf
for file in *.pem; do uses ${file%.pem} PEM $file; done
pkcs12 v1
pkcs12 authority -keypbe PBE-SHA1-3DES -certpbe PBE-SHA1-3DES -macalg sha1
encrypted p521
generated keytool JKS -groupname secp521r1
uses v3 PEM '' "ssl.keystore.key=$(xargs < v3.key)" "ssl.keystore.certificate.chain=$(xargs < v3.crt)"
sed -i /keystore.location/d v3.properties

issue controller rsa:2048 ca subjectAltName=IP:127.0.0.1
pkcs12 controller
keytool -importkeystore -srckeystore controller.p12 -srcstorepass secret -srcalias controller \
  -destkeystore controller.jks -deststoretype JKS -deststorepass store-secret -destkeypass key-secret
for name in ca old-ca p521-ca pinned keytool not-a-ca; do
  keytool -importcert -alias $name -file $name.crt -keystore trust.p12 -storepass trust-secret
done
echo password=key-secret > secrets.properties
cat > controller.properties <<'END'
node.id=1
controller.quorum.voters=1@127.0.0.1:9093,2@kraft-2:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:SSL,PLAINTEXT:PLAINTEXT
config.providers=file
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
ssl.client.auth=required
ssl.principal.mapping.rules=RULE:^CN=([^,]*).*$/$1/
listener.name.controller.ssl.keystore.location=controller.jks
listener.name.controller.ssl.keystore.password=store-secret
listener.name.controller.ssl.key.password=${file:secrets.properties:password}
ssl.truststore.location=trust.p12
ssl.truststore.password=trust-secret
END

# Further certificates for the node. One without extensions names its host in the subject.
issue localhost "$p256" ca ''
issue node-p521 "$p521" ca subjectAltName=IP:127.0.0.1
encrypted node-p521
generated node-keytool PKCS12 -groupname secp256r1 -ext san=ip:127.0.0.1
cat ca.crt node-keytool.crt > servers.pem
# Lets `expired` expire.
sleep 1
