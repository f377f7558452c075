#!/usr/bin/env bash
# Compares Synod with etcd: throughput, latency and CPU time of three members on this machine. All sync every
# acknowledged write on a quorum. Prints each run, then tables of medians (docs/reference/performance.md has one).
#
#   bench/compare-etcd.sh [ROUNDS] [SECONDS] [DIRECTORY] [CELL...]
#
# DIRECTORY must be on a real disk, because a sync costs nothing in memory. Each round measures etcd, Synod with
# Raft, Synod with Multi-Paxos, and two limits: `nothing` is a server that does nothing, and `bare` does only the system
# calls of a put (bench/bare.rs). They run one after the other, each as a new cluster.
#
# A CELL is WORKLOAD:CLIENTS for a closed loop, or WORKLOAD:RATE/s for a fixed rate. WORKLOAD is a preset of
# `synod bench` or a TOML file; the default is puts, reads, transactions and watchers. `bench/values/` has large values
# and inserts. These workloads use the Rust library `etcd-client`, and at a fixed rate also report each kind of thread:
#
#   etcd-client-reads, etcd-client-puts, etcd-client-transactions   spread over all members; `etcd-client` is the first
#   etcd-client-leader-puts     puts that all go to the leader
#   etcd-client-put-then-read   a put at the leader, then a read of its key at a follower
#   etcd-client-watch           a put at the leader, until a watcher at each member has its event
#
# `bare` runs in their cells of puts with a fixed rate or one client, and always gets the puts at its leader. The CELL
# `library` stands for the seven cells in LIBRARY_CELLS below.
#
#   ETCD="PATH..."   etcd binaries to compare with, instead of the installed one; ratios are to the first.
#                    `bench/fetch-etcd.sh` downloads etcd 3.5
#   SYNOD="PATH..."  ready binaries, instead of building one. Several take turns under their file names, and the last
#                    one runs `synod bench`
#   PINNED=1         run the members on the first core, and the client on the second
#   SYSTEMS="raft paxos nothing bare"   what to measure besides etcd
#   PORT=23790       the first client port
set -euo pipefail
cd "$(dirname "$0")/.."

