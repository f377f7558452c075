#!/usr/bin/env bash
# Shows how a closed loop and an open loop measure a server that is stopped for 1.4 s (SIGSTOP) during a run of 10 s
# (docs/guides/bench.md has the results). The server answers every call with an empty message, so nothing else slows it down.
#
#   bench/stall.sh
set -euo pipefail
cd "$(dirname "$0")/.."

readonly SYNOD="${CARGO_TARGET_DIR:-target}/release/synod" PORT="${PORT:-23790}"

cargo build --quiet --release -p synod
"$SYNOD" bench null --listen "127.0.0.1:$PORT" >/dev/null &
readonly SERVER=$!
trap 'kill -CONT "$SERVER"; kill "$SERVER"; wait' EXIT
sleep 1

# Runs `synod bench` with these flags, and stops the server once meanwhile.
measure() {
    (sleep 6; kill -STOP "$SERVER"; sleep 1.4; kill -CONT "$SERVER") &
    local stall=$!
    "$SYNOD" bench --endpoints "127.0.0.1:$PORT" --workload puts --seconds 10 "$@" || true
    wait "$stall"
}

measure --clients 8
measure --rate 2000
