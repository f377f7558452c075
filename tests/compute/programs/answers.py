"""Answers as PostgreSQL's protocol carries them, and how two of them differ."""

import csv
import dataclasses
import decimal
import enum
import json
import math
import re
import struct
from typing import Any

import psycopg

from tests.compute.programs.drawn import Query

# Types that are compared alike. Integers and decimals are one kind, because Synod's literals are BIGINT.
KINDS = {"int2": "exact", "int4": "exact", "int8": "exact", "numeric": "exact", "varchar": "text", "bpchar": "text",
         "jsonb": "json", "record": "struct"}
# What Synod may return in place of a kind. A decimal loses none of a float's digits, and it sends structs as JSON.
SUBSTITUTES = {"float8": ("exact", "float4"), "float4": ("exact", "float8"), "json": ("text",), "struct": ("json",)}
# Relative and absolute. The order in which an aggregate adds floats is open, and their errors may not cancel.
OF_FLOAT8, OF_FLOAT4, OF_AGGREGATES = (1e-14, 0.0), (4e-6, 0.0), (1e-11, 1e-9)
AGGREGATE = re.compile(r"\b(sum|avg|mean|median|corr|(stddev|var|covar|regr_|percentile_|quantile_)\w*)\(")
# Statistics of values that are this far from 0 lose half of their digits.
LARGE_OFFSET, OF_LARGE_OFFSETS = "1700000000", (1e-6, 1e-5)
LAST_PLACE, LAST_DIGIT = decimal.Decimal("1e-38"), decimal.Decimal("1e-15")
UNROUNDED = decimal.Context(prec=decimal.MAX_PREC)
ARRAY_ELEMENT = re.compile(r'"((?:[^"\\]|\\.)*)"|([^,{}]+)', re.DOTALL)

Row = tuple[str | None, ...]


@dataclasses.dataclass(frozen=True)
class Rows:
    # None if the judge's types say nothing about Synod's.
    kinds: tuple[str, ...] | None
    rows: list[Row]


@dataclasses.dataclass(frozen=True)
class Failure:
    state: str
    message: str

    def is_about_data(self) -> bool:
        """The query is valid, but a value is not: an overflow, a division by zero, a bad cast."""
        return self.state.startswith(("21", "22"))


Answer = Rows | Failure


class Gap(enum.IntEnum):
    """How far two answers are apart."""

    NONE = 0
    AFTER_38_PLACES = 1
    AFTER_16_DIGITS = 2
    MORE_PLACES = 3
    TRAILING_ZEROS = 4
    VALUES = 5
    TYPES = 6


def connect(url: str) -> Any:
    """A connection that passes `$1` on, and prepares nothing by itself."""
    return psycopg.connect(url, autocommit=True, cursor_factory=psycopg.RawCursor, prepare_threshold=None)


def ask(connection: Any, text: str, parameters: tuple[str | int, ...] = ()) -> Answer:
    try:
        result = connection.execute(text, parameters or None).pgresult
    except psycopg.Error as error:
        if error.sqlstate is None:
            raise
        return Failure(error.sqlstate, error.diag.message_primary or "")
    columns = range(result.nfields)
    fields = [[result.get_value(row, column) for column in columns] for row in range(result.ntuples)]
    rows = [tuple(None if field is None else field.decode() for field in row) for row in fields]
    return Rows(tuple(kind_of(result.ftype(column)) for column in columns), rows)


def kind_of(oid: int) -> str:
    known = psycopg.postgres.types.get(oid)
    if known is None:
        return "struct"
    kind = KINDS.get(known.name, str(known.name))
    return f"{kind}[]" if oid == known.array_oid else kind


def can_replace(found: str, expected: str) -> bool:
    if found.endswith("[]") and expected.endswith("[]"):
        return can_replace(found[:-2], expected[:-2])
    return found == expected or found in SUBSTITUTES.get(expected, ())


def parsed(text: str | None, kind: str) -> Any:
    """Arrays and structs become tuples. Times and intervals stay text."""
    if text is None:
        return None
    if kind.endswith("[]"):
        return tuple(parsed(element, kind[:-2]) for element in array_elements(text))
    match kind:
        case "exact":
            return decimal.Decimal(text)
        case "float8":
            return float(text)
        case "float4":
            return struct.unpack("f", struct.pack("f", float(text)))[0]
        case "json":
            return canonical(json.loads(text, parse_float=decimal.Decimal, parse_int=decimal.Decimal))
        case "struct":
            return record_fields(text) if text.startswith("(") else object_fields(json.loads(text))
    return text


def array_elements(text: str) -> list[str | None]:
    elements: list[str | None] = []
    for quoted, bare in ARRAY_ELEMENT.findall(text):
        elements.append(None if bare == "NULL" else bare or re.sub(r"\\(.)", r"\1", quoted))
    return elements


def canonical(value: Any) -> str:
    """One text for all JSON values that are equal as `jsonb`."""
    if isinstance(value, dict):
        return "{" + ", ".join(f"{json.dumps(key)}: {canonical(value[key])}" for key in sorted(value)) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(canonical, value)) + "]"
    if isinstance(value, decimal.Decimal):
        return f"{value.normalize(UNROUNDED):f}" if value else "0"
    return json.dumps(value)