readonly ROUNDS="${1:-5}" SECONDS_EACH="${2:-5}"
DIRECTORY="$(mktemp -d "${3:-.}/compare-etcd.XXXXXX")"
readonly DIRECTORY
shift $(($# < 3 ? $# : 3))
# The light loads come first, because merges go on after the heavy ones.
readonly LIBRARY_CELLS=(etcd-client-{puts:200/s,watch:200/s,put-then-read:200/s,puts:1,reads:64,puts:64,transactions:64})
CELLS=()
for cell in "$@"; do
    if [ "$cell" = library ]; then CELLS+=("${LIBRARY_CELLS[@]}"); else CELLS+=("$cell"); fi
done
if [ ${#CELLS[@]} = 0 ]; then
    CELLS=(puts:1 puts:64 puts:256 reads:1 reads:64 transactions:1 transactions:64 watched:8)
fi
readonly CELLS
readonly TARGET="${CARGO_TARGET_DIR:-target}/release"
readonly PORT="${PORT:-23790}"
# The output of all runs, for the medians. The leading dots protect these files when the directory is emptied.
readonly RUNS="$DIRECTORY/.runs" FAILED="$DIRECTORY/.failed" BARE="$DIRECTORY/.bare"
CLIENT=()
if [ -n "${PINNED:-}" ]; then CLIENT=(taskset -c 1) MEMBER=(taskset -c 0); fi

# shellcheck source=bench/members.sh
source bench/members.sh

await_port() {
    for _ in $(seq 100); do
        if (exec 3<>"/dev/tcp/127.0.0.1/$PORT") 2>/dev/null; then return; fi
        sleep 0.1
    done
    echo "nothing listens on port $PORT" >&2
    exit 1
}

start_nothing() {
    ${MEMBER[@]+"${MEMBER[@]}"} "$GENERATOR" bench null --listen "127.0.0.1:$PORT" >/dev/null &
    running+=($!)
    await_port
}

start_bare() {
    local port followers=($((PORT + 2)) $((PORT + 4)))
    if [ ! -x "$BARE" ]; then rustc --edition 2024 -O -o "$BARE" bench/bare.rs; fi
    for port in "${followers[@]}"; do
        ${MEMBER[@]+"${MEMBER[@]}"} "$BARE" follower "$DIRECTORY/bare$port" "$port" &
        running+=($!)
    done
    ${MEMBER[@]+"${MEMBER[@]}"} "$BARE" leader "$DIRECTORY/bare$PORT" "$PORT" "${followers[@]}" &
    running+=($!)
    await_port
}

# serves NAME CELL
serves() {
    case "$1" in
        # The null server sends no watch events, and has no keys.
        nothing) [[ "$2" != watched:* && "$2" != etcd-client* ]] ;;
        bare) [[ "$2" == etcd-client-*puts:1 || "$2" == etcd-client-*puts:*/s ]] ;;
    esac
}

# serves_any NAME
serves_any() {
    local cell
    for cell in "${CELLS[@]}"; do
        if serves "$1" "$cell"; then return; fi
    done
    return 1
}

# run_library NAME ENDPOINTS WORKLOAD PACE
run_library() {
    local workload=${3#etcd-client-} members
    if [ "$workload" = etcd-client ]; then workload=reads; fi
    if [ "$1" = bare ]; then workload=bare; fi
    # The members of Synod are the children of `synod dev`.
    mapfile -t members < <(pgrep -P "${running[0]}" || printf '%s\n' "${running[@]}")
    ${CLIENT[@]+"${CLIENT[@]}"} "$RUST_PROGRAMS/load" "$workload" "$2" "$4" "$SECONDS_EACH" "${members[@]}"
}

# run_generator ENDPOINTS WORKLOAD PACE
run_generator() {
    local pace=(--clients "$3")
    if [[ "$3" == */s ]]; then pace=(--rate "${3%/s}"); fi
    # Exit code 1 means an invalid run, which the output says.
    ${CLIENT[@]+"${CLIENT[@]}"} "$GENERATOR" bench --endpoints "$1" --workload "$2" "${pace[@]}" \
        --seconds "$SECONDS_EACH" || true
}

# measure NAME ENDPOINTS
measure() {
    local name=$1 endpoints=$2 cell
    for cell in "${CELLS[@]}"; do
        if ! serves "$name" "$cell"; then continue; fi
        printf '\n== %s %s\n' "$name" "$cell"
        if [[ "$cell" == etcd-client* ]]; then
            # One failed run must not cost the others.
            run_library "$name" "$endpoints" "${cell%:*}" "${cell##*:}" || echo "$name $cell" >>"$FAILED"
        else
            run_generator "$endpoints" "${cell%:*}" "${cell##*:}"
        fi
    done | tee -a "$RUNS"
    stop_all
    rm -rf "${DIRECTORY:?}"/*
}

# measure_synods CONSENSUS
measure_synods() {
    local name=synod
    for SYNOD in "${SYNODS[@]}"; do
        if [ ${#SYNODS[@]} -gt 1 ]; then name=${SYNOD##*/}; fi
        start_synod "$1" && measure "$name-$1" "$(endpoints)"
    done
}

build_synod
read -ra SYNODS <<<"$SYNOD"
read -ra ETCDS <<<"${ETCD:-etcd}"
readonly SYNODS ETCDS GENERATOR="${SYNODS[-1]}"
if [ -n "$(printf '%s\n' "${SYNODS[@]##*/}" | sort | uniq -d)" ]; then
    echo "two binaries in SYNOD have the same file name, so their rows would be mixed: rename one" >&2
    exit 2
fi
if [[ " ${CELLS[*]}" == *" etcd-client"* ]]; then RUST_PROGRAMS="$(python3 -m tests.etcd.installs)"; fi
for _ in $(seq "$ROUNDS"); do
    for ETCD in "${ETCDS[@]}"; do
        start_etcd && measure "etcd-$("$ETCD" --version | awk 'NR == 1 { print $3 }')" "$(endpoints)"
    done
    for system in ${SYSTEMS:-raft paxos nothing bare}; do
        if ! serves_any "$system"; then continue; fi
        case "$system" in
            nothing | bare) "start_$system" && measure "$system" "127.0.0.1:$PORT" ;;
            *) measure_synods "$system" ;;
        esac
    done
done
printf '\nMedians of %d rounds (lowest to highest); latencies in milliseconds, CPU time in microseconds over three members:\n\n' \
    "$ROUNDS"
awk -v cells="${CELLS[*]}" -f bench/medians.awk "$RUNS"
if [ -e "$FAILED" ]; then
    printf '\nThese runs failed, and the medians lack them:\n%s\n' "$(cat "$FAILED")" >&2
    exit 1
fi
