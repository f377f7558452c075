"""Decides whether an answer of Synod is right.

An answer that is not PostgreSQL's is wrong, unless one of these explains it:

- BIGINT literals: PostgreSQL gives the same answer once its literals are BIGINT too.
- The order of evaluation: only one of the two fails, the query may skip a subexpression, and both fail when they must
  compute that subexpression for all rows.
- A decimal without a fixed scale, which has 38 places and no trailing zeros: the smallest subexpression that differs
  has such an operand, and differs only after 38 places, after 16 digits, or in the trailing zeros of a text. Its power
  may have more places, and then rounds to PostgreSQL's.
"""

import dataclasses
import itertools
import re
from collections.abc import Callable

from tests.compute.programs.answers import Answer, Failure, Gap, difference
from tests.compute.programs.drawn import Query
from tests.compute.programs.judges import Judges
from tests.compute.programs.parts import COLUMN, parts_of

EQUAL, EXPLAINED, REFUSED, WRONG, UNDECIDED = "equal", "explained", "refused", "wrong", "undecided"
BOTH_FAIL, ONLY_SYNOD_FAILS, ONLY_POSTGRES_FAILS = "both fail", "an error instead of rows", "rows instead of an error"

REFUSAL = re.compile(r".*? not supported( as \w+)?|Invalid function '\w+'")
# Limits that PostgreSQL does not have: 38 digits, the range of times, and the complexity of a statement.
LIMIT = re.compile(r"22003 .*more than 38 digits|22008|54001")
# SQL leaves open whether these compute all operands for all rows. It does not for CASE and coalesce.
MAY_SKIP = re.compile(r"\b(AND|OR|IN|BETWEEN|NULL|WHERE|JOIN|LIMIT|HAVING|OVER|DISTINCT ON|ANY|ALL|count)\b")
# The scale of these results depends on the values.
ROUNDING = re.compile(r"/|\^|\b(avg|mean|var\w*|stddev\w*|sqrt|exp|ln|log\d*|pow|power)\(")
POWER = re.compile(r"\^|\b(pow|power)\(")
# In PostgreSQL, each of these values keeps a scale of its own. A column of Arrow has one for all.
MIXED_SCALES = re.compile(r"(?i:numeric|decimal)\b(?!\()|\b(CASE|UNION|INTERSECT|EXCEPT|VALUES|ARRAY|USING)\b"
                          r"|\b(coalesce|greatest|least|nullif|nvl2?|ifnull|lag|lead|extract)\(")


@dataclasses.dataclass(frozen=True)
class Verdict:
    outcome: str
    # The same for all queries that are counted together.
    reason: str
    detail: str = ""
    gap: Gap = Gap.NONE


def undecided(failure: Failure) -> Verdict:
    return Verdict(UNDECIDED, generalized(failure.message), failure.message)


def generalized(message: str) -> str:
    return re.sub(r"(?<![\w.])-?\d[\d.]*", "N", message)[:110]


def is_judged(expected: Answer) -> bool:
    return not isinstance(expected, Failure) or expected.is_about_data()


def compared(query: Query, found: Answer, expected: Answer) -> Verdict:
    if isinstance(found, Failure):
        return of_failure(found, expected)
    if isinstance(expected, Failure):
        return Verdict(WRONG, ONLY_POSTGRES_FAILS, expected.message)
    gap, detail = difference(query, found, expected)
    if gap == Gap.NONE:
        return Verdict(EQUAL, "rows")
    return Verdict(WRONG, gap.name.lower().replace("_", " "), detail, gap)


def of_failure(found: Failure, expected: Answer) -> Verdict:
    detail = f"{found.state} {found.message[:300]}"
    if re.search("internal error|panic", found.message, re.IGNORECASE):
        return Verdict(WRONG, "an internal error", detail)
    if refusal := REFUSAL.search(found.message):
        return Verdict(REFUSED, generalized(refusal[0]), detail)
    if isinstance(expected, Failure):
        return Verdict(EQUAL, BOTH_FAIL, detail)
    if LIMIT.match(detail):
        return Verdict(REFUSED, generalized(found.message), detail)
    return Verdict(WRONG, ONLY_SYNOD_FAILS, detail)


