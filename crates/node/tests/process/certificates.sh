# Creates certificates in the current directory, with the commands of OpenSSL 3 that administrators use. Unless a command
# names another key, a certificate is for host.key.
set -eu
umask 077

# sign FILE ISSUER [OPTION...]
sign() {
    file=$1 issuer=$2
    shift 2
    openssl x509 -req -in host.csr -CA "$issuer.pem" -CAkey "$issuer.key" -days 365 -out "$file.pem" "$@"
}

# From version 3.2 on, OpenSSL writes version 1 only on request.
sign_version_1() {
    if openssl req -help 2>&1 | grep -q -- -x509v1; then
        openssl req -x509v1 -config /dev/null -in host.csr -CA "$2.pem" -CAkey "$2.key" -days 365 -out "$1.pem"
    else
        sign "$1" "$2"
    fi
    openssl x509 -in "$1.pem" -noout -text | grep -q 'Version: 1'
}

# sign_until FILE ISSUER END: valid since 2024. Only `openssl ca` accepts dates in the past in all versions of OpenSSL 3.
sign_until() {
    : > index.txt
    echo 01 > serial.txt
    printf '%s\n' '[ca]' 'default_ca = own' '[own]' 'database = index.txt' 'serial = serial.txt' 'new_certs_dir = .' \
        'policy = names' '[names]' 'commonName = supplied' > ca.cnf
    openssl ca -batch -notext -config ca.cnf -md sha256 -in host.csr -cert "$2.pem" -keyfile "$2.key" -extfile names.ext \
        -startdate 20240101000000Z -enddate "$3" -out "$1.pem"
}

# issuer NAME ISSUER EXTENSIONS: also writes below-NAME.pem, a certificate of version 1, and its issuers in below-NAME.chain.
issuer() {
    openssl req -new -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -keyout "$1.key" -out "$1.csr" -subj "/CN=$1"
    printf '%b\n' "$3" > "$1.ext"
    sign "$1" "$2" -in "$1.csr" -extfile "$1.ext"
    sign_version_1 "below-$1" "$1"
    cat "$1.pem" "$2.pem" > "below-$1.chain"
}

echo 'subjectAltName=DNS:localhost,IP:127.0.0.1' > names.ext
echo 'extendedKeyUsage=serverAuth' > server.ext
echo 'keyUsage=keyEncipherment' > cipher.ext
for root in root namesake; do
    openssl req -x509 -nodes -newkey rsa:2048 -keyout $root.key -out $root.pem -subj /O=Example -days 365
done
openssl req -new -nodes -newkey rsa:2048 -keyout host.key -out host.csr -subj /CN=127.0.0.1

issuer issuing root 'basicConstraints=critical,CA:TRUE,pathlen:0'
issuer too-deep issuing 'basicConstraints=critical,CA:TRUE'
issuer no-authority root 'basicConstraints=critical,CA:FALSE'
issuer no-signer root 'basicConstraints=critical,CA:TRUE\nkeyUsage=cRLSign'
sign_version_1 version-1 root
sign_version_1 forged namesake
sign_version_1 no-issuers issuing
sign leaf issuing -extfile names.ext
sign_until expired root 20250101000000Z
sign_until expiring root "$(date -u -d '3 days' +%Y%m%d%H%M%SZ)"
sign server-only root -extfile server.ext
sign cipher-only root -extfile cipher.ext
openssl req -x509 -key host.key -out self-signed.pem -subj /CN=localhost -addext "$(cat names.ext)" -days 365
openssl req -x509 -key host.key -out one-step.pem -subj /CN=web-01 -CA root.pem -CAkey root.key -days 365
cat root.pem issuing.pem leaf.pem > root-first.pem
sed 's/^/    /' leaf.pem > indented.pem
sed 's/^/    /' host.key > indented.key
openssl x509 -in version-1.pem -outform der -out version-1.der
openssl pkcs12 -export -in leaf.pem -inkey host.key -passout pass: -out host.pfx
openssl rsa -in host.key -traditional -aes256 -passout pass:example -out encrypted.key
openssl ecparam -genkey -name secp521r1 -out p521.key
openssl req -new -key p521.key -subj /CN=localhost -out p521.csr
sign p521 root -in p521.csr -extfile names.ext
