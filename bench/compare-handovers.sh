#!/usr/bin/env bash
# Measures hand-overs of one lock between contenders, for etcd and for Synod: three members on this machine, used
# through their Lock service. Each hand-over takes two writes that are synced on a quorum.
#
#   bench/compare-handovers.sh [ROUNDS] [SECONDS] [DIRECTORY]
#
# DIRECTORY must be on a real disk, because a sync costs nothing in memory. Each round measures etcd, Synod with
# Raft, and Synod with Multi-Paxos, one after the other, each as a new cluster. ETCD names another etcd binary than
# the installed one.
set -euo pipefail
cd "$(dirname "$0")/.."

readonly ROUNDS="${1:-5}" SECONDS_EACH="${2:-5}"
DIRECTORY="$(mktemp -d "${3:-.}/compare-handovers.XXXXXX")"
readonly DIRECTORY
readonly TARGET="${CARGO_TARGET_DIR:-target}/release"
readonly PORT=23790

# shellcheck source=bench/members.sh
source bench/members.sh

measure() {
    local name=$1 endpoints contenders
    endpoints="$(endpoints)"
    for contenders in 2 64; do
        printf '%-12s ' "$name"
        "$handovers" "$endpoints" "$contenders" "$SECONDS_EACH"
    done
    stop_all
    rm -rf "${DIRECTORY:?}"/*
}

build_synod
handovers="$(build_example handovers)"
"${ETCD:-etcd}" --version | sed --quiet 1p
for _ in $(seq "$ROUNDS"); do
    start_etcd && measure etcd
    start_synod raft && measure synod-raft
    start_synod paxos && measure synod-paxos
done
