#!/bin/sh
# Creates the files of this folder with OpenSSL 3. They are committed, so that the tests need no `openssl`.
# The keys protect nothing.
set -eu
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT
cat >"$work/ca.cnf" <<END
[ca]
default_ca = own
[own]
database = $work/index
new_certs_dir = $work
serial = $work/serial
default_md = sha256
policy = names
[names]
commonName = supplied
END

# The extensions are those of `openssl req -x509`. That command cannot set the start of the validity before OpenSSL 3.4,
# and the certificates must be valid whatever the clock of a machine shows.
self_signed() {
    : >"$work/index"
    cat >"$work/extensions" <<END
subjectKeyIdentifier = hash
authorityKeyIdentifier = keyid:always
basicConstraints = critical,CA:true
subjectAltName = DNS:$1.example,IP:127.0.0.1
END
    openssl req -new -newkey ec -pkeyopt "ec_paramgen_curve:$2" -nodes -keyout "$1.key" -subj "/CN=$1" -out "$work/request"
    openssl ca -batch -notext -config "$work/ca.cnf" -selfsign -rand_serial -keyfile "$1.key" -in "$work/request" \
        -extfile "$work/extensions" -startdate 20200101000000Z -enddate 21200101000000Z -out "$1.pem"
}

for name in a b new old other own receiver; do
    self_signed "$name" P-256
done
self_signed p521 P-521
openssl pkcs8 -topk8 -in a.key -passout pass:secret -out pkcs8.key
openssl ec -aes256 -in a.key -passout pass:secret -out traditional.key
openssl ec -in p521.key -out p521-traditional.key
openssl genrsa -out short.key 1024
openssl x509 -in a.pem -outform der -out a.der
openssl pkcs12 -export -in a.pem -inkey a.key -passout pass: -out a.pfx
