# Creates certificates with openssl, as users who have their own CA do.

NEW_KEY='-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes'

# new_ca NAME: writes a CA to NAME.pem and NAME.key.
new_ca() {
  openssl req -x509 $NEW_KEY -days 3650 -addext keyUsage=critical,keyCertSign \
    -subj "/CN=DMQ $1" -keyout $1.key -out $1.pem
}

# issue CA NAME SANS: writes a certificate to NAME.pem and NAME.key.
issue() {
  openssl req $NEW_KEY -subj "/CN=$2" -keyout $2.key -out $2.csr
  openssl x509 -req -in $2.csr -CA $1.pem -CAkey $1.key -CAcreateserial -days 365 \
    -extfile <(echo "subjectAltName=$3") -out $2.pem
}
