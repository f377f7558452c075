"""Scenarios of `synod mapreduce`. Hadoop Streaming in local mode judges parts and counters, and GNU sort the order."""

import bz2
import dataclasses
import gzip
import json
import lzma
import pathlib
import shutil
import subprocess
import tarfile
import tempfile
import time
from collections.abc import Sequence

import pytest

from tests.compute.text import write_text
from tests.compute.tools import add_user, expect_refusal, store
from tests.files.test_memory import report_peak
from tests.hadoop.java import java
from tests.harness.checks import TIMEOUT_SECONDS, eventually, expect
from tests.harness.cluster import BUCKET, FREE_SOON, REFUSED, Cluster
from tests.harness.processes import clean_environment
from tests.harness.run import Run
from tests.harness.s3 import MIB

pytestmark = pytest.mark.engine

TOP = f"s3://{BUCKET}"
# Hadoop needs many minutes for 1 GiB on two cores.
JOB_SECONDS = 3600
FRAMEWORK = "Map-Reduce Framework"
# The exit codes of a client that has lost all members.
UNAVAILABLE, UNKNOWN = 3, 4

SCRIPTS = {
    "words": """#!/usr/bin/awk -f
        { for (i = 1; i <= NF; i++) print $i "\\t1"; words += NF }
        END { print "reporter:counter:Text,words," words + 0 > "/dev/stderr" }""",
    "sum": """#!/usr/bin/awk -f
        BEGIN { FS = "\\t" }
        NR > 1 && $1 "" != last { print last "\\t" sum; sum = 0 }
        { last = $1 ""; sum += $2 }
        END { if (NR) print last "\\t" sum }""",
}
COUNT = ("--file=words", "--file=sum", "--map=words", "--reduce=sum", "--reduces=3")
HADOOP_COUNT = ("-files", "words,sum", "-mapper", "words", "-reducer", "sum", "-numReduceTasks", "3")


@dataclasses.dataclass(frozen=True)
class Result:
    """The directory with a copy of the output, and the counters by group and name."""

    directory: pathlib.Path
    counters: dict[str, dict[str, int]]

    def paths(self) -> list[pathlib.Path]:
        return sorted(self.directory.glob("part-*"))

    def parts(self) -> dict[str, bytes]:
        return {path.name: path.read_bytes() for path in self.paths()}


def write_scripts(cluster: Cluster) -> None:
    """They are not executable."""
    for name, text in SCRIPTS.items():
        (cluster.directory / name).write_text(text + "\n")


def stored_text(run: Run, cluster: Cluster, size: int) -> pathlib.Path:
    """Stores `TOP/text`, and returns a copy."""
    write_text(path := cluster.directory / "text", size, run.chance)
    store(cluster, f"{TOP}/text", path)
    return path


def job_words(source: str, output: str, *flags: str) -> list[str]:
    return ["mapreduce", f"--input={source}", f"--output={output}", *flags]


def fetch(cluster: Cluster, url: str) -> pathlib.Path:
    directory = pathlib.Path(tempfile.mkdtemp(dir=cluster.directory))
    cluster.run("files", "get", "--recursive", url, str(directory))
    return directory


def synod(cluster: Cluster, source: str, *flags: str) -> Result:
    """Runs a job that must succeed, and deletes its output from the cluster."""
    output = f"{TOP}/out"
    ended = subprocess.run(cluster.command("--output=json", *job_words(source, output, *flags)), cwd=cluster.directory,
                           stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=JOB_SECONDS)
    expect(ended.returncode == 0, f"the job with {flags}: {ended.returncode}, {ended.stderr}")
    printed, directory = json.loads(ended.stdout), fetch(cluster, output)
    cluster.run("files", "rm", "--recursive", output)
    result = Result(directory, printed["counters"])
    sizes = [path.stat().st_size for path in result.paths()]
    expect((printed["parts"], printed["bytes"]) == (len(sizes), sum(sizes)), f"{printed} for parts of {sizes} bytes")
    listed = [f"counter {group},{name},{value}" for group, values in result.counters.items()
              for name, value in values.items()]
    expect(set(listed) == set((directory / "_SUCCESS").read_text().splitlines()[4:]), "_SUCCESS has other counters")
    return result


