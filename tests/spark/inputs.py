"""The inputs of Spark's scripts."""

import hashlib
import pathlib

from tests.files.clients import files_below
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.run import Run

# Spark puts them into the names of directories, and escapes some of their characters.
CITIES = ("Oslo", "São Paulo", "a+b 100%", "x/y:z")
# The stream has one batch for each file of visits.
FILES = 4
# At scale 1, the first text is longer than a chunk.
WORDS, VISITS, USERS = 600_000, 40_000, 2_000
WORDS_IN_LINE = 12


class Inputs:
    """Texts, visits and users in a local directory."""

    def __init__(self, run: Run) -> None:
        self.directory, chance = run.directory / "in", run.chance
        names = ["".join(chance.choices("abcdefghijklmnopqrstuvwxyzäß", k=7)) for _ in range(USERS)]
        self.visits = [f"{number},{chance.randrange(USERS)},{chance.choice(CITIES)},{chance.randrange(600)}"
                       for number in range(run.scaled(VISITS, least=1000))]
        self.write("users.csv", ["user,name", *(f"{number},{name}" for number, name in enumerate(names))])
        for number in range(FILES):
            lines = run.scaled(WORDS) // WORDS_IN_LINE // 10 ** number
            self.write(f"text/{number}.txt", [" ".join(chance.choices(names, k=WORDS_IN_LINE)) for _ in range(lines)])
            self.write(f"visits/{number}.csv", ["id,user,city,seconds", *self.visits[number::FILES]])

    def write(self, name: str, lines: list[str]) -> None:
        (self.directory / name).parent.mkdir(parents=True, exist_ok=True)
        (self.directory / name).write_text("".join(f"{line}\n" for line in lines))

    def upload(self, cluster: Cluster, prefix: str = "in") -> None:
        upload(cluster, self.directory, prefix)

    def result_of_visits(self) -> str:
        """What `programs/results.py` reports for a copy of all visits."""
        digest = hashlib.sha256("\n".join(sorted(self.visits)).encode()).hexdigest()
        return f"{len(self.visits)} rows, {digest}"


def upload(cluster: Cluster, directory: pathlib.Path, prefix: str) -> None:
    """Through S3."""
    for name, path in files_below(directory).items():
        response = cluster.gateway("n1").request("PUT", f"{BUCKET}/{prefix}/{name}", path.read_bytes())
        response.expect(200, f"a put of {name}")