def record_fields(text: str) -> tuple[Any, ...]:
    """No text in the structs of the tables is empty, or begins with a parenthesis."""
    fields = next(csv.reader([text[1:-1]])) or [""]
    return tuple(record_fields(field) if field.startswith("(") else field or None for field in fields)


def object_fields(value: Any) -> Any:
    if isinstance(value, dict):
        return tuple(map(object_fields, value.values()))
    return None if value is None else str(value)


def sort_key(value: Any) -> tuple[int, Any]:
    """Orders NULL first and NaN last."""
    if value is None:
        return 0, 0
    if value != value:
        return 2, 0
    if isinstance(value, tuple):
        return 1, [sort_key(element) for element in value]
    return 1, value


def tolerance_of(query: Query, kind: str) -> tuple[float, float]:
    if LARGE_OFFSET in query.text:
        return OF_LARGE_OFFSETS
    if kind.startswith("float4"):
        return OF_FLOAT4
    return OF_AGGREGATES if AGGREGATE.search(query.text) else OF_FLOAT8


def without_trailing_zeros(text: str) -> str:
    return re.sub(r"(\d)\.0+(?!\d)|(\d\.\d*[1-9])0+(?!\d)", r"\1\2", text)


def gap_between(found: Any, expected: Any, tolerance: tuple[float, float]) -> Gap:
    if found == expected or found != found and expected != expected:
        return Gap.NONE
    if isinstance(found, tuple) and isinstance(expected, tuple) and len(found) == len(expected):
        return max(gap_between(one, other, tolerance) for one, other in zip(found, expected, strict=True))
    if isinstance(found, float | decimal.Decimal) and isinstance(expected, float):
        is_close = math.isclose(found, expected, rel_tol=tolerance[0], abs_tol=tolerance[1])
        return Gap.NONE if is_close else Gap.VALUES
    if isinstance(found, decimal.Decimal) and isinstance(expected, decimal.Decimal):
        return gap_between_decimals(found, expected)
    if isinstance(found, str) and isinstance(expected, str):
        is_padded = without_trailing_zeros(found) == without_trailing_zeros(expected)
        return Gap.TRAILING_ZEROS if is_padded else Gap.VALUES
    return Gap.VALUES


def gap_between_decimals(found: decimal.Decimal, expected: decimal.Decimal) -> Gap:
    if not (found.is_finite() and expected.is_finite()):
        return Gap.VALUES
    distance = abs(found - expected)
    if distance < LAST_PLACE:
        return Gap.AFTER_38_PLACES
    if distance <= abs(expected) * LAST_DIGIT:
        return Gap.AFTER_16_DIGITS
    places = -int(expected.as_tuple().exponent)
    rounds_to_expected = places >= 16 and 2 * distance <= decimal.Decimal(1).scaleb(-places)
    return Gap.MORE_PLACES if rounds_to_expected else Gap.VALUES


def comparable(rows: list[Row], kinds: tuple[str, ...], is_ordered: bool) -> list[tuple[tuple[Any, ...], Row]]:
    """The values of each row, beside its texts."""
    pairs = [(tuple(map(parsed, row, kinds)), row) for row in rows]
    return pairs if is_ordered else sorted(pairs, key=lambda pair: sort_key(pair[0]))


def described(found: Row, expected: Row, gaps: list[Gap]) -> str:
    fields = list(zip(found, expected, gaps, strict=True))
    differing = ", ".join(f"{own!r} instead of {judged!r}" for own, judged, gap in fields if gap != Gap.NONE)
    return f"{differing}, beside {[own for own, _, gap in fields if gap == Gap.NONE]}"


def difference(query: Query, found: Rows, expected: Rows) -> tuple[Gap, str]:
    """The widest gap, and the first row that has it."""
    assert found.kinds is not None, "Synod's answers have types"
    kinds = expected.kinds or found.kinds
    if len(found.kinds) != len(kinds) or not all(map(can_replace, found.kinds, kinds)):
        return Gap.TYPES, f"{found.kinds} instead of {kinds}"
    own_kinds = tuple(kind if kind in ("json", "struct") else own for own, kind in zip(found.kinds, kinds, strict=True))
    try:
        own_rows = comparable(found.rows, own_kinds, query.is_ordered)
    except json.JSONDecodeError as error:
        return Gap.TYPES, f"{error.doc!r} instead of JSON"
    judged_rows = comparable(expected.rows, kinds, query.is_ordered)
    tolerances = [tolerance_of(query, kind) for kind in kinds]
    widest, detail = Gap.NONE, ""
    for (values, texts), (judged_values, judged_texts) in zip(own_rows, judged_rows, strict=False):
        gaps = list(map(gap_between, values, judged_values, tolerances))
        if max(gaps) > widest:
            widest, detail = max(gaps), described(texts, judged_texts, gaps)
    if len(own_rows) != len(judged_rows):
        return Gap.VALUES, f"{len(own_rows)} rows instead of {len(judged_rows)}; {detail}"
    return widest, detail
