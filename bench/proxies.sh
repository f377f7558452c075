#!/usr/bin/env bash
# Measures `synod proxy` before ten servers on this machine, and compares it with HAProxy.
#
#   bench/proxies.sh [SECONDS [cpu]]
#
# Each run takes so many seconds. With `cpu`, only the CPU time per request is measured.
# HAPROXY and WRK name other binaries than the installed ones (Debian: haproxy, wrk).
set -euo pipefail
cd "$(dirname "$0")/.."

readonly SECONDS_EACH="${1:-20}" PORT="${PORT:-23780}"
readonly TARGET="${CARGO_TARGET_DIR:-target}/release"
# Each server works on 4 requests at a time, for 20 ms on average.
readonly MEAN_MS=20 CAPACITY=2000
running=()
trap 'stop_all' EXIT

stop_all() {
    for process in "${running[@]}"; do kill "$process" 2>/dev/null || true; done
    for process in "${running[@]}"; do wait "$process" 2>/dev/null || true; done
    running=()
}

# Starts ten servers with this mean time, of which the first one takes so many times as long. Sets `servers`.
start_servers() {
    exec 3< <(exec "$TARGET/examples/http_load" serve 10 "$1" "$2")
    running+=("$!")
    read -r servers <&3
}

wait_for_proxy() {
    until (exec 4<>"/dev/tcp/127.0.0.1/$PORT") 2>/dev/null; do sleep 0.05; done
}

# Sets `proxy` to the process id.
start_synod() {
    "$TARGET/synod" proxy --listen "127.0.0.1:$PORT" --servers "$servers" "$@" >/dev/null 2>&1 &
    proxy=$!
    running+=("$proxy")
    wait_for_proxy
}

start_haproxy() {
    local configuration number=0 address
    configuration="$(mktemp)"
    {
        printf 'global\n nbthread %s\n' "$1"
        printf 'defaults\n mode http\n timeout connect 2s\n timeout client 60s\n timeout server 30s\n'
        printf 'frontend in\n bind 127.0.0.1:%s\n default_backend out\n' "$PORT"
        printf 'backend out\n balance %s\n option forwardfor\n http-reuse always\n' "$2"
        for address in ${servers//,/ }; do
            number=$((number + 1))
            printf ' server s%s %s\n' "$number" "$address"
        done
    } > "$configuration"
    "${HAPROXY:-haproxy}" -db -f "$configuration" >/dev/null 2>&1 &
    proxy=$!
    running+=("$proxy")
    wait_for_proxy
    rm "$configuration"
}

ask() { "$TARGET/examples/http_load" ask "127.0.0.1:$PORT" "$1" "$SECONDS_EACH" "$2"; }

# CPU time of the proxy, in milliseconds.
cpu_ms() { awk -v hertz="$(getconf CLK_TCK)" '{ print ($14 + $15) * 1000 / hertz }' "/proc/$proxy/stat"; }

# Requests per second and CPU time per request, with one thread of the proxy and 64 clients that wait for each answer.
measure_cost() {
    local name=$1 before requests
    before="$(cpu_ms)"
    requests="$("${WRK:-wrk}" -t 1 -c 64 -d "$SECONDS_EACH" "http://127.0.0.1:$PORT/" | awk '$2 == "requests" { print $1 }')"
    awk -v name="$name" -v requests="$requests" -v ms="$(cpu_ms)" -v before="$before" -v seconds="$SECONDS_EACH" \
        'BEGIN { printf "%-10s %7.0f requests/s, %5.1f us of CPU time each\n", name, requests / seconds, (ms - before) * 1000 / requests }'
}

cargo build --quiet --release -p synod
cargo build --quiet --release --example http_load

measure_latency() {
    echo "60% of the capacity; then the same with one server that is ten times slower"
    for policy in two-choices least-requests random round-robin haproxy-leastconn haproxy-roundrobin; do
        for slower in 1 10; do
            start_servers "$MEAN_MS" "$slower"
            case "$policy" in
                haproxy-*) start_haproxy 1 "${policy#haproxy-}" ;;
                *) start_synod --policy "$policy" ;;
            esac
            printf '%-18s slower x%-2s  ' "$policy" "$slower"
            ask $((CAPACITY * 6 / 10)) 10000
            stop_all
        done
    done

    echo "twice the capacity, which is $CAPACITY requests/s; answers after 1 s are of no use"
    start_servers "$MEAN_MS" 1
    start_synod --deadline 1s
    ask $((CAPACITY * 2)) 1000
    stop_all
}

[ "${2:-}" = cpu ] || measure_latency

echo "servers that answer at once"
for _ in 1 2 3; do
    start_servers 0 1
    start_synod --threads 1
    measure_cost synod
    stop_all
    start_servers 0 1
    start_haproxy 1 leastconn
    measure_cost haproxy
    stop_all
done
