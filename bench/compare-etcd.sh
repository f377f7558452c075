#!/usr/bin/env bash
# Compares Synod with etcd: throughput, latency and processor time of three members on this machine. All sync
# every acknowledged write on a quorum. Prints each run, then a table of medians (docs/reference/performance.md has one).
#
#   bench/compare-etcd.sh [ROUNDS] [SECONDS] [DIRECTORY] [WORKLOAD:CLIENTS...]
#
# DIRECTORY must be on a real disk, because a sync costs nothing in memory. Each round measures etcd, Synod with
# Raft, Synod with Multi-Paxos, and a server that does nothing, which shows the limit of client and machine.
# They run one after the other, each as a new cluster. WORKLOAD is a preset of `synod bench` or a TOML file; the
# default is puts, reads, transactions and watchers.
#
#   ETCD="PATH..."  etcd binaries to compare with, instead of the installed one; ratios are to the first.
#                   `bench/fetch-etcd.sh` downloads etcd 3.5
#   PINNED=1        run the members on the first core, and the client on the second
set -euo pipefail
cd "$(dirname "$0")/.."

readonly ROUNDS="${1:-5}" SECONDS_EACH="${2:-5}"
DIRECTORY="$(mktemp -d "${3:-.}/compare-etcd.XXXXXX")"
readonly DIRECTORY
shift $(($# < 3 ? $# : 3))
CELLS=("$@")
if [ ${#CELLS[@]} = 0 ]; then
    CELLS=(puts:1 puts:64 puts:256 reads:1 reads:64 transactions:1 transactions:64 watched:8)
fi
readonly CELLS
readonly TARGET="${CARGO_TARGET_DIR:-target}/release"
readonly PORT=23790
# The output of all runs, for the medians. The leading dot protects it when the directory is emptied.
readonly RUNS="$DIRECTORY/.runs"
CLIENT=()
if [ -n "${PINNED:-}" ]; then CLIENT=(taskset -c 1) MEMBER=(taskset -c 0); fi

# shellcheck source=bench/members.sh
source bench/members.sh

start_nothing() {
    ${MEMBER[@]+"${MEMBER[@]}"} "$TARGET/synod" bench null --listen "127.0.0.1:$PORT" >/dev/null &
    running+=($!)
    until (exec 3<>"/dev/tcp/127.0.0.1/$PORT") 2>/dev/null; do sleep 0.1; done
}

# measure NAME ENDPOINTS
measure() {
    local name=$1 endpoints=$2 cell
    for cell in "${CELLS[@]}"; do
        # The null server sends no watch events.
        if [ "$name" = nothing ] && [[ "$cell" == watched:* ]]; then continue; fi
        printf '\n== %s %s\n' "$name" "$cell"
        # Exit code 1 means an invalid run, which the output says.
        ${CLIENT[@]+"${CLIENT[@]}"} "$TARGET/synod" bench --endpoints "$endpoints" \
            --workload "${cell%:*}" --clients "${cell##*:}" --seconds "$SECONDS_EACH" || true
    done | tee -a "$RUNS"
    stop_all
    rm -rf "${DIRECTORY:?}"/*
}

cargo build --quiet --release -p synod
read -ra ETCDS <<<"${ETCD:-etcd}"
readonly ETCDS
for _ in $(seq "$ROUNDS"); do
    for ETCD in "${ETCDS[@]}"; do
        start_etcd && measure "etcd-$("$ETCD" --version | awk 'NR == 1 { print $3 }')" "$(endpoints)"
    done
    start_synod raft && measure synod-raft "$(endpoints)"
    start_synod paxos && measure synod-paxos "$(endpoints)"
    start_nothing && measure nothing "127.0.0.1:$PORT"
done
printf '\nMedians of %d rounds; latencies in milliseconds, processor time in microseconds over three members:\n\n' \
    "$ROUNDS"
awk -v cells="${CELLS[*]}" -f bench/medians.awk "$RUNS"
