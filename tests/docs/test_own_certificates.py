"""Runs the commands of docs/guides/own-certificates.md, in a network and a process namespace of its own.

The namespace has the guide's addresses, and each machine is a directory. Shell functions replace the commands that need
real machines: `sudo`, `apt`, `scp` and `systemctl`. `tests/packages/` tests the service with a real systemd.
"""

import pathlib
import re

import pytest

from tests.docs.shell import run_script
from tests.harness.checks import expect, need
from tests.harness.paths import ROOT

NODES = (1, 2, 3)
# The first line of the block that the reader runs on each node.
ON_EACH_NODE = "i=1\n"
DONE = "end of the guide"

BEFORE = r"""
exec 2>&1
set -Eeuo pipefail
trap 'echo "failed: $BASH_COMMAND"' ERR
machines=$PWD
export HOME=$machines/workstation PATH=$machines/bin:$PATH
ip link set lo up
for i in 1 2 3; do
    ip address add 10.0.0.$i/32 dev lo
    mkdir -p 10.0.0.$i/etc/default
done

sudo() { "$@"; }
apt() { test -f "$2"; }
scp() { local host=${!#}; cp "${@:1:$#-1}" "$machines/${host%:}"; }
# The namespace has only one user.
install() { command install "${@/#synod/root}"; }
systemctl() {
    source etc/default/synod
    synod start --data-dir data $SYNOD_FLAGS >node.log 2>&1 &
    echo $! >pid
}
await_nodes() {
    for node in "$machines"/10.*; do
        until grep -q '^ready ' "$node/node.log"; do kill -0 "$(cat "$node/pid")"; sleep 0.1; done
    done
}

mkdir -p "$HOME/clone/packaging"
cd "$HOME/clone"
echo 'mkdir -p target/packages && touch target/packages/synod_0_all.deb' >packaging/build
chmod +x packaging/build
"""
# What the guide says about the result.
AFTER = f"""
refused() {{ local code=0; "$@" || code=$?; test $code = 5; }}
test "$(synod get billing/currency)" = EUR
refused synod put elsewhere 1 --cert billing.pem --key billing.key
issue ca stranger stranger extendedKeyUsage=clientAuth
refused synod get billing/currency --cert stranger.pem --key stranger.key
synod backup restore ~/synod-backups --name n1 --data-dir restored --recovery-key-file recovery.key
echo {DONE}
"""


def on_node(block: str, number: int) -> str:
    """The block as it runs in the directory of one node, which stands for its root and its home."""
    commands = block.removeprefix(ON_EACH_NODE).replace(" /etc/", " etc/")
    return f'(\ncd "$machines/10.0.0.{number}"\ni={number}\n{commands})\n'


def script(blocks: list[str]) -> str:
    parts = [BEFORE]
    for block in blocks:
        if block.startswith(ON_EACH_NODE):
            parts += [*(on_node(block, number) for number in NODES), "await_nodes\n"]
        else:
            parts.append(block)
    return "".join([*parts, AFTER])


@pytest.mark.smoke
def test_own_certificates(synod: str, directory: pathlib.Path) -> None:
    need("openssl")
    guide = (ROOT / "docs" / "guides" / "own-certificates.md").read_text()
    blocks = re.findall(r"```sh\n(.*?)```", guide, re.DOTALL)
    (directory / "bin").mkdir()
    (directory / "bin" / "synod").symlink_to(synod)
    printed = run_script(script(blocks), directory)
    expect(printed.endswith(f"{DONE}\n"), f"the guide ends early:\n{printed}")