def has_free_scale(text: str, gap: Gap) -> bool:
    """Whether a decimal without a fixed scale can cause the gap."""
    roundings, mixes = len(ROUNDING.findall(text)), len(MIXED_SCALES.findall(text))
    if gap == Gap.AFTER_16_DIGITS:
        return roundings >= 1 and roundings + mixes >= 2
    if gap == Gap.MORE_PLACES:
        return bool(POWER.search(text)) and roundings + mixes >= 2
    return gap == Gap.AFTER_38_PLACES or gap == Gap.TRAILING_ZEROS and roundings + mixes >= 1


class Examiner:
    """`ask_synod` answers the parts of a query."""

    def __init__(self, judges: Judges, ask_synod: Callable[[Query], Answer]) -> None:
        self.judges = judges
        self.ask_synod = ask_synod

    def verdict(self, query: Query, found: Answer, expected: Answer) -> Verdict:
        whole = self.allowing_bigint_literals(query, found, expected)
        if whole.outcome != WRONG:
            return whole
        failing: list[Query] = []
        for alternatives in parts_of(query):
            part, verdict = self.of_part(alternatives)
            if verdict.reason == BOTH_FAIL:
                failing.append(part)
            elif verdict.outcome == WRONG and not is_skipped(part, verdict, failing):
                return traced_to(whole, part, verdict)
        if is_skipped(query, whole, failing):
            return Verdict(EXPLAINED, "the order of evaluation", whole.detail)
        return dataclasses.replace(whole, outcome=EXPLAINED) if has_free_scale(query.text, whole.gap) else whole

    def of_part(self, alternatives: list[Query]) -> tuple[Query, Verdict]:
        for part in alternatives:
            expected = self.judges.answer(part)
            if is_judged(expected):
                return part, self.allowing_bigint_literals(part, self.ask_synod(part), expected)
        return alternatives[0], Verdict(UNDECIDED, "it is no expression")

    def allowing_bigint_literals(self, query: Query, found: Answer, expected: Answer) -> Verdict:
        verdict = compared(query, found, expected)
        if verdict.outcome != WRONG or query.is_for_duckdb:
            return verdict
        answers = self.judges.answers_with_bigint_literals(query)
        # Only an overflow of INT excuses a sum of another type than PostgreSQL's.
        overflows = isinstance(expected, Failure) and expected.message == "integer out of range"
        for widened in answers if overflows else itertools.islice(answers, 1):
            if widened == expected or not is_judged(widened):
                continue
            second = compared(query, found, widened)
            if second.outcome == EQUAL:
                return Verdict(EXPLAINED, "BIGINT literals", verdict.detail)
            if Gap.NONE < second.gap < Gap.VALUES:
                return second
        return verdict


def is_skipped(query: Query, verdict: Verdict, failing: list[Query]) -> bool:
    """Whether only one database has computed a failing part. PostgreSQL computes constants even in a CASE."""
    if verdict.reason not in (ONLY_SYNOD_FAILS, ONLY_POSTGRES_FAILS) or not failing:
        return False
    has_failing_constant = any(not COLUMN.search(part.text) for part in failing)
    return bool(MAY_SKIP.search(query.text)) or verdict.reason == ONLY_POSTGRES_FAILS and has_failing_constant


def traced_to(whole: Verdict, part: Query, of_part: Verdict) -> Verdict:
    """A decimal's scale can change any value that is computed from it, but no type."""
    detail = f"{whole.detail}\n    part: {part.text}\n    {of_part.detail}"
    if whole.gap not in (Gap.NONE, Gap.TYPES) and has_free_scale(part.text, of_part.gap):
        return Verdict(EXPLAINED, of_part.reason, detail)
    return Verdict(WRONG, whole.reason, detail)