def hadoop(cluster: Cluster, source: pathlib.Path, settings: dict[str, str], *words: str) -> Result:
    directory = pathlib.Path(tempfile.mkdtemp(dir=cluster.directory))
    for name in SCRIPTS:
        (directory / name).write_text(SCRIPTS[name] + "\n")
        (directory / name).chmod(0o755)
    settings = {"mapreduce.framework.name": "local", "hadoop.tmp.dir": str(directory / "tmp"),
                "mapreduce.jobtracker.staging.root.dir": str(directory / "staging"),
                "mapreduce.client.completion.pollinterval": "100", **settings}
    command = java("Streaming", *(f"-D{name}={value}" for name, value in settings.items()), *words,
                   "-input", source.as_uri(), "-output", (directory / "out").as_uri())
    ended = subprocess.run(command, cwd=directory, env=clean_environment(directory), stdin=subprocess.DEVNULL,
                           capture_output=True, text=True, timeout=JOB_SECONDS)
    expect(ended.returncode == 0, f"Hadoop with {words}: {ended.returncode}, {ended.stderr[-3000:]}")
    return Result(directory / "out", json.loads(ended.stdout.splitlines()[-1]))


def expect_equal(ours: Result, theirs: Result, what: str) -> None:
    """Hadoop has more counters, such as those of its file systems."""
    expect(ours.parts() == theirs.parts(), f"{what}: the parts differ from Hadoop's")
    expected = {group: {name: theirs.counters[group].get(name) for name in values}
                for group, values in ours.counters.items()}
    expect(ours.counters == expected and len(ours.counters[FRAMEWORK]) >= 5
           and ours.counters.get("Text") == theirs.counters.get("Text"),
           f"{what}: the counters are {ours.counters}, and Hadoop's {expected}")


def expect_names(cluster: Cluster, names: Sequence[str]) -> None:
    """The bucket comes to have nothing else at its top, such as a staging directory."""
    def is_clean() -> None:
        found = {name.split("/")[0] for name in cluster.gateway(cluster.running()[0]).names(BUCKET)}
        expect(found == set(names), f"the bucket has {sorted(found)} instead of {sorted(names)}")

    eventually(is_clean)


# An unoptimized engine takes too long for more.
@pytest.mark.scale(0.005)
def test_words(run: Run) -> None:
    """Word count over 1 GiB, plain and compressed, has Hadoop's parts and counters."""
    with run.cluster() as cluster:
        write_scripts(cluster)
        text = stored_text(run, cluster, run.scaled(1024 * MIB))
        began, expected = time.monotonic(), hadoop(cluster, text, {}, *HADOOP_COUNT)
        run.say(f"Hadoop: {time.monotonic() - began:.0f} s")
        for name, program in (("text", None), ("text.gz", "gzip"), ("text.bz2", "bzip2")):
            if program:
                subprocess.run([program, "-1", "--keep", text], check=True)
                store(cluster, f"{TOP}/{name}", text.with_name(name))
            began = time.monotonic()
            expect_equal(synod(cluster, f"{TOP}/{name}", *COUNT), expected, name)
            run.say(f"{name}: {time.monotonic() - began:.0f} s")
        report_peak(run, cluster, "word count")


def test_streaming(run: Run) -> None:
    """Combiner, separator, key fields, partition keys, sort keys and compression do what they do in Hadoop."""
    with run.cluster() as cluster:
        write_scripts(cluster)
        text = stored_text(run, cluster, MIB)
        combined = synod(cluster, f"{TOP}/text", *COUNT, "--combine=sum")
        expect_equal(combined, hadoop(cluster, text, {}, *HADOOP_COUNT, "-combiner", "sum"), "a combiner")
        for name, extension, module in (("gzip", "gz", gzip), ("bzip2", "bz2", bz2), ("xz", "xz", lzma)):
            parts = synod(cluster, f"{TOP}/text", *COUNT, f"--compress={name}").parts()
            expect({part: module.decompress(content) for part, content in parts.items()}
                   == {f"{part}.{extension}": content for part, content in combined.parts().items()}, f"{name} differs")
        compare_keys(run, cluster)


