"""Calls of each aggregate and window function. `random_functions.py` explains the notation.

`<clauses>` is `FILTER` and, for a window, `OVER`. `<strict>` is the same with a window in which no two rows are
peers, and `<sorted>` is the `ORDER BY` that replaces it in an aggregate.
"""

from tests.compute.programs.drawn import Template

STATISTICS_OF_ONE = ("stddev", "stddev_pop", "variance", "var_samp", "var_pop")
STATISTICS_OF_TWO = ("corr", "covar_pop", "covar_samp", "regr_avgx", "regr_avgy", "regr_count", "regr_r2", "regr_slope",
                     "regr_sxx", "regr_sxy", "regr_syy")

# These are aggregates and window functions, and PostgreSQL judges them.
OF_BOTH_KINDS: list[Template] = [
    "count(*) <clauses>", "count(<distinct> <value>) <clauses>", "sum(<distinct> <exact>) <clauses>",
    "sum(<distinct> CAST(<float> AS FLOAT8)) <clauses>", "avg(<distinct> <k>) <clauses>", "sum(<clockspan>) <clauses>",
    "avg(<distinct> CAST(<float> AS FLOAT8)) <clauses>",
    "avg(<distinct> <exact>) <clauses>", "avg(<distinct> a.price) <clauses>", "sum(<distinct> <int>) <clauses> / 7",
    "sum(abs(a.r)) <clauses>", "avg(a.r) <clauses>", "avg(<clockspan>) <clauses>", "max(<clockspan>) <clauses>",
    *[f"{name}(<distinct> <{kind}>) <clauses>" for name in ("min", "max") for kind in ("number", "text", "moment")],
    *[f"{name}(<distinct> <int>) <clauses>" for name in ("bit_and", "bit_or", "bit_xor")],
    *[f"{name}(<distinct> <bool>) <clauses>" for name in ("bool_and", "bool_or")],
    *[f"{name}(<distinct> <sample>) <clauses>" for name in STATISTICS_OF_ONE],
    *[f"{name}(<sample>, <sample2>) <clauses>" for name in STATISTICS_OF_TWO],
    "regr_intercept(a.n, <k>) <clauses>", "regr_count(<k>, <k2>) <clauses> / 2",
    "regr_avgy(a.f, <k>) <clauses>", "sum(extract(day FROM <date>)) <clauses> / 7",
    "max(extract(year FROM <date>)) <clauses> / 100", "string_agg(<text>, ',' <sorted>) <strict>",
]
AGGREGATES: list[Template] = [
    *OF_BOTH_KINDS, "array_agg(<value> <sorted>) <clauses>",
    "array_agg(DISTINCT a.<column> ORDER BY a.<column> <direction>) <clauses>",
    "string_agg(DISTINCT a.<textual>, '-' ORDER BY a.<textual> <direction>) <clauses>",
    *["percentile_cont(<fraction>) WITHIN GROUP (ORDER BY <finite> <sense>) <clauses>"] * 3,
    *[f"{call} WITHIN GROUP (ORDER BY <value> <sense>) <clauses>"
      for call in ("percentile_disc(<fraction>)", "mode()")] * 2,
    *[("median(<finite>) <clauses>", "percentile_cont(0.5) WITHIN GROUP (ORDER BY <finite>) <clauses>")] * 2,
    ("first_value(<value> <sorted>) <clauses>", "(array_agg(<value> <sorted>) <clauses>)[1]"),
    ("last_value(<value> ORDER BY a.id) <clauses>", "(array_agg(<value> ORDER BY a.id DESC) <clauses>)[1]"),
    ("nth_value(<value>, 2 <sorted>) <clauses>", "(array_agg(<value> <sorted>) <clauses>)[2]"),
    ("nth_value(DISTINCT a.n, 2 ORDER BY a.n) <clauses>", "(array_agg(DISTINCT a.n ORDER BY a.n) <clauses>)[2]"),
    *[(f"{call}", "(array_agg(a.<column> <sorted>) FILTER (WHERE a.<column> IS NOT NULL))[1]")
      for call in ("any_value(a.<column> <sorted>)", "first_value(a.<column> <sorted>) IGNORE NULLS")],
    # The estimate is exact for a few values.
    ("approx_distinct(<k>) <clauses> / 2", "count(DISTINCT <k>) <clauses> / 2"),
]
AGGREGATES_FOR_DUCKDB: list[Template] = [
    "median(DISTINCT a.n) <clauses>", "quantile_cont(<distinct> a.n, <fraction>) <clauses>",
]
WINDOWS: list[Template] = [
    *OF_BOTH_KINDS, "array_agg(<value>) <ordered>",
    *[f"{name}() <peers>" for name in ("rank", "dense_rank", "percent_rank", "cume_dist")] * 2,
    "row_number() <ordered>", "(row_number() <ordered> - 1) / 2", "rank() <peers> / 2", "ntile(<n>) <ordered>",
    *[f"{name}(<value>{more}) <ordered>" for name in ("lag", "lead") for more in ("", ", <offset>")],
    *[f"{name}(<exact>, <offset>, 0) <ordered>" for name in ("lag", "lead")],
    *["first_value(<value>) <ordered>", "last_value(<value>) <ordered>", "nth_value(<value>, <n>) <ordered>"] * 2,
]
WINDOWS_FOR_DUCKDB: list[Template] = [
    *[(f"{call}) IGNORE NULLS <ordered>", f"{call} IGNORE NULLS) <ordered>") for call in (
        "lag(<k>", "lead(<k>", "lag(<k>, <n>", "lead(<k>, <n>, 9", "lag(<k>, -2", "first_value(<k>", "last_value(<k>",
        "nth_value(<k>, <n>")],
    "count(DISTINCT <value>) <clauses>", "max(DISTINCT <k>) <clauses>", "median(a.n) <clauses>",
    "quantile_cont(a.n, <fraction>) <clauses>", "sum(DISTINCT <k>) OVER (PARTITION BY a.b ORDER BY a.g)",
]
