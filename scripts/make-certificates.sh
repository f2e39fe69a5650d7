#!/bin/bash
# Makes certificates for a try-out of TLS: an authority, and a certificate for each member and for each role of clients.
#
# usage: scripts/make-certificates.sh [--cluster NAME] [--members 1,2,3] [--hosts LIST] [--days N] [--directory DIRECTORY]
#
#   --cluster     the name of the cluster, as in the settings of its nodes; by default demo
#   --members     the ids of the members, separated by commas; by default 1,2,3
#   --hosts       the DNS names and IP addresses at which clients of gateways reach the members, separated by commas.
#                 ID=HOST is for one member, and HOST for all: 1=10.0.0.1,2=10.0.0.2,3=10.0.0.3,raft.example.org.
#                 Without this option, a renewed certificate keeps its hosts
#   --days        how long the certificates are valid; by default 90
#   --directory   where the files are; by default certificates
#
# The authority is made once. Each further call makes new certificates with the same authority and the same keys, and
# replaces each file in one step. So nodes can read them at any time.
#
#   authorities.pem   the certificate of the authority, which every node and client needs
#   authority.key     its key: keep it away from nodes and clients
#   member-1.pem      the certificate of member 1, and member-1.key
#   client-read.pem   the certificate of clients that may only read, and client-read.key; also client-write, client-operate
set -euo pipefail

fail() {
    echo "make-certificates: $*" >&2
    exit 1
}
command -v openssl >/dev/null || fail "openssl is missing: install the package openssl"
cluster=demo members=1,2,3 hosts= days=90 directory=certificates
while [ $# -gt 0 ]; do
    case $1 in
        --cluster | --members | --hosts | --days | --directory)
            [ -n "${2:-}" ] || fail "$1 needs a value"
            declare "${1#--}=$2"
            shift 2
            ;;
        --help) exec sed -n '2,/^set /{/^set /d; s/^# \{0,1\}//; p}' "$0" ;;
        *) fail "unknown option $1: use --cluster, --members, --hosts, --days or --directory" ;;
    esac
done
[[ $cluster =~ ^[A-Za-z0-9._-]{1,64}$ ]] ||
    fail "--cluster $cluster: write the cluster's name of 1 to 64 letters, digits, dots, hyphens and underscores"
[[ $members =~ ^[1-9][0-9]*(,[1-9][0-9]*)*$ ]] || fail "--members $members: write ids from 1 with commas, such as 1,2,3"
[[ $days =~ ^[1-9][0-9]{0,3}$ ]] || fail "--days $days: write a number from 1 to 9999"

# alternative_name HOST: prints a host as an alternative name of a certificate; fails if it is not valid.
alternative_name() {
    local byte='(25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])' label='[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?'
    if [[ $1 =~ ^($byte\.){3}$byte$ || $1 =~ ^[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.]*$ ]]; then
        echo "IP:$1"
    else
        [[ $1 =~ ^(\*\.)?($label\.)*$label$ && ! $1 =~ ^[0-9.]+$ ]] && echo "DNS:$1"
    fi
}
declare -A names
IFS=, read -ra entries <<<"$hosts"
for entry in "${entries[@]}"; do
    owners=$members
    if [[ $entry == *=* ]]; then
        owners=${entry%%=*}
        [[ ,$members, == *,"$owners",* ]] || fail "--hosts $entry: write one of the ids $members before the ="
    fi
    name=$(alternative_name "${entry#*=}") ||
        fail "--hosts $entry: write a DNS name or an IP address, without a port or brackets"
    for id in ${owners//,/ }; do names[$id]+=", $name"; done
done

umask 077
mkdir -p "$directory" 2>/dev/null && cd "$directory" || fail "--directory $directory: is not a directory in which you can write"
trap 'rm -f new.*' EXIT

# sign NAME SUBJECT EXTENSIONS OPTION...: makes NAME.key if there is none, and new.pem, a certificate for it.
sign() {
    local key=$1.key subject=$2 extensions=$3 output
    shift 3
    printf '[req]\ndistinguished_name = name\n[name]\n' >new.conf
    printf '%b\n' "$extensions" >new.extensions
    output=$({
        if [ ! -e "$key" ]; then
            openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out new.key && mv new.key "$key"
        fi && openssl req -new -config new.conf -key "$key" -subj "/O=$cluster/CN=$subject" -out new.csr &&
            openssl x509 -req -in new.csr -sha256 -extfile new.extensions -out new.pem "$@"
    } 2>&1) || fail "openssl cannot make the certificate of $subject: $(grep -vE '^(Certificate request|subject=)' <<<"$output" | head -n 1)"
    chmod 644 new.pem
}
# hosts_in FILE: prints the hosts that a certificate names, each after a comma; nothing if there is no such file.
hosts_in() {
    { openssl x509 -in "$1" -noout -ext subjectAltName 2>/dev/null || true; } | tr ',' '\n' |
        sed -n 's/^ *DNS:/, DNS:/p; s/^ *IP Address:/, IP:/p' | tr -d '\n'
}
# certify NAME SUBJECT NAMES USAGE: NAMES is the path of the owner's URI, and any other alternative names.
certify() {
    sign "$1" "$2" "subjectAltName = URI:raft://$cluster/$3\nbasicConstraints = critical, CA:false
keyUsage = critical, digitalSignature\nextendedKeyUsage = $4" -days "$days" -CA authorities.pem -CAkey authority.key
    mv new.pem "$1.pem"
}

if [ ! -e authorities.pem ]; then
    sign authority authority "basicConstraints = critical, CA:true\nkeyUsage = critical, keyCertSign, cRLSign
subjectKeyIdentifier = hash" -days 7300 -signkey authority.key
    mv new.pem authorities.pem
fi
[ -e authority.key ] ||
    fail "authority.key is not in $PWD: put it back, or remove authorities.pem to make another authority"
for id in ${members//,/ }; do
    [ -n "$hosts" ] || names[$id]=$(hosts_in "member-$id.pem")
    certify "member-$id" "member $id" "members/$id${names[$id]:-}" "serverAuth, clientAuth"
done
for role in read write operate; do certify "client-$role" "client that may $role" "clients/$role" clientAuth; done
echo "made certificates for members $members of cluster $cluster in $PWD, valid for $days days"