def compare_keys(run: Run, cluster: Cluster) -> None:
    """No two lines have the same key, because Hadoop leaves their order open."""
    choose, table = run.chance.choice, cluster.directory / "table"
    table.write_text("".join(
        f"{choose(['a', 'ab', 'a b', 'é', 'zoo'])};{choose(['x1', 'x2', 'y1', 'ü22'])};"
        f"{run.chance.randint(-200, 200) / 4};{number};value;more\n" for number in range(5000)))
    store(cluster, f"{TOP}/table", table)
    separators = ("stream.map.output.field.separator", "stream.reduce.input.field.separator",
                  "stream.reduce.output.field.separator", "mapreduce.map.output.key.field.separator",
                  "mapreduce.output.textoutputformat.separator")
    for partition_keys, sort_keys in (([], []), (["1,2"], ["1,1r", "3,3nr", "4,4n"]),
                                      (["2.1,2.1", "3"], ["2.2,2", "3,3n", "4"])):
        settings = {**dict.fromkeys(separators, ";"), "stream.num.map.output.key.fields": "4"}
        programs = ["-mapper", "cat", "-reducer", "cat", "-numReduceTasks", "4"]
        if sort_keys:
            library = "org.apache.hadoop.mapred.lib"
            programs += ["-partitioner", f"{library}.KeyFieldBasedPartitioner"]
            settings |= {"mapreduce.job.output.key.comparator.class": f"{library}.KeyFieldBasedComparator",
                         "mapreduce.partition.keypartitioner.options": " ".join(f"-k{it}" for it in partition_keys),
                         "mapreduce.partition.keycomparator.options": " ".join(f"-k{it}" for it in sort_keys)}
        flags = [*(f"--partition-key={it}" for it in partition_keys), *(f"--sort-key={it}" for it in sort_keys)]
        ours = synod(cluster, f"{TOP}/table", "--reduces=4", "--separator=;", "--key-fields=4", *flags)
        expect_equal(ours, hadoop(cluster, table, settings, *programs), f"keys {flags}")


def expect_sorted(result: Result, *flags: str) -> None:
    """The parts, one after the other, are in order, and none has twice its share."""
    script = 'cat part-* | LC_ALL=C sort --check "$@"'
    checked = subprocess.run(["sh", "-c", script, "sh", *flags], cwd=result.directory, capture_output=True, text=True)
    expect(checked.returncode == 0, f"`sort --check {' '.join(flags)}`: {checked.stderr}")
    sizes = [path.stat().st_size for path in result.paths()]
    expect(max(sizes) < 2 * sum(sizes) / len(sizes), f"the parts have {sizes} bytes")


def test_sorted_parts(run: Run) -> None:
    """The parts of a sorted output pass `sort --check`, also after a mapper and with sort keys."""
    with run.cluster() as cluster:
        text = stored_text(run, cluster, run.scaled(256 * MIB, 4 * MIB))
        result = synod(cluster, f"{TOP}/text", "--sorted", "--reduces=6")
        expect_sorted(result)
        whole = b"".join(result.parts().values())
        expect(whole.splitlines() == sorted(text.read_bytes().splitlines()), "lines are lost or changed")
        store(cluster, f"{TOP}/in-order", whole)
        expect_sorted(synod(cluster, f"{TOP}/in-order", "--sorted", "--reduces=5"))
        lengths = "--map=awk '{ print $2, length($0) - 90, $1 }'"
        keys = ("--separator= ", "--sort-key=2,2nr", "--sort-key=1,1")
        result = synod(cluster, f"{TOP}/text", "--sorted", "--reduces=4", lengths, *keys)
        expect_sorted(result, "-t ", "-k2,2nr", "-k1,1")


