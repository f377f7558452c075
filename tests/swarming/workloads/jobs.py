"""MapReduce jobs and queries that sum a known file. Outputs, counters and rows are exact, however often tasks run.

Other jobs replace a report, of which each query sees one whole version.
"""

import collections
import csv
import io
from typing import Any

from tests.checkers.history import NotDone, State
from tests.checkers.verdicts import require
from tests.harness.checks import expect
from tests.harness.cluster import REFUSED, UNAVAILABLE
from tests.swarming.aws import Bucket
from tests.swarming.clients import Client
from tests.swarming.etcd import REQUEST_SECONDS
from tests.swarming.parts import Session, Steps, Workload

BUCKET = Bucket("jobs")
INPUT = "input.csv"
# Lines of equal length. The file is small enough to be inline, so that a recovery does not lose it with a chunk.
ROWS = [(f"k{number * number % 23:02}", 100 + number) for number in range(400)]
MAPS, REDUCES = 8, 3
CONTENT = "".join(f"{key},{number}\n" for key, number in ROWS).encode()
SUMS = {key: sum(number for other, number in ROWS if other == key) for key, _ in ROWS}
# Each takes long enough for faults to meet it.
MAPPER = "sh -c 'sleep 0.3; echo reporter:counter:Tasks,maps,1 >&2; exec cat'"
REDUCER = """sh -c 'sleep 0.3; exec awk -F, "{ sums[\\$1] += \\$2 } END { for (key in sums) print key, sums[key] }"'"""
COUNTERS = {"Tasks": {"maps": MAPS},
            "Map-Reduce Framework": {"Map input records": len(ROWS), "Map output records": len(ROWS),
                                     "Reduce input records": len(ROWS), "Reduce input groups": len(SUMS),
                                     "Reduce output records": len(SUMS)}}
QUERY = ("SET datafusion.execution.target_partitions = 4; SELECT key, sum(number) "
         f"FROM read_csv('s3://{BUCKET.name}/{INPUT}', header => false) AS input(key, number) GROUP BY key")
REPORT, REPORT_DAYS = f"'s3://{BUCKET.name}/report'", 3


def copy_report(version: str) -> str:
    rows = f"SELECT value AS day, {version} AS version FROM range({REPORT_DAYS})"
    return f"COPY ({rows}) TO {REPORT} STORED AS CSV PARTITIONED BY (day)"


def require_sums(rows: list[list[str]], what: str) -> None:
    require(sorted(rows) == sorted([key, str(total)] for key, total in SUMS.items()), f"{what} has the rows {rows}")


class Jobs(Workload):
    pause_seconds = 0.5
    awaits_jobs = True
    needs_engine = True

    def prepare(self, client: Client) -> None:
        BUCKET.create(client)
        BUCKET.put(client, INPUT, CONTENT)
        if not BUCKET.keys(client, "report/"):
            client.cluster.run("sql", copy_report("0"), at=client.nodes(), seconds=REQUEST_SECONDS)

    def sessions(self) -> list[Session]:
        return [self.map_reduce, self.query, self.replace_report, self.read_report]

    def map_reduce(self, client: Client) -> Steps:
        while True:
            name = f"output-{self.new_value()}"
            with self.history.writing({name: name}, client.node):
                job = self.await_end(client, self.submit(client, name))
                if job["state"] != "succeeded":
                    raise NotDone(f"the job of {name} has ended with {job['error']}")
            require(job["result"]["counters"] == COUNTERS, f"the job of {name} has the result {job['result']}")
            yield

    def submit(self, client: Client, name: str) -> str:
        """Returns the id of the job."""
        ended = client.cluster.attempt(
            "mapreduce", "--detach", f"--input=s3://{BUCKET.name}/{INPUT}", f"--output=s3://{BUCKET.name}/{name}",
            f"--map={MAPPER}", f"--reduce={REDUCER}", f"--reduces={REDUCES}", f"--split-size={len(CONTENT) // MAPS}",
            "--separator=,", *["--sorted"] * (client.chance.random() < 0.3), at=client.nodes(), seconds=REQUEST_SECONDS)
        if ended.returncode in (UNAVAILABLE, REFUSED):
            raise NotDone(ended.stderr)
        expect(ended.returncode == 0, ended.stderr)
        return ended.stdout.strip()

    def await_end(self, client: Client, job_id: str) -> Any:
        while True:
            self.pause(client)
            job = client.cluster.read("job", "show", job_id, at=client.nodes(), seconds=REQUEST_SECONDS)
            if job["ended"]:
                return job

    def query(self, client: Client) -> Steps:
        while True:
            printed = client.cluster.run("--output=csv", "sql", QUERY, at=client.nodes(), seconds=REQUEST_SECONDS)
            require_sums(list(csv.reader(io.StringIO(printed)))[1:], "the query")
            yield

    def replace_report(self, client: Client) -> Steps:
        while True:
            copy = f"{copy_report(self.new_value())} OPTIONS (overwrite all)"
            ended = client.cluster.attempt("sql", "--detach", copy, at=client.nodes(), seconds=REQUEST_SECONDS)
            error = self.await_end(client, ended.stdout.strip())["error"] if ended.returncode == 0 else ended.stderr
            # A cluster refuses the option until its upgrade is finished.
            expect(not error or ("overwrite" in error and "support" in error), f"the report is not replaced: {error}")
            yield

    def read_report(self, client: Client) -> Steps:
        days = (f"SELECT version FROM 's3://{BUCKET.name}/report/day={day}'" for day in range(REPORT_DAYS))
        sources = [REPORT, f"({' UNION ALL '.join(days)})"]
        while True:
            query = f"SELECT count(*) AS days, count(DISTINCT version) AS versions FROM {client.chance.choice(sources)}"
            found = client.cluster.read("sql", query, at=client.nodes(), seconds=REQUEST_SECONDS)
            require(found == [{"days": REPORT_DAYS, "versions": 1}], f"the report has {found}")
            yield

    def state(self, client: Client) -> State:
        """After a revert, a job may publish an output that the new history does not know."""
        files = collections.defaultdict(list)
        for key in BUCKET.keys(client, "output-"):
            files[key.split("/")[0]].append(key)
        for name, keys in files.items():
            self.check_output(client, name, keys)
        return {name: name for name in self.history.names() if name in files}

    def check_output(self, client: Client, name: str, keys: list[str]) -> None:
        parts = [f"{name}/part-{part:05}" for part in range(REDUCES)]
        require(keys == [f"{name}/_SUCCESS", *parts], f"{name} has the files {keys}")
        contents = [client.aws("s3").get_object(Bucket=BUCKET.name, Key=part)["Body"].read() for part in parts]
        require_sums([line.split() for line in b"".join(contents).decode().splitlines()], name)

    def check(self, client: Client) -> None:
        running = client.cluster.read("job", "list", "--running", at=client.node)
        expect(not running, f"these jobs do not end: {running}")

    def delete(self, client: Client) -> None:
        self.check(client)
        BUCKET.delete(client)
