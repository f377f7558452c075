#!/usr/bin/env bash
# Measures how fast clients log in to members that have just restarted, and what that does to puts, for etcd and for
# Synod: three members on this machine.
#
#   bench/compare-logins.sh [ROUNDS] [CONNECTIONS] [DIRECTORY]
#
# DIRECTORY must be on a real disk, because a sync costs nothing in memory. Each round measures etcd, Synod with
# Raft, and Synod with Multi-Paxos, one after the other, each as a new cluster. A tenth of the passwords is wrong. A
# run ends after a minute. Each connection needs a file descriptor here, and one at a member. ETCD names another
# etcd binary than the installed one.
set -euo pipefail
cd "$(dirname "$0")/.."

readonly ROUNDS="${1:-5}" CONNECTIONS="${2:-10000}"
DIRECTORY="$(mktemp -d "${3:-.}/compare-logins.XXXXXX")"
readonly DIRECTORY
readonly TARGET="${CARGO_TARGET_DIR:-target}/release"
readonly PORT=23790
# For the `etcdctl` that waits until members serve.
export ETCDCTL_USER=root:root

# shellcheck source=bench/members.sh
source bench/members.sh

measure() {
    local name=$1 endpoints
    shift
    "$@"
    endpoints="$(endpoints)"
    "$logins" "$endpoints" prepare
    stop_all
    "$@"
    endpoints="$(endpoints)"
    printf '%-12s ' "$name"
    "$logins" "$endpoints" "$CONNECTIONS"
    # It would go on to verify passwords for minutes before it stops.
    if [ "$name" = etcd ]; then kill -KILL "${running[@]}"; fi
    stop_all
    rm -rf "${DIRECTORY:?}"/*
}

build_synod
logins="$(build_example logins)"
"${ETCD:-etcd}" --version | sed --quiet 1p
ulimit -n "$(ulimit -Hn)"
for _ in $(seq "$ROUNDS"); do
    measure etcd start_etcd
    measure synod-raft start_synod raft
    measure synod-paxos start_synod paxos
done
