#!/usr/bin/env bash
# Measures a million live leases on three members on this machine: their memory, the expiry of 50,000 leases with a
# key within one second, a change of leader, and the latency of other puts and lease renewals meanwhile.
#
#   bench/million-leases.sh [LEASES] [ENDING] [DIRECTORY] [SYSTEM...]
#
# ENDING is the number of leases that expire. DIRECTORY must be on a real disk, because a sync costs nothing in memory.
# SYSTEM is `raft`, `paxos` or `etcd`; the default is `raft etcd`. ETCD names another etcd binary than the installed one.
set -euo pipefail
cd "$(dirname "$0")/.."

readonly LEASES="${1:-1000000}" ENDING="${2:-50000}"
DIRECTORY="$(mktemp -d "${3:-.}/million-leases.XXXXXX")"
readonly DIRECTORY
readonly TARGET="${CARGO_TARGET_DIR:-target}/release"
readonly PORT="${PORT:-23790}"
systems=("${@:4}")
[ "${#systems[@]}" -gt 0 ] || systems=(raft etcd)

# shellcheck source=bench/members.sh
source bench/members.sh

# Prints the members' process ids, separated by commas. Only members have these flags in their command line.
pids() {
    local pids="" pid
    for pid in $(pgrep -f -- "$DIRECTORY/"); do
        if grep -qzE -- '--(listen-client-urls|name)' "/proc/$pid/cmdline"; then pids+="${pids:+,}$pid"; fi
    done
    echo "$pids"
}

cargo build --quiet --release -p synod
cargo build --quiet --release --features synod-etcd-server/measure --example million_leases
for system in "${systems[@]}"; do
    echo "== $system, $(date -u +%H:%M), load $(cut -d' ' -f1 /proc/loadavg)"
    if [ "$system" = etcd ]; then start_etcd; else start_synod "$system"; fi
    endpoints="$(endpoints)"
    "$TARGET/examples/million_leases" "$endpoints" "$LEASES" "$ENDING" "$(pids)"
    stop_all
    rm -rf "${DIRECTORY:?}"/*
done
