# Functions that start three members of etcd or Synod on this machine, one system at a time. To be sourced.
#
#   DIRECTORY   for the members' data; removed at the end
#   TARGET      the directory of the `synod` binary
#   PORT        the first client port; the others are PORT + 2 and PORT + 4
#   SYNOD       optional: a ready `synod` binary, instead of the one that `build_synod` builds in TARGET
#   PROFILE     optional: `test` builds the load generators quickly, to try a script
#   ETCD        optional: another etcd binary than the installed one
#   MEMBER      optional: an array with a command that starts the members, such as `taskset -c 0`

running=()
stop_all() {
    for pid in "${running[@]}"; do kill -TERM "$pid" 2>/dev/null || true; done
    for pid in "${running[@]}"; do wait "$pid" 2>/dev/null || true; done
    running=()
}
trap 'stop_all; rm -rf "$DIRECTORY"' EXIT

# Sets SYNOD, unless it names a binary already.
build_synod() {
    if [ -n "${SYNOD:-}" ]; then return; fi
    cargo build --quiet --release -p synod
    SYNOD="$TARGET/synod"
}

# Builds an example of `synod-etcd-server`, and prints its path.
build_example() {
    local profile=${PROFILE:-release}
    cargo build --quiet --profile "$profile" --features synod-etcd-server/measure --example "$1" || return
    echo "$(dirname "$TARGET")/${profile/test/debug}/examples/$1"
}

await() {
    for _ in $(seq 100); do
        if ETCDCTL_API=3 etcdctl --endpoints "$1" get ready >/dev/null 2>&1; then return; fi
        sleep 0.1
    done
    echo "$1 does not serve" >&2
    exit 1
}

start_etcd() {
    local cluster="" n
    for n in 0 1 2; do cluster+="${cluster:+,}e$n=http://127.0.0.1:$((PORT + 100 + n))"; done
    for n in 0 1 2; do
        ${MEMBER[@]+"${MEMBER[@]}"} "${ETCD:-etcd}" --name "e$n" --data-dir "$DIRECTORY/etcd$((PORT + 2 * n))" --logger zap --log-level error \
            --listen-client-urls "http://127.0.0.1:$((PORT + 2 * n))" \
            --advertise-client-urls "http://127.0.0.1:$((PORT + 2 * n))" \
            --listen-peer-urls "http://127.0.0.1:$((PORT + 100 + n))" \
            --initial-advertise-peer-urls "http://127.0.0.1:$((PORT + 100 + n))" \
            --initial-cluster "$cluster" >/dev/null 2>&1 &
        running+=($!)
    done
}

start_synod() {
    ${MEMBER[@]+"${MEMBER[@]}"} "${SYNOD:-$TARGET/synod}" dev --consensus "$1" --base-port "$PORT" --data-dir "$DIRECTORY/synod$PORT" \
        >/dev/null 2>&1 &
    running+=($!)
}

# Waits until all members serve, and prints their endpoints, separated by commas.
endpoints() {
    local endpoints="" n
    for n in 0 1 2; do
        await "127.0.0.1:$((PORT + 2 * n))"
        endpoints+="${endpoints:+,}127.0.0.1:$((PORT + 2 * n))"
    done
    echo "$endpoints"
}
