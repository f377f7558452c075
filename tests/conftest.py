"""The tiers and fixtures of the system tests. See README.md."""

import contextlib
import fcntl
import os
import pathlib
import random
import shutil
import signal
import tempfile
from collections.abc import Generator, Iterator

import pytest

from tests.harness import cargo
from tests.harness.checks import WORKERS, WORKERS_PER_CORE, Missing, need
from tests.harness.installs import locked
from tests.harness.network import isolate
from tests.harness.options import PROTOCOLS, SCALES, parse_part
from tests.harness.paths import INSTALLS
from tests.harness.processes import adopt_orphans, end_of, kill_descendants, logs_below
from tests.harness.repeats import kept_logs
from tests.harness.run import Run

# Timeouts are meant for the smaller tiers.
HUGE_TIMEOUT_FACTOR = 10
# A test that times out may wait for its threads while it unwinds. The timeout then fires again.
TIMEOUT_AGAIN_SECONDS = 20
DIRECTORY = pytest.StashKey[pathlib.Path]()


def is_worker(config: pytest.Config) -> bool:
    """Whether this process is one of several that `-n` has started."""
    return hasattr(config, "workerinput")


def pytest_configure(config: pytest.Config) -> None:
    # So that the nodes end with the run.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    adopt_orphans()
    if is_worker(config):
        # With autogroups, Linux shares the cores evenly among sessions: many busy threads then starve no other test.
        os.setsid()


def pytest_unconfigure() -> None:
    # An interrupted run kills its busy workers, and adopts their nodes.
    kill_descendants()


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "consensus" not in metafunc.fixturenames:
        return
    options, marker = metafunc.config.option, metafunc.definition.get_closest_marker("consensus")
    protocols = marker.args if marker else PROTOCOLS
    alternates = options.tier == "smoke" or (options.tier == "long" and not marker)
    if options.consensus in protocols:
        protocols = (options.consensus,)
    elif alternates and not options.consensus:
        # By the name, so that a test keeps its protocol in any selection. The next seed gives it the other one.
        turn = random.Random(metafunc.definition.nodeid).randrange(2) + options.seed
        protocols = (protocols[turn % len(protocols)],)
    metafunc.parametrize("consensus", protocols)


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    def is_in_tier(item: pytest.Item) -> bool:
        first = next((it for it in ("smoke", "huge") if item.get_closest_marker(it)), "long")
        return list(SCALES).index(first) <= list(SCALES).index(config.option.tier)

    def timeout(item: pytest.Item) -> float:
        marker = item.get_closest_marker("timeout")
        return float(marker.args[0] if marker else config.getini("timeout"))

    part = parse_part(config.option.part)
    selected = [item for item in items if is_in_tier(item) and part.has(item)]
    config.hook.pytest_deselected(items=[item for item in items if item not in selected])
    items[:] = selected
    # A test that runs alone idles the other workers, so those come last, together.
    alone = [it for it in items if it.get_closest_marker("alone")]
    shared = [it for it in items if not it.get_closest_marker("alone")]
    if is_worker(config):
        # The longest tests start first. The others are mixed, so that those that wait meet those that compute.
        shared.sort(key=lambda it: (-timeout(it), random.Random(it.nodeid).random()))
        # Each worker first gets two tests in a row. The second waits for the first, so it must not be a long one.
        for place in range(1, min(2 * WORKERS, len(shared)), 2):
            shared.insert(place, shared.pop())
    items[:] = shared + alone
    factor = WORKERS_PER_CORE * (HUGE_TIMEOUT_FACTOR if config.option.tier == "huge" else 1)
    for item in items:
        item.add_marker(pytest.mark.timeout(timeout(item) * factor), append=False)


@contextlib.contextmanager
def skipping() -> Iterator[None]:
    try:
        yield
    except Missing as missing:
        if os.environ.get("CI"):
            pytest.fail(f"{missing}; with CI set, no test is skipped", pytrace=False)
        pytest.skip(str(missing))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup() -> Generator[None, None, None]:
    with skipping():
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_pyfunc_call() -> Generator[None, object, object]:
    signal.setitimer(signal.ITIMER_REAL, signal.getitimer(signal.ITIMER_REAL)[0], TIMEOUT_AGAIN_SECONDS)
    with skipping():
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Adds the end of each log to the report of a failure, and keeps the whole logs."""
    report = yield
    if report.failed and report.when == "call":
        directory = item.stash[DIRECTORY]
        kept = kept_logs(item)
        shutil.rmtree(kept, ignore_errors=True)
        for log in logs_below(directory):
            copy = kept / log.relative_to(directory)
            copy.parent.mkdir(parents=True, exist_ok=True)
            report.sections.append((str(shutil.copy(log, copy)), end_of(log)))
    return report


@pytest.fixture
def cores(request: pytest.FixtureRequest) -> Iterator[None]:
    """Keeps other tests from running beside one that is marked `alone`."""
    kind = fcntl.LOCK_EX if request.node.get_closest_marker("alone") else fcntl.LOCK_SH
    with contextlib.ExitStack() as stack:
        # While a test waits for the cores, it holds the queue, so that later ones cannot starve it.
        with locked(INSTALLS / "queue"):
            stack.enter_context(locked(INSTALLS / "cores", kind))
        yield


@pytest.fixture(autouse=True)
def directory(request: pytest.FixtureRequest, cores: None) -> Iterator[pathlib.Path]:
    """An empty directory. Also gives every test a network namespace, and kills the processes that it leaves."""
    isolate()
    with tempfile.TemporaryDirectory(prefix="synod-", ignore_cleanup_errors=True) as name:
        request.node.stash[DIRECTORY] = pathlib.Path(name)
        yield pathlib.Path(name)
        kill_descendants()


@pytest.fixture
def scale(request: pytest.FixtureRequest) -> float:
    """The factor for sizes and rounds."""
    options, marker = request.config.option, request.node.get_closest_marker("scale")
    return float(options.scale or (marker.args[0] if marker and options.tier != "huge" else SCALES[options.tier]))


@pytest.fixture
def synod(request: pytest.FixtureRequest, scale: float) -> str:
    """The path of the binary under test."""
    measures, has_engine = (request.node.get_closest_marker(it) is not None for it in ("release", "engine"))
    is_release = (measures and scale >= 1) or (request.config.option.release and not has_engine)
    # An exception that pytest does not know would leave this fixture broken for all later tests.
    with skipping():
        binary = request.config.option.synod or cargo.synod(is_release, has_engine)
        if has_engine and not cargo.includes_engine(binary):
            raise Missing(f"{binary} lacks the feature `compute`")
    return binary


@pytest.fixture
def run(request: pytest.FixtureRequest, synod: str, consensus: str, directory: pathlib.Path, scale: float) -> Run:
    """Starts clusters."""
    options = request.config.option
    return Run(synod, consensus, directory, scale, random.Random(f"{options.seed} {consensus}"), options.client)


@pytest.fixture
def budget(request: pytest.FixtureRequest, scale: float) -> cargo.Budget:
    """Runs tests that are written in Rust."""
    # One of them may have failed before another one runs into the timeout.
    request.node.add_marker(pytest.mark.never_repeated)
    with skipping():
        need("cargo")
    return cargo.Budget(scale)
