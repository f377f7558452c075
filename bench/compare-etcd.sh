#!/usr/bin/env bash
# Compares Synod with etcd: throughput, latency and processor time of three members on this machine. All sync
# every acknowledged write on a quorum. Prints each run, then a table of medians (docs/reference/performance.md has one).
#
#   bench/compare-etcd.sh [ROUNDS] [SECONDS] [DIRECTORY] [WORKLOAD:CLIENTS...]
#
# DIRECTORY must be on a real disk, because a sync costs nothing in memory. Each round measures etcd, Synod with
# Raft, Synod with Multi-Paxos, and a server that does nothing, which shows the limit of client and machine.
# They run one after the other, each as a new cluster. WORKLOAD is a preset of `synod bench` or a TOML file; the
# default is puts, reads, transactions and watchers. `bench/values/` has large values and inserts. The workload
# `etcd-client` is `reads` through the Rust library of that name.
#
#   ETCD="PATH..."  etcd binaries to compare with, instead of the installed one; ratios are to the first.
#                   `bench/fetch-etcd.sh` downloads etcd 3.5
#   PINNED=1        run the members on the first core, and the client on the second
#   SYNOD=PATH      a ready binary, instead of building one
#   SYSTEMS="raft paxos nothing"   what to measure besides etcd
#   PORT=23790      the first client port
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
readonly PORT="${PORT:-23790}"
# The output of all runs, for the medians. The leading dot protects it when the directory is emptied.
readonly RUNS="$DIRECTORY/.runs"
CLIENT=()
if [ -n "${PINNED:-}" ]; then CLIENT=(taskset -c 1) MEMBER=(taskset -c 0); fi

# shellcheck source=bench/members.sh
source bench/members.sh

start_nothing() {
    ${MEMBER[@]+"${MEMBER[@]}"} "$SYNOD" bench null --listen "127.0.0.1:$PORT" >/dev/null &
    running+=($!)
    until (exec 3<>"/dev/tcp/127.0.0.1/$PORT") 2>/dev/null; do sleep 0.1; done
}

# measure NAME ENDPOINTS
measure() {
    local name=$1 endpoints=$2 cell members
    for cell in "${CELLS[@]}"; do
        # The null server sends no watch events, and has no keys.
        if [ "$name" = nothing ] && [[ "$cell" == watched:* || "$cell" == etcd-client:* ]]; then continue; fi
        printf '\n== %s %s\n' "$name" "$cell"
        if [[ "$cell" == etcd-client:* ]]; then
            # The members of Synod are the children of `synod dev`.
            mapfile -t members < <(pgrep -P "${running[0]}" || printf '%s\n' "${running[@]}")
            ${CLIENT[@]+"${CLIENT[@]}"} "$RUST_PROGRAMS/reads" "$endpoints" "${cell##*:}" "$SECONDS_EACH" "${members[@]}"
            continue
        fi
        # Exit code 1 means an invalid run, which the output says.
        ${CLIENT[@]+"${CLIENT[@]}"} "$SYNOD" bench --endpoints "$endpoints" \
            --workload "${cell%:*}" --clients "${cell##*:}" --seconds "$SECONDS_EACH" || true
    done | tee -a "$RUNS"
    stop_all
    rm -rf "${DIRECTORY:?}"/*
}

build_synod
if [[ " ${CELLS[*]}" == *" etcd-client:"* ]]; then RUST_PROGRAMS="$(python3 -m tests.etcd.installs)"; fi
read -ra ETCDS <<<"${ETCD:-etcd}"
readonly ETCDS
for _ in $(seq "$ROUNDS"); do
    for ETCD in "${ETCDS[@]}"; do
        start_etcd && measure "etcd-$("$ETCD" --version | awk 'NR == 1 { print $3 }')" "$(endpoints)"
    done
    for system in ${SYSTEMS:-raft paxos nothing}; do
        if [ "$system" = nothing ]; then
            start_nothing && measure nothing "127.0.0.1:$PORT"
        else
            start_synod "$system" && measure "synod-$system" "$(endpoints)"
        fi
    done
done
printf '\nMedians of %d rounds; latencies in milliseconds, processor time in microseconds over three members:\n\n' \
    "$ROUNDS"
awk -v cells="${CELLS[*]}" -f bench/medians.awk "$RUNS"
