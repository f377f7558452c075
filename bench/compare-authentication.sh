#!/usr/bin/env bash
# Measures what authentication costs puts and reads, for etcd and for Synod: two clusters of three members on this
# machine get the same load in turn. In the second, every request needs a user with the right to it.
#
#   bench/compare-authentication.sh [BLOCKS] [DIRECTORY] [SYSTEM...]
#
# DIRECTORY must be on a real disk, because a sync costs nothing in memory. SYSTEM is `etcd`, `raft` or `paxos`; the
# default is all. More BLOCKS, at least 2, detect smaller differences. ETCD names another etcd binary than the installed one.
set -euo pipefail
cd "$(dirname "$0")/.."

readonly BLOCKS="${1:-10}"
DIRECTORY="$(mktemp -d "${2:-.}/compare-authentication.XXXXXX")"
readonly DIRECTORY
shift $(($# < 2 ? $# : 2))
SYSTEMS=("$@")
if [ ${#SYSTEMS[@]} = 0 ]; then SYSTEMS=(etcd raft paxos); fi
readonly SYSTEMS
readonly TARGET="${CARGO_TARGET_DIR:-target}/release"
PORT=23790

# shellcheck source=bench/members.sh
source bench/members.sh

# Starts a cluster.
start() { if [ "$1" = etcd ]; then start_etcd; else start_synod "$1"; fi; }

# Lets requests need a user, and adds one who may write what a benchmark writes.
require_users() {
    local etcdctl=(etcdctl --endpoints "$1")
    "${etcdctl[@]}" user add root:root
    "${etcdctl[@]}" user add bench:bench
    "${etcdctl[@]}" role add bench
    "${etcdctl[@]}" role grant-permission bench readwrite --prefix=true synod-bench/
    "${etcdctl[@]}" user grant-role bench bench
    "${etcdctl[@]}" user grant-role root root
    "${etcdctl[@]}" auth enable
}

build_synod
"${ETCD:-etcd}" --version | sed --quiet 1p
export ETCDCTL_API=3
for system in "${SYSTEMS[@]}"; do
    start "$system"
    open="$(endpoints)"
    PORT=$((PORT + 1000))
    start "$system"
    users="$(endpoints)"
    PORT=$((PORT - 1000))
    require_users "$users" >/dev/null
    for workload in puts reads; do
        printf '\n== %s, %s of 64 clients: without users, and with them\n' "$system" "$workload"
        # Exit code 1 means invalid runs, which the output says.
        "$SYNOD" bench compare "$open" "$users" --user bench:bench --workload "$workload" --clients 64 \
            --seconds 2 --blocks "$BLOCKS" || [ $? = 1 ]
    done
    stop_all
    rm -rf "${DIRECTORY:?}"/*
done
