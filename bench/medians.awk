# Prints a table of the medians over all rounds of bench/compare-etcd.sh. Latencies are in milliseconds, processor
# time is in microseconds of all members per operation, and ratios are to the first system. Workloads with watchers
# count the events that they received instead of writes. The last column is the throughput relative to a server that
# does nothing.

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

function range(list, sorted, count) {
    count = sort(list, sorted)
    return sprintf("%d to %d", sorted[1], sorted[count])
}

function ratio(list, name, cell, of) {
    of = median(list[name_of[1], cell])
    return of ? sprintf("%.2f", median(list[name, cell]) / of) : "-"
}

function share(name, cell, of) {
    of = median(rate["nothing", cell])
    return of ? sprintf("%.2f", median(rate[name, cell]) / of) : ""
}

function row(name, cell, of) {
    split(cell, of, ":")
    printf "| %s | %d | %s | %d (%s) | %.2f | %.2f | %.4g |", of[1], of[2], name,
        median(rate[name, cell]), range(rate[name, cell]), median(p50[name, cell]),
        median(p99[name, cell]), median(busy[name, cell])
    if (name == name_of[1] || name == "nothing") {
        printf " | | |"
    } else {
        printf " " ratio(rate, name, cell) " | " ratio(p99, name, cell) " | " ratio(busy, name, cell) " |"
    }
    print " " share(name, cell) " |"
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

# Replaces the throughput and processor time of the run's writes.
/watchers were told of/ {
    sub(/ [^ ]*$/, "", rate[name, cell])
    sub(/ [^ ]*$/, "", busy[name, cell])
    rate[name, cell] = rate[name, cell] " " beside("events/s;", -1)
    busy[name, cell] = busy[name, cell] " " $NF
}

END {
    print "| workload | clients | system | a second (lowest to highest) | p50 | p99 | processor time for one | a second, ratio | p99, ratio | processor time, ratio | of the ceiling |"
    print "|---|---|---|---|---|---|---|---|---|---|---|"
    each = split(cells, cell_of, " ")
    for (c = 1; c <= each; c++) for (n = 1; n <= names; n++) if (rate[name_of[n], cell_of[c]]) row(name_of[n], cell_of[c])
}
