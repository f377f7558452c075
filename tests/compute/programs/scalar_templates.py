"""Calls of each scalar function and operator. `random_functions.py` explains the notation.

PostgreSQL judges what it has or can express, and DuckDB the rest.
"""

from tests.compute.programs.drawn import Template

NUMBERS: list[Template] = [
    *[f"{name}(<mild>)" for name in ("sin", "cos", "tan", "cot", "atan", "tanh", "asinh", "degrees", "radians")],
    *[f"{name}(<number>)" for name in ("abs", "cbrt", "atan", "ceil", "floor", "trunc")],
    *[f"{name}(<positive>)" for name in ("ln", "log", "log10", "sqrt", "acosh")],
    *[f"{name}(<share>)" for name in ("acos", "asin", "atanh", "exp", "sinh", "cosh")],
    "atan2(<mild>, <mild2>)", "pi() * <mild>", "log(<count> + 1, <count2>)", "factorial(<natural>)",
    ("log2(<positive>)", "ln(<positive>) / ln(2)"), "power(<mild>, <natural>)", "power(<count>, <k>)",
    "power(<positive>, 0.5)", "<count> ^ <k>", "gcd(<int>, <k>)", "lcm(<int>, <k>)",
    ("signum(<exact>)", "sign(<exact>)"), ("signum(<mild>)", "sign(<mild>)"),
    ("isnan(<float>)", "<float> = 'NaN'"), ("iszero(<number>)", "<number> = 0"),
    ("nanvl(<float>, <float2>)", "CASE WHEN <float> = 'NaN' THEN <float2> ELSE <float> END"),
    "round(<dec>)", "round(<exact>, <k>)", "trunc(<dec>, <k>)", "round(<k>, 2) / <count>",
    ("round(<float>)", "CAST(round(CAST(CAST(<float> AS FLOAT8) AS NUMERIC)) AS FLOAT8)"),
    "round(<literal>, <count>) * 1000", "round(a.n * 0.005, 2)",
    "trunc(<literal>, <count>) * 1000", "trunc(a.n * 0.01, 2)",
    "CAST(a.price AS INT)", "CAST(<literal> AS BIGINT)", "CAST(a.n * 0.25 AS SMALLINT)", "CAST(<k> AS BOOLEAN)",
    "CAST(<bool> AS INT)", "<exact> % <count>", "<int> / <count>", "<int> & <int2>", "<int> | <k>", "<int> # <int2>",
    "CAST(<int> AS BIGINT) << <natural>", "CAST(<int> AS BIGINT) >> <natural>", "to_hex(CAST(<int> AS BIGINT))",
    ("a.price / <count>", "trunc(a.price / <count>, 6)"),
]
CONDITIONALS: list[Template] = [
    *[f"{name}(<{kind}>, <{kind}2>)" for name in ("coalesce", "greatest", "least", "nullif")
      for kind in ("exact", "text", "ts")],
    *[(f"nvl(<{kind}>, <{kind}2>)", f"coalesce(<{kind}>, <{kind}2>)") for kind in ("exact", "text", "date", "ts")],
    ("nvl2(<k>, <exact>, <exact2>)", "CASE WHEN <k> IS NULL THEN <exact2> ELSE <exact> END"),
    ("nvl2(<text>, <text2>, <text3>)", "CASE WHEN <text> IS NULL THEN <text3> ELSE <text2> END"),
    ("arrow_cast(<k>, 'Utf8')", "CAST(<k> AS TEXT)"), ("cast_to_type(<k>, <text>)", "CAST(<k> AS TEXT)"),
    ("arrow_try_cast(a.tag, 'Int32')", "CASE WHEN a.tag = '12' THEN 12 END"),
    ("try_cast_to_type(a.s, a.i)", "CASE WHEN a.s = '12' THEN 12 END"),
    ("with_metadata(<int>, 'unit', 'm')", "<int>"), ("get_field(named_struct('x', <int>, 'y', <text>), 'y')", "<text>"),
    ("struct(<int>, <date>)['c1']", "<date>"),
]
TEXTS: list[Template] = [
    *[f"{name}(<string>)" for name in ("ascii", "bit_length", "octet_length", "character_length", "md5", "reverse",
                                       "btrim", "ltrim", "rtrim")],
    *[f"{name}(<string>, <part>)" for name in ("btrim", "ltrim", "rtrim", "strpos", "starts_with")],
    *[f"{name}(<string>, <k>)" for name in ("left", "right", "lpad", "rpad", "repeat", "substr")],
    *[(f"{name}(<string>)", f"{name}(convert_to(<string>, 'UTF8'))")
      for name in ("sha224", "sha256", "sha384", "sha512")],
    ("digest(<string>, 'sha256')", "sha256(convert_to(<string>, 'UTF8'))"),
    "lpad(<string>, <k>, <part>)", "rpad(<string>, <k>, <part>)", "chr(<natural> * 500 + 65)", "initcap(<ascii>)",
    "concat(<string>, <exact>, <date>)", "concat_ws(<part>, <string>, <int>, <text>)", "<string> || <exact>",
    "trim(BOTH <part> FROM <string>)", "position(<part> IN <string>)", "replace(<string>, <part>, <part2>)",
    "substr(<string>, <k>, <natural>)", "substring(<string> FROM <k> FOR <natural>)",
    "overlay(<string> PLACING <part> FROM <count> FOR <natural>)", "translate(<string>, <part>, <part2>)",
    "split_part(<string>, <part>, <count>)", "split_part(<string>, <part>, - <count>)",
    ("contains(<string>, <part>)", "strpos(<string>, <part>) > 0"),
    ("ends_with(<string>, <part>)", "right(<string>, length(<part>)) = <part>"),
    ("substr_index(<string>, ',', <count>)", "array_to_string((string_to_array(<string>, ','))[1:<count>], ',')"
                                             " || left('', <count>)"),
    ("find_in_set(<text>, '12,a,,é')", "CASE WHEN <text> IS NOT NULL THEN "
                                       "coalesce(array_position(ARRAY['12', 'a', '', 'é'], <text>), 0) END"),
    "encode(<bytes>, 'hex')", "length(<bytes>)", "md5(<bytes>)", "decode(encode(<bytes>, 'base64'), 'base64')",
    ("encode(<bytes>, 'base64')", "replace(encode(<bytes>, 'base64'), chr(10), '')"),
    "<string> <not> LIKE <like>", "<ascii> <not> ILIKE <like>", "<string> LIKE <escaped> ESCAPE '#'",
    "<string> <not> SIMILAR TO '%(a|b){2}_*'", "<string> ~ <regex>", "<string> !~ <regex>", "<ascii> ~* <regex>",
    "regexp_like(<string>, <regex>)", "regexp_like(<ascii>, <regex>, <flags>)", "regexp_match(<string>, <regex>)",
    "regexp_match(<ascii>, <regex>, <flags>)", "regexp_count(<string>, <solid>, <count>)",
    "regexp_instr(<string>, <solid>, <count>, <count2>)", "regexp_replace(<string>, <regex>, <replacement>)",
    "regexp_replace(<string>, <solid>, <replacement>, 'g')",
]
TIMES: list[Template] = [
    *["extract(<field> FROM <moment>)", "date_part('<field>', <moment>) / <count>"] * 2,
    "ceil(extract(<calendar> FROM <date>) / <count>)", "(extract(<calendar> FROM <date>) - 1) / <count> * 3",
    "<int> / extract(month FROM <date>)", "'Q' || ceil(extract(month FROM <date>) / 3)",
    "floor(extract(year FROM <date>) / 10) / 4", "extract(<calendar> FROM <moment>) % <count>",
    "CAST(extract(<calendar> FROM <date>) AS INT) / <count>", "CAST(extract(<calendar> FROM <date>) / <count> AS INT)",
    "coalesce(extract(day FROM <date>), 0) / 7", "extract(<clock> FROM <span>)", "extract(day FROM <span>) / 7",
    "extract(<clock> FROM CAST(<ts> AS TIME))", "extract(epoch FROM <span>)",
    "date_trunc('<unit>', <moment>)", "date_bin(INTERVAL '7 hours', <ts>, TIMESTAMP '2001-01-01')",
    "make_date(2000 + <k>, <month>, <count>)", "make_time(<natural>, <count>, <natural2>)",
    ("make_date(extract(year FROM <date>), (extract(month FROM <date>) - 1) / 3 * 3 + 1, 1)",
     "CAST(date_trunc('quarter', CAST(<date> AS TIMESTAMP)) AS DATE)"),
    ("<date> - extract(dow FROM <date>) / 2", "<date> - CAST(extract(dow FROM <date>) AS INT) / 2"),
    "to_char(<moment>, 'YYYY-MM-DD HH24:MI:SS.MS Dy Mon IW Q')", "to_date(to_char(<date>, 'DD.MM.YYYY'), 'DD.MM.YYYY')",
    "to_timestamp(<mild>)", "timezone('<zone>', <moment>)", "CAST(<ts> AS TIME) + <clockspan>", "<span> * <k>",
    ("to_time(<ts>)", "CAST(<ts> AS TIME)"), ("to_local_time(<tz>)", "CAST(<tz> AS TIMESTAMP)"),
    ("to_unixtime(<moment>)", "floor(extract(epoch FROM <moment>))"),
    *[(f"extract(epoch FROM {name}(a.i))", f"a.i / {steps}.0") for name, steps in (
        ("from_unixtime", 1), ("to_timestamp_seconds", 1), ("to_timestamp_millis", 1000),
        ("to_timestamp_micros", 10**6), ("to_timestamp_nanos", 10**9))],
]
ARRAYS: list[Template] = [
    "<array>[<natural>]", "<array>[<count>:<natural>]", "<array> || <array2>", "<array> || <element>",
    "<array> = <array2>", "<array> @> <array2>", "<array> <@ <array2>", "<element> <order> <any>(<array>)",
    "<element> <order> <any>(ARRAY[<element2>, 1])", "a.price = ANY(ARRAY[1.05, 12.5])",
    "array_append(<array>, <element>)", "array_prepend(<element>, <array>)", "array_cat(<array>, <array2>)",
    "cardinality(<array>) / 2", "array_position(<array>, <element>)", "array_position(<array>, <element>, <start>)",
    "array_positions(<array>, <element>)", "array_remove(<array>, <element>)",
    "array_replace(<array>, <element>, <element2>)", "array_to_string(<array>, <part>)",
    "array_to_string(<array>, ',', '*')", "string_to_array(<string>, <part>)", "string_to_array(<string>, ',', <part>)",
    ("make_array(<exact>, <exact2>)", "ARRAY[<exact>, <exact2>]"), ("array_length(<array>, 1)", "cardinality(<array>)"),
    ("array_dims(<array>)[1]", "array_length(<array>, 1)"), ("array_ndims(<array> || 1)", "1"),
    ("empty(<array>)", "cardinality(<array>) = 0"), ("array_compact(<array>)", "array_remove(<array>, NULL)"),
    ("array_has_all(<array>, <array2>)", "<array> @> <array2>"),
    ("array_has_any(<array>, <array2>)", "<array> && <array2>"),
    ("array_remove_all(<array>, 2)", "array_remove(<array>, 2)"),
    ("array_remove_n(<array>, 2, 9)", "array_remove(<array>, 2)"),
    ("array_replace_all(<array>, <element>, 7)", "array_replace(<array>, <element>, 7)"),
    ("array_replace_n(<array>, <element>, 7, 9)", "array_replace(<array>, <element>, 7)"),
    ("array_repeat(<element>, <start> + 1)", "array_fill(<element>, ARRAY[<start> + 1])"),
    *[(f"array_{name}(<array>)", f"(SELECT {name}(e) FROM unnest(<array>) e)")
      for name in ("min", "max", "sum", "avg")],
    ("array_sort(array_distinct(<array>))",
     "CASE WHEN <array> IS NOT NULL THEN ARRAY(SELECT DISTINCT unnest(<array>) ORDER BY 1 NULLS FIRST) END"),
    *[(f"array_sort(array_{name}(<array>, <array2>))",
       "CASE WHEN <array> IS NOT NULL AND <array2> IS NOT NULL THEN "
       f"ARRAY(SELECT unnest(<array>) {name} SELECT unnest(<array2>) ORDER BY 1 NULLS FIRST) END")
      for name in ("union", "intersect", "except")],
    ("array_add(ARRAY[<k>, 1], ARRAY[<mild>, 2])", "ARRAY[<k> + <mild>, 3]"),
    ("array_subtract(ARRAY[<k>, 1], ARRAY[<mild>, 2])", "ARRAY[<k> - <mild>, -1]"),
    ("array_scale(ARRAY[<k>, 1], 2)", "ARRAY[<k> * 2, 2]"),
    ("array_normalize(ARRAY[a.id, 4])", "ARRAY[a.id / sqrt(a.id * a.id + 16), 4 / sqrt(a.id * a.id + 16)]"),
    ("arrays_zip(<array> || 1, ARRAY[7])[1]['1']", "(<array> || 1)[1]"),
]
JSON: list[Template] = [
    ("<json> ->> <key>", "CAST(<json> AS JSON) ->> <key>"),
    ("json_as_text(<json>, 'c', <position>)", "CAST(<json> AS JSON) -> 'c' ->> <position>"),
    ("<json> -> 'd' ->> 'e'", "CAST(<json> AS JSON) -> 'd' ->> 'e'"),
    ("CAST(<json> ->> 'a' AS BIGINT)", "CAST(CAST(<json> AS JSON) ->> 'a' AS BIGINT)"),
    ("json_get_int(<json>, 'a')", "CAST(CAST(<json> AS JSON) ->> 'a' AS BIGINT)"),
    ("json_get_float(<json>, 'a')", "CAST(CAST(<json> AS JSON) ->> 'a' AS FLOAT8)"),
    ("json_get_bool(<json>, 'd', 'e')", "CAST(CAST(<json> AS JSON) -> 'd' ->> 'e' AS BOOLEAN)"),
    ("json_get_str(<json>, 'b')", "CAST(<json> AS JSON) ->> 'b'"),
    ("json_get_json(<json>, <key>)", "CAST(CAST(<json> AS JSON) -> <key> AS TEXT)"),
    ("json_union_to_text(json_get(<json>, 'a'))", "CAST(CAST(<json> AS JSON) -> 'a' AS TEXT)"),
    ("json_union_to_text(json_from_scalar(a.id))", "CAST(to_json(a.id) AS TEXT)"),
    ("json_contains(<json>, <key>)", "CAST(<json> AS JSONB) ? <key>"),
    ("json_length(<json>, 'c') / 3", "json_array_length(CAST(<json> AS JSON) -> 'c') / 3"),
    ("json_get_array(<json>, 'c')[2]", "CAST(CAST(<json> AS JSON) -> 'c' -> 1 AS TEXT)"),
    ("json_object_keys(<json>)[1]", "(SELECT json_object_keys(CAST(<json> AS JSON)) LIMIT 1)"),
]
FOR_POSTGRES = [*NUMBERS, *CONDITIONALS, *TEXTS, *TIMES, *ARRAYS, *JSON]