def test_shipping(run: Run) -> None:
    """Small, large and stored files and archives reach the programs; paths on the nodes mix with stored ones."""
    with run.cluster() as cluster:
        here = cluster.directory
        (here / "words.py").write_text(
            "import os, sys\nimport helper\nsys.path.append('lib')\nimport packed\nfor line in sys.stdin:\n"
            "    print(line.strip(), helper.NAME, packed.NAME, os.path.getsize('large'), os.environ['X'])\n")
        (here / "packed.py").write_text("NAME = 'packed'\n")
        (here / "random").write_bytes(run.chance.randbytes(7 * MIB))
        with tarfile.open(here / "lib.tar.gz", "w:gz") as archive:
            for name in ("packed.py", "random"):
                archive.add(here / name, name)
        (here / "local").write_text("on disk\n")
        store(cluster, f"{TOP}/in/helper.py", b"NAME = 'stored'\n")
        store(cluster, f"{TOP}/in/lines", b"in a bucket\n")
        shipped = ["--file=words.py", f"--file={TOP}/in/helper.py", "--file=random#large", "--archive=lib.tar.gz#lib"]
        parts = synod(cluster, f"{TOP}/in/lines", f"--input={here}/local", *shipped, "--env=X=x",
                      "--map=python3 words.py").parts()
        expected = "".join(f"{line} stored packed {7 * MIB} x\n" for line in ("in a bucket", "on disk"))
        expect(parts == {"part-00000": expected.encode()}, f"the output is {parts}")
        cluster.run(*job_words(f"{TOP}/in/lines", f"{here}/on-disk"))
        expect((here / "on-disk" / "part-00000").read_text() == "in a bucket\n", "the output on disk differs")
        for flags in (["--map=false"], ["--sort-key=0"]):
            ended = cluster.attempt(*job_words(f"{TOP}/in/lines", f"{TOP}/out", *shipped, *flags))
            expect(ended.returncode == REFUSED, f"{flags}: {ended.returncode}, {ended.stderr}")
        expect_names(cluster, ["in"])


def test_bad_jobs(run: Run) -> None:
    """Bad input, outputs and programs end with exit code 5, a message that names them, and no output."""
    with run.cluster() as cluster:
        good, output = f"{TOP}/in/good", f"{TOP}/out"
        store(cluster, good, b"line\n" * 20_000)
        store(cluster, f"{TOP}/in/cut.gz", gzip.compress(run.chance.randbytes(100_000).hex().encode())[:-100])
        for source in (f"{TOP}/in/missing", "s3://no-such-bucket/x", f"{TOP}/in/cut.gz"):
            expect_refusal(cluster, job_words(source, output, "--map=wc"), source)
        expect_refusal(cluster, job_words(good, output, f"--file={TOP}/missing.py"), f"{TOP}/missing.py")
        started = cluster.directory / "started"
        for existing in (f"{TOP}/in", good):
            expect_refusal(cluster, job_words(good, existing, f"--map=touch {started}"), existing, "exists")
        expect_refusal(cluster, job_words(good, output, f"--map=touch {started}", "--reduces=10000"), "one rename")
        expect(not started.exists(), "a job that is refused has started")
        expect_refusal(cluster, job_words(good, output, "--map=no-such-program"), "no-such-program", "on node n")
        for flag, cause in (("--reduce=sh -c 'echo last words >&2; exit 3'", "status 3"),
                            ("--map=sh -c 'echo last words >&2; sleep 1000'", "--task-timeout")):
            ended = cluster.attempt(*job_words(good, output, flag, "--task-timeout=2s"))
            expect(ended.returncode == REFUSED and ended.stderr.endswith("\nlast words\n")
                   and all(part in ended.stderr for part in ("`sh -c", "on node n", cause)), f"{flag}: {ended.stderr}")
        (cluster.directory / "forgotten.sh").write_text("cat\n")
        for flags, has_hint in ((["--map=sh forgotten.sh"], True),
                                (["--map=sh -c 'sh forgotten.sh && false'", "--file=forgotten.sh"], False)):
            ended = cluster.attempt(*job_words(good, output, *flags))
            expect(ended.returncode == REFUSED and ("add --file forgotten.sh" in ended.stderr) == has_hint,
                   ended.stderr)
        expect_names(cluster, ["in"])
        cluster.enable_authentication()
        expect_refusal(cluster, job_words(good, output), "permission denied", "for administrators",
                       user=add_user(cluster, "alice"))


