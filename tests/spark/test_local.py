"""Spark on one machine. Raft gets Spark 4.3 and Multi-Paxos 3.5, unless `SYNOD_SPARK` names one version for both."""

import re
from collections.abc import Iterable

import pytest

from tests.files.clients import files_below
from tests.harness.checks import expect
from tests.harness.cluster import BUCKET, WEBHDFS_PORT, Cluster
from tests.harness.run import Run
from tests.spark.inputs import Inputs, upload
from tests.spark.jobs import (
    SCRIPTS,
    Program,
    Spark,
    connected_nodes,
    installed,
    interrupt,
    job,
    most_common,
    s3a_libraries,
    script,
    spark_for,
    submit,
)

FIVE_SCRIPTS = ("word_count", "partitions", "overwrite", "join", "stream")
# With the same number of threads everywhere, outputs have the same parts.
TWO_THREADS = "local[2,4]"
UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
# Of `programs/pom.xml`.
S3A_VERSION = "4.3"


def layout(names: Iterable[str]) -> list[str]:
    """Without what differs between runs, the checksum files of local disks, and the objects of ordinary directories."""
    return sorted(UUID.sub("ID", name) for name in names
                  if not name.endswith(".crc") and (not name.endswith("/") or re.search("/[._]", name)))


def run_on_local_files(run: Run, spark: Spark, inputs: Inputs) -> dict[str, str]:
    """Returns the result of each script."""
    scripts = [SCRIPTS / f"{name}.py" for name in FIVE_SCRIPTS]
    command = [spark.programs / "spark-submit", "--master", TWO_THREADS,
               *script("several", inputs.directory, run.directory / "out", *scripts)]
    with job(command, spark.environment(run.directory), run.directory / "local.log") as program:
        program.finish()
        return dict(zip(FIVE_SCRIPTS, program.said("result"), strict=True))


def kill_its_node(run: Run, program: Program, cluster: Cluster, output: str) -> str:
    """Kills the node that a job uses, while the job writes."""
    def kill() -> bool:
        if name := most_common(connected_nodes(cluster, WEBHDFS_PORT)):
            cluster.kill(name)
        return name is not None

    interrupt(program, cluster, output, run.chance.randint(1, 3), kill)
    [killed] = set(cluster.members) - set(cluster.running())
    return killed


@pytest.mark.timeout(1200)
def test_jobs(run: Run) -> None:
    """Five scripts give the same results as on local files, though each loses its node while it writes."""
    spark, inputs, local = spark_for(run), Inputs(run), run.directory / "out"
    (local / "overwrite").mkdir(parents=True)
    (local / "overwrite" / "old.json").write_text('{"id": -1}\n')
    with run.cluster(ports=("s3", "webhdfs")) as cluster:
        inputs.upload(cluster)
        upload(cluster, local, "out")
        for name, expected in run_on_local_files(run, spark, inputs).items():
            output = f"out/{name}"
            command = submit(cluster, "--master", TWO_THREADS, *script(name, f"/{BUCKET}/in", f"/{BUCKET}/{output}"))
            with job(command, spark.environment(run.directory), run.directory / f"{name}.log") as program:
                killed = kill_its_node(run, program, cluster, output)
                program.finish()
            expect(program.said("result") == [expected], f"{name} has {program.said('result')} instead of {expected}")
            cluster.start(killed)
            found = layout(cluster.gateway(killed).names(BUCKET, f"{output}/"))
            wanted = layout(f"{output}/{it}" for it in files_below(local / name))
            # A stream leaves the files of failed attempts behind. Its readers skip them.
            expect(name == "stream" or found == wanted, f"{name} leaves {found} instead of {wanted}")
            run.say("; ".join([f"{name}: {killed} was killed, {expected.split(',')[0]}", *program.said("note")]))
        cluster.expect_clean()


def test_names(run: Run) -> None:
    """`/files/x`, `webhdfs://synod/files/x` and `hdfs://namenode/files/x` are one file. Scripts that fail say why."""
    spark, inputs = spark_for(run), Inputs(run)
    environment = spark.environment(run.directory)
    with run.cluster(ports=("s3", "webhdfs")) as cluster:
        inputs.upload(cluster)
        command = submit(cluster, "--hdfs-host=namenode", *script("names", f"/{BUCKET}/in", f"/{BUCKET}/out"))
        with job(command, environment, run.directory / "names.log") as program:
            program.finish(code=1)
        expect(program.said("result") == [inputs.result_of_visits()] * 3, f"wrong results, {program.describe()}")
        expect(re.search(r"PATH_NOT_FOUND.*/in/missing", program.output()) is not None,
               f"the missing file is not named, {program.describe()}")
        cluster.gateway("n2").request("GET", f"{BUCKET}/out/_SUCCESS").expect(200, "a get of the output through S3")

        arguments = ["--user", "ann", "--help"]
        with job(submit(cluster, *script("exit_code", *arguments)), environment, run.directory / "code.log") as program:
            program.finish(code=7)
        expect(program.said("arguments") == [" ".join(arguments)], f"wrong arguments, {program.describe()}")


def test_s3a(run: Run) -> None:
    """A user's job reads and writes `s3a://` with her access key, and commits by completing multipart uploads."""
    spark, libraries, inputs = installed(S3A_VERSION), s3a_libraries(), Inputs(run)
    with run.cluster(ports=("s3", "webhdfs")) as cluster:
        cluster.enable_authentication()
        cluster.run("user", "add", "ann", "--new-password-file=root-password")
        cluster.run("role", "add", "ann")
        cluster.run("role", "grant-permission", "ann", "readwrite", f"--files={BUCKET}/ann/")
        cluster.run("user", "grant-role", "ann", "ann")
        key, home = cluster.create_key("ann"), f"s3a://{BUCKET}/ann"
        inputs.upload(cluster, "ann/in")
        command = submit(cluster, "--user=ann", f"--password-file={cluster.directory}/root-password",
                         "--driver-class-path", libraries,
                         *script("partitions", f"{home}/in", f"{home}/out"))
        environment = {**spark.environment(run.directory), "AWS_ACCESS_KEY_ID": key.id,
                       "AWS_SECRET_ACCESS_KEY": key.secret}
        with job(command, environment, run.directory / "s3a.log") as program:
            program.finish()
        expect(program.said("result") == [inputs.result_of_visits()], f"a wrong result, {program.describe()}")
        gateway = cluster.gateway("n2")
        summary = gateway.request("GET", f"{BUCKET}/ann/out/_SUCCESS").expect(200, "a get of _SUCCESS").body
        expect(b'"magic"' in summary, f"the job has committed by copying: {summary[:500]!r}")
        uploads = gateway.request("GET", BUCKET, query={"uploads": ""}).expect(200, "a listing of uploads")
        expect(not uploads.texts("Upload/Key"), f"uploads are left open: {uploads}")
