# Creates the chains that certificates.rs gives to Java's trust manager and to the node's verifier.
# Prints a line for each: its file, and the verdicts that are expected of Java and of the node.
set -eu
for key in root upper issuer client; do
  openssl ecparam -name prime256v1 -genkey -noout -out $key.key
done
printf '%s\n' '[shop]' O=Shop > openssl.cnf
ca=basicConstraints=CA:TRUE

# certificate KEY SUBJECT EXTENSIONS [CA]
certificate() {
  local flags=(${4:+-CA $4.crt -CAkey $4.key}) extension
  for extension in $3; do flags+=(-addext "$extension"); done
  openssl req -x509 -config openssl.cnf -key $1.key -subj "$2" "${flags[@]}"
}

# chain NAME JAVA NODE [VARIABLE=VALUE...]. `root`, `issuer` and `client` add extensions, and
# `upper` adds a CA below the root. The client is issued with and without CA:TRUE, to reach both
# libraries. NODE is `webpki` or `pkix` if only that one accepts it.
chain() {
  local root= upper= issuer= client= subject=/CN=admin issuer_cn="Issuing CA" pinned= "${@:4}"
  certificate root "/CN=Root $1" "$ca $root" > root.crt
  cat root.crt >> trusted.pem
  if [ -n "$upper" ]; then
    certificate upper /CN=upper "$ca $upper" root > upper.crt
    certificate issuer "/CN=$issuer_cn" "$ca $issuer" upper | cat - upper.crt > issuer.crt
  else
    certificate issuer "/CN=$issuer_cn" "$ca $issuer" root > issuer.crt
  fi
  for library in webpki:FALSE pkix:TRUE; do
    local file=$1.${library%:*}.pem node=no
    certificate client "$subject" "basicConstraints=CA:${library#*:} $client" issuer > client.crt
    cat client.key client.crt issuer.crt > $file
    if [ -n "$pinned" ]; then cat client.crt >> trusted.pem; fi
    if [ $3 = yes ] || [ $3 = ${library%:*} ]; then node=yes; fi
    echo $file $2 $node
  done
}

permit='nameConstraints=critical,permitted;' exclude='nameConstraints=critical,excluded;'
dns=${permit}DNS:shop.test ip=${permit}IP:10.0.0.0/255.0.0.0 email=${permit}email:shop.test
san=subjectAltName policy=certificatePolicies=1.2.3 explicit=policyConstraints=requireExplicitPolicy

chain plain yes yes
chain issuer-signs yes yes issuer=keyUsage=keyCertSign root=keyUsage=keyCertSign
chain issuer-cannot-sign no no issuer=keyUsage=digitalSignature,cRLSign
chain root-cannot-sign no no root=keyUsage=digitalSignature,cRLSign
chain client-signs yes yes client=keyUsage=critical,digitalSignature
chain client-cannot-sign no no client=keyUsage=keyAgreement,nonRepudiation
chain client-usage-malformed no no client=keyUsage=critical,DER:0500
chain netscape-client yes yes client=nsCertType=client,server
chain netscape-server no no client=nsCertType=server
chain netscape-email no no client=nsCertType=email
chain netscape-critical no no client=nsCertType=critical,client
chain netscape-issuer yes yes issuer=nsCertType=emailCA
chain pinned yes yes pinned=1 client='keyUsage=keyCertSign nsCertType=server' issuer=$dns

chain cn-inside yes yes issuer=$dns subject=/CN=a.SHOP.test
chain cn-equal yes yes issuer=$dns subject=/CN=shop.test
chain cn-outside no no issuer=$dns
chain cn-suffix no no issuer=$dns subject=/CN=workshop.test
chain cn-leading-dot yes yes issuer=${permit}DNS:.shop.test subject=/CN=a.shop.test
chain cn-leading-dot-equal no no issuer=${permit}DNS:.shop.test subject=/CN=shop.test
chain cn-excluded no no issuer=${exclude}DNS:admin
chain cn-not-excluded yes yes issuer=${exclude}DNS:shop.test
chain cn-last-inside yes yes issuer=$dns subject=/CN=admin/CN=shop.test
chain cn-last-outside no no issuer=$dns subject=/CN=shop.test/CN=admin
chain cn-multi-valued no no issuer=$dns subject=/CN=shop.test+CN=admin
chain cn-not-a-host yes yes issuer=$dns subject=/CN=kafka_admin
chain cn-beside-dns yes yes issuer=$dns client=$san=DNS:shop.test
chain cn-beside-ip no no issuer=$dns client=$san=IP:10.0.0.1
chain cn-beside-malformed no no issuer=$dns client=$san=DER:3000
chain cn-other-constraint yes yes issuer=$ip
chain cn-inside-upper yes yes upper=$dns subject=/CN=shop.test
chain cn-outside-upper no no upper=$dns issuer=${permit}DNS:test subject=/CN=admin.test
chain cn-of-issuer no no upper=$dns subject=/CN=shop.test issuer_cn=issuer
chain cn-of-new-key yes yes upper=$dns subject=/CN=shop.test issuer_cn=upper
chain ip-inside yes yes issuer=$ip subject=/CN=10.0.0.1
chain ip-outside no no issuer=$ip subject=/CN=11.0.0.1
chain ip-short no no issuer=$ip subject=/CN=11.1
chain ip-number yes yes issuer=$dns subject=/CN=1001
chain ip-v6 no no issuer=$ip subject=/CN=fd00::1
chain ip-beside-ip yes yes issuer=$ip subject=/CN=11.0.0.1 client=$san=IP:10.0.0.1
chain ip-beside-dns no no issuer=$ip subject=/CN=11.0.0.1 client=$san=DNS:shop.test
chain email-inside yes yes issuer=$email subject=/CN=admin/emailAddress=a@shop.test
chain email-outside no no issuer=$email subject=/CN=admin/emailAddress=a@sub.shop.test
chain san-outside no no issuer=$dns subject=/CN=shop.test client=$san=DNS:admin
chain directory-outside no no issuer=${permit}dirName:shop
chain cn-outside-root yes yes root=$dns

# The differences that docs/reference/security.md lists.
chain san-outside-root yes no root=$dns client=$san=DNS:admin
chain directory-inside yes pkix issuer=${permit}dirName:shop subject=/O=Shop/CN=admin
chain email-san yes pkix issuer=$email client=$san=email:a@shop.test
chain email-beside-dns yes webpki issuer=$email subject=/emailAddress=a@b.test client=$san=DNS:a
chain uri-san yes pkix issuer=${permit}URI:shop.test client=$san=URI:spiffe://shop.test/a
chain any-purpose yes no client=extendedKeyUsage=anyExtendedKeyUsage
chain issuer-for-servers yes no issuer=extendedKeyUsage=serverAuth
chain critical-policy yes no client=certificatePolicies=critical,1.2.3
chain policy-present yes webpki issuer="$explicit:0 $policy" client=$policy
chain policy-missing no webpki issuer="$explicit:0 $policy"
chain optional-usage-malformed yes no client=keyUsage=DER:0500
chain optional-netscape-malformed yes no client=nsCertType=DER:0500