FOR_DUCKDB: list[Template] = [
    "lower(<string>)", "upper(<string>)", "levenshtein(<ascii>, <ascii2>)", "<mild> % 0.75",
    ("to_char(<ts>, '%m %j %H:%M')", "strftime(<ts>, '%m %j %H:%M')"),
    ("array_element(<array>, <k>)", "list_element(<array>, <k>)"), "array_slice(<array>, <k>, <k2>)",
    "array_pop_back(<array>)", "array_pop_front(<array>)", "array_reverse(<array>)",
    "array_sort(<array>, 'DESC', 'NULLS LAST')", "array_resize(<array>, <start> + 1, <element>)",
    "array_has(array_reverse(<array>), <element>)", "flatten(ARRAY[<array>, <array2>])",
    ("array_any_value(<array>)", "list_any_value(<array>)"), ("array_product(<array>)", "list_product(<array>)"),
    ("array_concat(<array>, <array2>, ARRAY[1])", "list_concat(<array>, <array2>, ARRAY[1])"),
    "range(<k>, <natural>)", "generate_series(<natural>, <k>, - <count>)",
    *[(f"{name}(<vector>, <vector2>) + 1", f"{other}(<vector>, <vector2>) + 1") for name, other in (
        ("array_distance", "list_distance"), ("inner_product", "list_inner_product"),
        ("cosine_distance", "list_cosine_distance"))],
    "map_keys(<map>)", "map_values(<map>)", "map_extract(<map>, 'y')", "map_entries(<map>)[2]['value']", "<map>['x']",
]