def test_replaced_input(run: Run) -> None:
    """Each map empties the job's input, and the later ones still read all of the version that the job has found."""
    with run.cluster() as cluster:
        source = f"{TOP}/in"
        store(cluster, source, b"line\n" * 20_000)
        replace = " ".join(cluster.command("files", "put", "/dev/null", source, user=None))
        mapper = f"--map=sh -c '{replace} >/dev/null </dev/null && cat'"
        cluster.run(*job_words(source, f"{TOP}/out", mapper, "--reduce=wc -l", "--reduces=1", "--split-size=4KiB"))
        assert cluster.run("files", "get", f"{TOP}/out/part-00000", "-").split() == ["20000"]
        assert cluster.run("files", "get", source, "-") == ""


def test_freed_input(run: Run) -> None:
    """Once the version that a job has found is freed, the job fails, names the file, and leaves no output."""
    with run.cluster(FREE_SOON) as cluster:
        source = f"{TOP}/in"
        store(cluster, source, b"line\n" * 200_000)
        replace = " ".join(cluster.command("files", "put", "/dev/null", source, user=None))
        # The 1,000 maps outlast the version by far.
        mapper = f"--map=sh -c '{replace} </dev/null && sleep 1'"
        expect_refusal(cluster, job_words(source, f"{TOP}/out", mapper, "--split-size=1KiB"), source, "replaced")
        expect_names(cluster, ["in"])


def test_job_kills(run: Run) -> None:
    """A node is killed at a random moment of a job, 20 times: each output is complete with _SUCCESS, or absent."""
    with run.cluster() as cluster:
        write_scripts(cluster)
        stored_text(run, cluster, run.scaled(32 * MIB, MIB))
        flags = (*COUNT, f"--split-size={run.scaled(4 * MIB, MIB // 8)}")
        began, expected = time.monotonic(), synod(cluster, f"{TOP}/text", *flags)
        seconds, codes = time.monotonic() - began, {}
        for name in (f"out{number}" for number in range(run.scaled(20, 2))):
            command = cluster.command(*job_words(f"{TOP}/text", f"{TOP}/{name}", *flags))
            with subprocess.Popen(command, cwd=cluster.directory, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                                  text=True) as client:
                time.sleep(run.chance.uniform(0, seconds))
                cluster.kill(victim := run.chance.choice(cluster.members))
                try:
                    error = client.communicate(timeout=TIMEOUT_SECONDS + 10 * seconds)[1]
                finally:
                    client.kill()
            expect(client.returncode in (0, UNAVAILABLE, UNKNOWN), f"{name}: {client.returncode}, {error}")
            codes[name] = client.returncode
            cluster.start(victim)
        cluster.await_copies()
        present = [name for name in codes if cluster.gateway("n1").names(BUCKET, f"{name}/")]
        for name, code in codes.items():
            expect(code == UNKNOWN or (code == 0) == (name in present), f"{name}: exit code {code}, outputs {present}")
        for name in present:
            found = Result(fetch(cluster, f"{TOP}/{name}"), {})
            summaries = [(it.directory / "_SUCCESS").read_text().splitlines()[1:] for it in (found, expected)]
            expect(found.parts() == expected.parts() and summaries[0] == summaries[1], f"{name} is not complete")
            shutil.rmtree(found.directory)
        expect_names(cluster, ["text", *present])
        run.say(f"{len(present)} of {len(codes)} outputs exist")
        expect(2 * len(present) >= len(codes), "most jobs fail after the loss of one node")
