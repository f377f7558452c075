"""Runs `synod bench`, and collects the figures of all rounds."""

import collections
import contextlib
import dataclasses
import json
import os
import statistics
import subprocess
from collections.abc import Iterator

from bench.s3.client import KEY_ID, REGION, SECRET, TIMEOUT_SECONDS


@dataclasses.dataclass(frozen=True)
class Result:
    """What `synod bench` reports of a run."""

    answered: int
    per_second: float
    p99_ms: float
    max_ms: float
    # The failures, and the reasons why the run is invalid.
    doubts: list[str]
    # Of messages, until a consumer has them; otherwise 0.
    end_to_end_p99_ms: float


class Load:
    """A running `synod bench`."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process

    def result(self) -> Result:
        output, errors = self.process.communicate()
        # Exit code 1 means an invalid run, which the result says.
        if self.process.returncode not in (0, 1):
            raise SystemExit(f"synod bench failed: {errors}")
        report = json.loads(output)
        result, latency = report["result"], report["result"]["from_intended_time_micros"]
        failures = [f"{count} failed: {text}" for text, count in result["failures"].items()]
        if result["answered"] == 0 or any("WRONG" in text for text in failures):
            raise SystemExit(f"the server does not work: {failures}")
        doubts = failures + [f"INVALID: {reason}" for reason in report["doubts"]]
        return Result(result["answered"], result["per_second"], latency["p99"] / 1e3, latency["max"] / 1e3, doubts,
                      (result.get("end_to_end_micros") or {"p99": 0})["p99"] / 1e3)


@contextlib.contextmanager
def begin(synod: str, endpoints: list[str], *arguments: str) -> Iterator[Load]:
    command = (synod, "bench", "--output=json", f"--timeout={TIMEOUT_SECONDS}", f"--endpoints={','.join(endpoints)}")
    key = {"AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_REGION": REGION}
    pipe = subprocess.PIPE
    with subprocess.Popen((*command, *arguments), env=os.environ | key, stdout=pipe, stderr=pipe, text=True) as process:
        try:
            yield Load(process)
        finally:
            process.kill()


def run(synod: str, endpoints: list[str], *arguments: str) -> Result:
    with begin(synod, endpoints, *arguments) as load:
        return load.result()


class Figures:
    """For each row of a table and each system, one figure per round."""

    def __init__(self) -> None:
        self.rows: dict[tuple[str, str], dict[str, list[float]]] = {}
        self.doubtful: collections.Counter[tuple[str, str]] = collections.Counter()

    def add(self, system: str, load: str, figures: dict[str, float], doubts: list[str] | None = None) -> None:
        for name, figure in figures.items():
            self.rows.setdefault((load, name), {}).setdefault(system, []).append(figure)
        self.doubtful[system, load] += bool(doubts)
        shown = "; ".join(f"{name} {number(figure)}" for name, figure in figures.items())
        print(f"{system}, {load}: {shown}", *(doubts or []), sep="\n  ", flush=True)

    def table(self, systems: list[str]) -> str:
        """Ratios are those of the first system to each other one, in the same round."""
        first, others = systems[0], systems[1:]
        lines = [["load", "figure", *systems, *(f"{first} / {other}" for other in others)]]
        lines.append(["---"] * len(lines[0]))
        for (load, name), row in self.rows.items():
            own = row.get(first, [])
            ratios = ([a / b for a, b in zip(own, row.get(it, []), strict=False) if b] for it in others)
            lines.append([load, name, *(spread(row.get(it, [])) for it in systems), *map(spread, ratios)])
        notes = (f"\n{system}, {load}: {count} runs were invalid or had failures"
                 for (system, load), count in self.doubtful.items() if count)
        return "".join(f"| {' | '.join(line)} |\n" for line in lines) + "".join(notes)


def spread(figures: list[float]) -> str:
    if len(figures) < 2:
        return "".join(map(number, figures))
    return f"{number(statistics.median(figures))} ({number(min(figures))}–{number(max(figures))})"


def number(figure: float) -> str:
    return f"{figure:,.0f}" if figure >= 100 else f"{figure:#.3g}"
