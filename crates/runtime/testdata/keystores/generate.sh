#!/usr/bin/env bash
# Creates the files in this directory, for the unit tests of the keystore parser, and the first files
# of its fuzz corpus. The keys protect nothing, and low iteration counts keep the tests fast. Needs
# OpenSSL 3, Java 17 and Python's `cryptography`.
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

# Neither tool writes AES-GCM. This is the encoding of Rust's `pkcs5` crate.
for bits in 128 256; do
  python3 - "$bits" <<'END' | cat - node.crt ca.crt > "aes$bits-gcm.pem"
import base64, hashlib, os, sys
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

def der(tag, body): return bytes([tag] + [0x81] * (len(body) > 127) + [len(body)]) + body
def seq(*items): return der(0x30, b"".join(items))
def typed(oid, value): return seq(der(6, bytes.fromhex(oid)), value)

bits, salt, nonce = int(sys.argv[1]), os.urandom(8), os.urandom(12)
key = AESGCM(hashlib.pbkdf2_hmac("sha256", b"secret", salt, 2, bits // 8))
data = key.encrypt(nonce, base64.b64decode(open("node.key").read().split("-----")[2]), None)
sha256 = typed("2a864886f70d0209", der(5, b""))
pbkdf2 = typed("2a864886f70d01050c", seq(der(4, salt), der(2, b"\2"), sha256))
gcm = typed("6086480165030401" + {128: "06", 256: "2e"}[bits], der(4, nonce))
pbes2 = typed("2a864886f70d01050d", seq(pbkdf2, gcm))
text = base64.encodebytes(seq(pbes2, der(4, data))).decode()
print(f"-----BEGIN ENCRYPTED PRIVATE KEY-----\n{text}-----END ENCRYPTED PRIVATE KEY-----")
END
done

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

# The fuzz corpus. The target has one password, and a budget of 200 iterations.
corpus=../../../dev/fuzz/corpus/keystore
mkdir -p "$corpus"
bundle=(openssl pkcs12 -export -in plain.pem -iter 2 -nomac -passout pass:secret)
"${bundle[@]}" -name nöde -caname ca -keypbe NONE -certpbe NONE -out "$corpus/names.p12"
"${bundle[@]}" -keypbe aes-192-cbc -certpbe aes-128-cbc -out "$corpus/aes.p12"
"${bundle[@]}" -legacy -certpbe PBE-SHA1-RC2-40 -out "$corpus/legacy.p12"
key=(openssl pkcs8 -topk8 -in plain.pem -outform DER -passout pass:secret)
"${key[@]}" -scrypt -scrypt_N 4 -scrypt_r 2 -scrypt_p 2 -out "$corpus/scrypt.der"
"${key[@]}" -iter 2 -v2 aes256 -v2prf hmacWithSHA512 -out "$corpus/sha512.der"
# A truststore whose certificate has extensions, and a subject with many kinds of attribute.
rm -f "$corpus/truststore.p12"
keytool -genkeypair -keystore rich.key -storepass secret -keyalg EC -alias rich -ext san=dns:a,ip:::1 \
  -dname 'CN=é+UID=b, EMAILADDRESS=a@b, DC=c, OID.1.2.3.4=d, C=DE'
keytool -exportcert -keystore rich.key -storepass secret -alias rich |
  keytool -importcert -noprompt -keystore "$corpus/truststore.p12" -storepass secret -alias rich \
    -J-Dkeystore.pkcs12.{macAlgorithm,certProtectionAlgorithm}=NONE
chmod 644 "$corpus"/*
