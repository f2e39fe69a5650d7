#!/bin/bash
# Writes the manual page of a daemon's settings file from the table that the daemon prints.
#
# usage: scripts/write-manual-of-keys.sh DAEMON DATE > raftd.yaml.5
set -euo pipefail
program=${1:?usage: $0 DAEMON DATE}
daemon=$(basename "$program")
variable=$(tr 'a-z-' 'A-Z_' <<<"$daemon")
cat <<ROFF
.TH ${daemon^^}.YAML 5 "${2:?usage: $0 RAFTD DATE}" "$("$program" --version)"
.SH NAME
$daemon.yaml \\- settings of a Raft node
.SH SYNOPSIS
.I /etc/$daemon/N.yaml
.SH DESCRIPTION
This file contains the settings of a node in YAML. You can write a key with dots or as nested sections:
.B raft.heartbeat: 50ms
is the same as
.BR "raft: { heartbeat: 50ms }" .
Environment variables override the file, and the option
.B \\-\\-set
overrides both. For example, the variable ${variable}_RAFT_SNAPSHOT_ENTRIES sets
.BR raft.snapshotEntries .
An unknown key or an invalid value is an error with the file, line and column.
.B $daemon check \\-\\-config FILE
prints all settings, and the source of each value.
.PP
.BR tracing.level ,
.BR tracing.modules ,
.BR clients.maximumConnections ,
.BR clients.drain ,
.B tls.revokedKeys
and
.B node.transferTimeout
can be changed while the node runs, with systemctl reload $daemon@N. Other settings take effect at the next start. Certificates whose
files have changed are loaded at a reload, and otherwise within a minute.
.SH KEYS
ROFF
"$program" plugins --keys | awk -F ' [|] ' '
/^[|] `/ {
    key = substr($1, 3); gsub(/`/, "", key); gsub(/`/, "", $3); sub(/ [|]$/, "", $4)
    for (i = 2; i <= 4; i++) { gsub(/\\/, "\\e", $i); gsub(/-/, "\\-", $i) }
    printf ".TP\n.B %s\n%s\n.br\nAccepted: %s.%s\n", key, $4, $2, $3 == "" ? "" : " Default: " $3 "."
}'
cat <<ROFF
.SH SEE ALSO
.BR $daemon (8),
.BR raftctl (1)
ROFF
