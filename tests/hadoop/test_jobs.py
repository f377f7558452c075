"""Jobs of Hadoop's MapReduce, also with a node that is killed while they commit."""

import collections
import dataclasses

from tests.hadoop.java import SERVICE, Hadoop, failover, hadoop
from tests.hadoop.relay import killing
from tests.hadoop.webhdfs import WebHdfs, webhdfs
from tests.harness.checks import eventually, expect
from tests.harness.cluster import BUCKET, Cluster
from tests.harness.run import Run

INPUT = f"/{BUCKET}/input"
PARTS = [f"part-r-{number:05}" for number in range(4)]
SUCCESS = "_SUCCESS"
SETTINGS = {
    "mapreduce.job.reduces": str(len(PARTS)),
    # Each input file has several splits, which are read from an offset.
    "mapreduce.input.fileinputformat.split.maxsize": "100000",
    # The defaults are for long jobs: a poll in 5 s, and a buffer of 100 MiB for each split.
    "mapreduce.client.completion.pollinterval": "100", "mapreduce.task.io.sort.mb": "4",
}


@dataclasses.dataclass(frozen=True)
class Moment:
    """A request of a job's commit."""

    name: str
    pattern: str
    skipped: int = 0
    # Hadoop's client repeats other requests at the next node, but no stream.
    is_repeated: bool = True


MOMENTS = (
    Moment("the rename of the second part", r"PUT \S*op=RENAME\S*destination=[^&\s]*part-r-", skipped=1),
    Moment("the deletion of _temporary", r"DELETE \S*/_temporary\?"),
    Moment(f"the stream of {SUCCESS}", rf"PUT \S*/{SUCCESS}\?\S*data=true", is_repeated=False),
)


def store_input(run: Run, web: WebHdfs) -> dict[str, int]:
    """Returns how often each word occurs."""
    counts: collections.Counter[str] = collections.Counter()
    for name in ("one", "two words"):
        lines = [[f"wört-{run.chance.randrange(500)}" for _ in range(10)] for _ in range(run.scaled(5000, least=1500))]
        counts.update(word for line in lines for word in line)
        text = "".join(" ".join(line) + "\n" for line in lines)
        web.request("CREATE", f"{INPUT}/{name}", [text.encode()]).expect(201, "CREATE of the input")
    return counts


def check_output(web: WebHdfs, output: str, counts: dict[str, int], has_succeeded: bool) -> None:
    names = sorted(eventually(lambda: web.children(output)))
    if has_succeeded or SUCCESS in names:
        expect(names == [SUCCESS, *PARTS], f"{web.host} has {names} in {output}")
        rows = [line.split("\t") for part in PARTS for line in web.read(f"{output}/{part}").decode().splitlines()]
        expect(sorted((word, int(count)) for word, count in rows) == sorted(counts.items()), f"{output} is wrong")


def count_words(client: Hadoop, cluster: Cluster, output: str, counts: dict[str, int], must_succeed: bool) -> bool:
    """Returns whether the job has succeeded."""
    ended = client.attempt(INPUT, output, tool="word-count")
    expect(ended.code == 0 or not must_succeed, f"the job for {output} fails: {ended.err[:2000]}")
    for node in cluster.running():
        check_output(webhdfs(cluster, node), output, counts, ended.code == 0)
    return ended.code == 0


def committer(version: int) -> dict[str, str]:
    """With version 1, the job's commit moves the parts. With version 2, each task does."""
    return {**SETTINGS, "mapreduce.fileoutputcommitter.algorithm.version": str(version)}


def test_jobs(run: Run) -> None:
    """A job's node is killed while it commits: the output has all parts and _SUCCESS, or no _SUCCESS.

    With failover, a kill at a rename or a deletion does not fail the job.
    """
    with run.cluster(ports=("s3", "webhdfs")) as cluster, hadoop(cluster.directory) as client:
        web = webhdfs(cluster, "n1")
        counts = store_input(run, web)
        for version in (1, 2):
            job = client.configured(committer(version)).at(web.url())
            count_words(job, cluster, f"/Output/{version}", counts, must_succeed=True)
        again = client.at(web.url()).attempt(INPUT, "/Output/1", tool="word-count")
        expect(again.code != 0 and "already exists" in again.err, f"a job replaces an output: {again}")
        for number, moment in enumerate(MOMENTS):
            for has_failover in (False, True):
                with killing(cluster, run.chance.choice(cluster.members), moment.pattern, moment.skipped) as addresses:
                    job = client.configured({**committer(1), **failover(addresses)})
                    job = job.at(SERVICE if has_failover else f"webhdfs://{addresses[0]}")
                    has_succeeded = count_words(job, cluster, f"/Output/killed-{number}-{has_failover}", counts,
                                                has_failover and moment.is_repeated)
                run.say(f"killed at {moment.name}, {'with' if has_failover else 'without'} failover: "
                        f"the job {'succeeds' if has_succeeded else 'fails'}")
