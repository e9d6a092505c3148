#!/usr/bin/env bash
# Creates a directory for each case, with leaf.crt, leaf.key, chain.crt and, unless system.crt has the trusted
# certificate, trusted.crt. The file `reason` has a part of the expected error, or is empty if Go accepts the chain.
set -euo pipefail
top=$PWD
P256='-newkey ec -pkeyopt ec_paramgen_curve:P-256'
SAN=subjectAltName=IP:127.0.0.1
CA=basicConstraints=critical,CA:TRUE

begin() { name=$1; mkdir "$top/$name"; cd "$top/$name"; printf %s "${2:-}" > reason; }
# `simple FILE OPTION...` uses OpenSSL's default extensions, which include the CA flag.
simple() { openssl req -x509 ${KEY:-$P256} -nodes -subj "/CN=$name-$1" -keyout "$1.key" -out "$1.crt" "${@:2}"; }
leaf() { simple leaf -addext "$SAN" -CA "$1.crt" -CAkey "$1.key" "${@:2}"; }
# `custom FILE ISSUER EXTENSION...` has only these extensions.
custom() {
    local signer=(-CA "$2.crt" -CAkey "$2.key") extensions=()
    [ "$1" != "$2" ] || signer=(-signkey "$1.key")
    printf '%s\n' "${@:3}" > extensions
    [ $# = 2 ] || extensions=(-extfile extensions)

    openssl req -new $P256 -nodes -subj "/CN=$name-$1" -keyout "$1.key" -out request
    openssl x509 -req -in request -days "${DAYS:-30}" "${signer[@]}" "${extensions[@]}" -out "$1.crt"
}

begin expired 'expired at'; simple trusted; DAYS=0 custom leaf trusted "$CA" "$SAN"
begin expired-root 'its CA expired'; DAYS=0 custom trusted trusted "$CA"; leaf trusted
begin expired-system 'expired at'; DAYS=0 custom leaf leaf "$CA" "$SAN"; cat leaf.crt >> ../system.crt

begin ordinary; simple trusted; custom leaf trusted "$SAN"
begin ca-flag; simple trusted; leaf trusted
begin rsa; KEY='-newkey rsa:2048' simple trusted; KEY='-newkey rsa:2048' leaf trusted
begin rsa-pss; KEY='-newkey rsa:2048' simple trusted; leaf trusted -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest
begin ed25519; KEY='-newkey ed25519' simple trusted; KEY='-newkey ed25519' leaf trusted
for bits in 256 384 521; do
    begin "p$bits-sha512"; KEY=${P256/256/$bits} simple trusted; leaf trusted -sha512
    begin "p$bits-forged" BadSignature; KEY=${P256/256/$bits} simple trusted; leaf trusted -sha512; KEY=${P256/256/$bits} simple trusted
done
begin intermediate; simple trusted; custom chain trusted "$CA,pathlen:0"; leaf chain
begin same-subject; simple trusted -subj /CN=same; leaf trusted -subj /CN=same
begin self-signed; simple leaf -addext "$SAN"; cp leaf.crt trusted.crt
begin system; simple leaf -addext "$SAN"; cat leaf.crt >> ../system.crt
begin permitted-name; custom trusted trusted "$CA" 'nameConstraints=critical,permitted;IP:127.0.0.0/255.0.0.0'; leaf trusted
begin server-only; simple trusted; leaf trusted -addext extendedKeyUsage=serverAuth

begin unknown UnknownIssuer; simple trusted; simple other; leaf other
begin unknown-self-signed UnknownIssuer; simple leaf -addext "$SAN"
begin forged BadSignature; simple trusted; leaf trusted; simple trusted
begin missing-intermediate UnknownIssuer; simple trusted; custom other trusted "$CA"; leaf other
begin other-name 'not valid for name'; simple trusted; SAN=subjectAltName=DNS:a.example leaf trusted
begin other-name-system 'not valid for name'; simple leaf -addext subjectAltName=DNS:a.example; cat leaf.crt >> ../system.crt
begin no-extensions names; simple trusted; custom leaf trusted
begin no-extensions-forged BadSignature; simple trusted; custom leaf trusted; simple trusted
begin sha1 'unsupported signature algorithm'; simple trusted; leaf trusted -sha1
begin negative-serial 'negative serial'; simple trusted; leaf trusted -set_serial -5
begin client-only serverAuth; simple trusted; leaf trusted -addext extendedKeyUsage=clientAuth
begin client-only-root serverAuth; custom trusted trusted "$CA" extendedKeyUsage=clientAuth; leaf trusted
begin client-only-system serverAuth; custom leaf leaf "$CA" "$SAN" extendedKeyUsage=clientAuth; cat leaf.crt >> ../system.crt
begin critical 'critical extension'; simple trusted; leaf trusted -addext 1.2.3.4=critical,ASN1:NULL
begin critical-root 'critical extension'; custom trusted trusted "$CA" 1.2.3.4=critical,ASN1:NULL; leaf trusted
begin root-is-no-ca 'may not sign'; custom trusted trusted basicConstraints=CA:FALSE; leaf trusted
begin intermediate-is-no-ca 'may not sign'; simple trusted; custom chain trusted "$SAN"; leaf chain
begin intermediate-may-not-sign 'may not sign'; simple trusted; custom chain trusted "$CA" keyUsage=digitalSignature; leaf chain
begin path-too-long pathlen; custom trusted trusted "$CA,pathlen:0"; custom chain trusted "$CA"; leaf chain
begin excluded-name 'name constraints'; custom trusted trusted "$CA" 'nameConstraints=critical,permitted;IP:10.0.0.0/255.0.0.0'; leaf trusted
begin policy 'policy constraint'; simple trusted; custom chain trusted "$CA" policyConstraints=requireExplicitPolicy:0; leaf chain
begin renewed 'another version'; simple leaf -addext "$SAN"; openssl x509 -in leaf.crt -signkey leaf.key -days 9 -out trusted.crt

# A certificate of zero days is valid in the second of its creation.
sleep 2
