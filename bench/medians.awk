# Prints a table of the medians over all rounds of bench/compare-etcd.sh. Latencies are in milliseconds, CPU time is
# in microseconds of all members per operation. A ratio divides a median by that of the first system; its range spans
# the ratios of the single rounds. Workloads with watchers count the events that they received instead of writes. The
# last column is the throughput relative to a server that does nothing.
#
# For cells with a fixed rate, a second table splits the CPU time by kind of thread.

# Sorts the numbers of `list` into `sorted`, and returns how many there are.
function sort(list, sorted, count, of, i, j) {
    count = split(list, of, " ")
    for (i = 1; i <= count; i++) {
        for (j = i; j > 1 && sorted[j - 1] > of[i] + 0; j--) sorted[j] = sorted[j - 1]
        sorted[j] = of[i] + 0
    }
    return count
}

function median(list, sorted, count) {
    count = sort(list, sorted)
    return count ? (sorted[int((count + 1) / 2)] + sorted[int(count / 2) + 1]) / 2 : 0
}

function range(list, format, sorted, count) {
    count = sort(list, sorted)
    return sprintf("(" format " to " format ")", sorted[1], sorted[count])
}

function spread(list, format) {
    return sprintf(format, median(list)) " " range(list, format)
}

function ratio(list, name, cell, own, base, rounds, round, ratios, of) {
    of = median(list[name_of[1], cell])
    if (!of) return "-"
    of = sprintf("%.2f", median(list[name, cell]) / of)
    rounds = split(list[name, cell], own, " ")
    # After a failed run, the rounds no longer pair up.
    if (rounds != split(list[name_of[1], cell], base, " ")) return of
    for (round = 1; round <= rounds; round++) if (base[round] > 0) ratios = ratios " " own[round] / base[round]
    return of " " range(ratios, "%.2f")
}

function share(name, cell, of) {
    of = median(rate["nothing", cell])
    return of ? sprintf("%.2f", median(rate[name, cell]) / of) : ""
}

function row(name, cell, of) {
    split(cell, of, ":")
    printf "| %s | %s | %s | %s | %.2f | %.2f | %s |", of[1], of[2], name, spread(rate[name, cell], "%d"),
        median(p50[name, cell]), median(p99[name, cell]), spread(busy[name, cell], "%.1f")
    if (name == name_of[1] || name == "nothing") {
        printf " | | | |"
    } else {
        printf " %s | %s | %s | %s |", ratio(rate, name, cell), ratio(p50, name, cell), ratio(p99, name, cell),
            ratio(busy, name, cell)
    }
    print " " share(name, cell) " |"
}

# Leaves out the threads with less than 1% of the CPU time. The last kind is `all`, which suffices if there is one other.
function thread_rows(name, cell, count, kind, k, used) {
    count = split(kinds[name, cell], kind, " ")
    for (k = count == 2 ? 2 : 1; k <= count; k++) {
        used = thread_busy[name, cell, kind[k]]
        if (median(used) < median(busy[name, cell]) / 100) continue
        printf "| %s | %s | %s | %s | %s |\n", cell, name, kind[k], spread(used, "%d"),
            spread(scheduled[name, cell, kind[k]], "%.1f")
    }
}

# Returns the field at distance `by` from the field `word`.
function beside(word, by, i) {
    for (i = 1; i <= NF; i++) if ($i == word) return $(i + by)
}

{ gsub(",", "") }

/^== / {
    name = $2
    if (!(name in known)) name_of[known[name] = ++names] = name
    cell = $3
}

/answers\/s/ { rate[name, cell] = rate[name, cell] " " beside("answers/s", -1) }

/from sending/ {
    p50[name, cell] = p50[name, cell] " " $3
    p99[name, cell] = p99[name, cell] " " $5
}

/processor time for an operation/ { busy[name, cell] = busy[name, cell] " " $7 }

$1 == "threads" && cell ~ /\/s$/ {
    has_threads = 1
    if (!((name, cell, $2) in thread_busy)) kinds[name, cell] = kinds[name, cell] " " $2
    thread_busy[name, cell, $2] = thread_busy[name, cell, $2] " " $3
    scheduled[name, cell, $2] = scheduled[name, cell, $2] " " beside("scheduled", 1)
}

# Replaces the throughput and processor time of the run's writes.
/watchers were told of/ {
    sub(/ [^ ]*$/, "", rate[name, cell])
    sub(/ [^ ]*$/, "", busy[name, cell])
    rate[name, cell] = rate[name, cell] " " beside("events/s;", -1)
    busy[name, cell] = busy[name, cell] " " $NF
}

END {
    print "| workload | clients or rate | system | a second | p50 | p99 | CPU time for one | a second, ratio | p50, ratio | p99, ratio | CPU time, ratio | of the ceiling |"
    print "|---|---|---|---|---|---|---|---|---|---|---|---|"
    each = split(cells, cell_of, " ")
    for (c = 1; c <= each; c++) for (n = 1; n <= names; n++) if (rate[name_of[n], cell_of[c]]) row(name_of[n], cell_of[c])
    if (!has_threads) exit
    print "\n| cell | system | threads | CPU time for one | times scheduled for one |"
    print "|---|---|---|---|---|"
    for (c = 1; c <= each; c++) for (n = 1; n <= names; n++) thread_rows(name_of[n], cell_of[c])
}
