#!/usr/bin/env bash
# Compares Synod with ZooKeeper 3.9.6 through ZooKeeper's protocol: throughput, latency, processor time and memory of
# three members on this machine. All sync every acknowledged write on a quorum. Prints each run, then a table of
# medians (docs/reference/performance.md has one).
#
#   bench/compare-zookeeper.sh [ROUNDS] [SECONDS] [DIRECTORY] [WORKLOAD:CLIENTS:CONNECTIONS...]
#
# DIRECTORY must be on a real disk, because a sync costs nothing in memory. The systems run one after the other, each
# as a new cluster. CONNECTIONS is for each member; each is a session, whose clients do not wait for each other.
# WORKLOAD is a preset of `synod bench` or a TOML file; `bench/znodes/` has those of the default. Java and Maven are
# needed; the first run downloads ZooKeeper.
#
#   WARM_SECONDS=20   for how long ZooKeeper works before it is measured, because Java compiles it meanwhile
#   HEAP=512m         the memory of each ZooKeeper
set -euo pipefail
cd "$(dirname "$0")/.."

readonly ROUNDS="${1:-3}" SECONDS_EACH="${2:-3}"
DIRECTORY="$(mktemp -d "${3:-.}/compare-zookeeper.XXXXXX")"
DIRECTORY="$(realpath "$DIRECTORY")"
readonly DIRECTORY
shift $(($# < 3 ? $# : 3))
CELLS=("$@")
if [ ${#CELLS[@]} = 0 ]; then
    CELLS=(
        puts:1:1 bench/znodes/create.toml:1:1 reads:1:1
        puts:32:11 bench/znodes/create.toml:32:11 reads:32:11
        puts:1024:11 bench/znodes/create.toml:1024:11 reads:1024:11 bench/znodes/in-turn.toml:1024:11
        bench/znodes/watched.toml:8:334
    )
fi
readonly CELLS
readonly TARGET="${CARGO_TARGET_DIR:-target}/release" CLASSES="${CARGO_TARGET_DIR:-target}/clients/zookeeper/java"
# `synod dev` listens for ZooKeeper's clients 198 ports below those for etcd's.
readonly PORT=23790 ZOOKEEPER_PORT=$((23790 - 198))
readonly ENDPOINTS="127.0.0.1:$ZOOKEEPER_PORT,127.0.0.1:$((ZOOKEEPER_PORT + 2)),127.0.0.1:$((ZOOKEEPER_PORT + 4))"
# The output of all runs, for the medians. The leading dot protects it when the directory is emptied.
readonly RUNS="$DIRECTORY/.runs"

# shellcheck source=bench/members.sh
source bench/members.sh

start_zookeeper() {
    local n other data
    for n in 0 1 2; do
        data="$DIRECTORY/zookeeper$n"
        mkdir "$data"
        echo "$n" >"$data/myid"
        {
            printf '%s\n' tickTime=2000 initLimit=10 syncLimit=5 "dataDir=$data" clientPortAddress=127.0.0.1 \
                "clientPort=$((ZOOKEEPER_PORT + 2 * n))" admin.enableServer=false maxClientCnxns=0 \
                '4lw.commands.whitelist=*'
            for other in 0 1 2; do
                echo "server.$other=127.0.0.1:$((PORT + 10 + other)):$((PORT + 20 + other))"
            done
        } >"$data.cfg"
        java "-Xmx${HEAP:-512m}" -cp "$CLASSES/*" org.apache.zookeeper.server.quorum.QuorumPeerMain "$data.cfg" \
            >/dev/null 2>&1 &
        running+=($!)
    done
}

# Waits until every member serves.
await_members() {
    local n answer
    for n in 0 1 2; do
        for _ in $(seq 300); do
            answer="$(ask $((ZOOKEEPER_PORT + 2 * n)) srvr || true)"
            if [[ "$answer" == *Mode:* ]]; then continue 2; fi
            sleep 0.1
        done
        echo "port $((ZOOKEEPER_PORT + 2 * n)) does not serve" >&2
        exit 1
    done
}

# ask PORT FOUR_LETTERS
ask() {
    (exec 3<>"/dev/tcp/127.0.0.1/$1" && printf %s "$2" >&3 && timeout 2 cat <&3) 2>/dev/null
}

# measure NAME
measure() {
    local name=$1 cell clients connections
    for cell in "${CELLS[@]}"; do
        printf '\n== %s %s\n' "$name" "$cell"
        IFS=: read -r _ clients connections <<<"$cell"
        # Exit code 1 means an invalid run, which the output says.
        bench --workload "${cell%%:*}" --clients "$clients" --connections "$connections" --seconds "$SECONDS_EACH" || true
    done | tee -a "$RUNS"
    stop_all
    rm -rf "${DIRECTORY:?}"/*
}

bench() { "$TARGET/synod" bench --protocol zookeeper --endpoints "$ENDPOINTS" "$@"; }

cargo build --quiet --release -p synod
if [ ! -d "$CLASSES" ]; then
    mvn --quiet --batch-mode --file clients/zookeeper/pom.xml dependency:copy-dependencies \
        "-DoutputDirectory=$(realpath "$(dirname "$TARGET")")/clients/zookeeper/java"
fi
for _ in $(seq "$ROUNDS"); do
    start_zookeeper && await_members
    bench --workload bench/znodes/in-turn.toml --clients 256 --connections 11 --seconds "${WARM_SECONDS:-20}" \
        >/dev/null || true
    measure zookeeper
    for protocol in raft paxos; do
        start_synod "$protocol" && await_members
        measure "synod-$protocol"
    done
done
printf '\nMedians of %d rounds; latencies in milliseconds, processor time in microseconds over three members:\n\n' \
    "$ROUNDS"
awk -v cells="${CELLS[*]}" -f bench/medians.awk "$RUNS"
