#!/usr/bin/env bash
# Creates the files in this directory, for the unit tests of `kafka check-certificates`. The keys
# protect nothing, and low iteration counts keep the tests fast. Needs OpenSSL 3 and Java 17.
set -euo pipefail
export LC_ALL=C.UTF-8
cd "$(dirname "$0")"
rm -f ./*.jks ./*.p12 ./*.pem
trap 'rm -f ./*.key ./*.crt' EXIT

new=(openssl req -x509 -config /dev/null -newkey ed25519 -nodes)
"${new[@]}" -subj /CN=ca -keyout ca.key -out ca.crt
"${new[@]}" -subj /CN=node -keyout node.key -out node.crt -CA ca.crt -CAkey ca.key
cat node.key node.crt ca.crt > plain.pem

# pem NAME FLAG...
pem() {
  openssl pkcs8 -topk8 -in node.key -passout pass:secret "${@:2}" | cat - node.crt ca.crt > "$1.pem"
}
pem 3des -iter 2 -v1 PBE-SHA1-3DES
pem aes-sha1 -iter 2 -v2 aes128 -v2prf hmacWithSHA1
pem slow -iter 1000001
pem scrypt -scrypt

# pkcs12 NAME PASSWORD FLAG...
pkcs12() {
  openssl pkcs12 -export -in plain.pem -iter 2 -out "$1.p12" -passout "pass:$2" "${@:3}"
}
for hash in md5 sha1 sha224 sha384 sha512 sha512-224 sha512-256; do
  pkcs12 "$hash" sécret€ -macalg "$hash" -keypbe aes-192-cbc -certpbe PBE-SHA1-3DES
done
pkcs12 empty-password '' -legacy -nomaciter
pkcs12 no-mac secret -nomac -certpbe NONE
pkcs12 plain '' -nomac -certpbe NONE -keypbe NONE

# store FILE TYPE KEY_PASSWORD [FLAG...]
store() {
  local run=(keytool -noprompt -J-Dkeystore.pkcs12.{mac,keyPbe,certPbe}IterationCount=2 "${@:4}")
  "${run[@]}" -importkeystore -srckeystore no-mac.p12 -srcstorepass secret -srcalias 1 \
    -destkeystore "$1" -deststoretype "$2" -deststorepass secret -destkeypass "$3" -destalias node
  "${run[@]}" -importcert -keystore "$1" -storepass secret -alias ca -file ca.crt
}
store keytool.jks JKS secret
store two-passwords.jks JKS sécret€
store keytool.p12 PKCS12 secret
# The algorithms of Java 8. `keystore.pkcs12.legacy` would also set the iteration counts.
store keytool-legacy.p12 PKCS12 secret -J-Dkeystore.pkcs12.macAlgorithm=HmacPBESHA1 \
  -J-Dkeystore.pkcs12.keyProtectionAlgorithm=PBEWithSHA1AndDESede \
  -J-Dkeystore.pkcs12.certProtectionAlgorithm=PBEWithSHA1AndRC2_40
chmod 644 ./*.p12
