"""`synod init` and `synod join` with bad input, the built-in CAs, the configuration file, and the client profile."""

import gzip
import json
import pathlib
import shutil
import struct

import pytest

from tests.harness.checks import Failed, eventually, expect, need, need_root
from tests.harness.cluster import DAY_SECONDS, NEW_KEY, REFUSED
from tests.harness.machines import CLIENT_PORT, Machine, machines, served_certificate
from tests.harness.network import NETWORK
from tests.harness.paths import ROOT, TESTS
from tests.harness.processes import output_of
from tests.harness.run import Run

USAGE, UNAVAILABLE, INCOMPLETE, CANNOT_START = 2, 3, 4, 6


def form(first: Machine, *others: Machine, flags: str = "") -> None:
    token = first.read(f"init {flags}")["token"]
    for other in others:
        other.run(f"synod join {token}")
    first.await_healthy(1 + len(others))


def enrollments(machine: Machine) -> list[str]:
    """The lines of the audit log about machines that have sent a token's secret."""
    return [line for file in machine.data.glob("audit*") for line in file.read_text().splitlines() if "Enroll" in line]


def mirror(machine: Machine) -> dict[str, dict[str, str]]:
    return dict(json.loads((machine.data / "pki" / "cluster.json").read_text()))


def test_tokens(synod: str, directory: pathlib.Path) -> None:
    """A token that is wrong, expired, used up or for another cluster is refused with its reason, and leaves no file."""
    first, second, third, other = machines(synod, directory, 4)
    token = first.read("init --nodes 2")["token"]
    secret = token.split("@")[0].split("-")[2]
    foreign = other.read(f"init --ca-names {other.address}")["token"]
    second.ends(USAGE, f"synod join {token[:-20]}", "not a whole token")
    second.ends(REFUSED, f"synod join {token.replace(secret, secret[::-1])}", "is wrong")
    second.ends(UNAVAILABLE, f"synod join {token.replace(first.address, third.address)}", third.address)
    second.ends(REFUSED, f"synod join {token.replace(first.address, other.address)}", "does not match the token")
    second.ends(REFUSED, f"synod join {foreign}", f"may not sign for {second.address}", "ca rotate --names")
    eventually(lambda: expect(any("may not sign" in it for it in enrollments(other)), "the refusal is not logged"))
    assert len(enrollments(other)) == 1, "the other cluster has received the secret"
    second.ends(REFUSED, f"synod join --name n1 {token}", "member n1", "--name")
    # Until the token has expired, the name is refused.
    brief = first.read("member invite --expires 1s")["token"]
    eventually(lambda: second.ends(REFUSED, f"synod join --name n1 {brief}", "has expired"))
    assert not second.files()
    second.run(rf"printf ' {token[:70]}\r\n{token[70:]}\r\n' | synod join")
    third.ends(REFUSED, f"echo {token} | synod join -", "is used up")
    first.await_healthy(2)
    assert any("name=n2" in it and "done" in it for it in enrollments(first))
    assert not any(secret.encode() in it for machine in (first, second) for it in machine.files().values())


def test_join_brings_the_master_key(synod: str, directory: pathlib.Path) -> None:
    """Only its own file has it: no data directory, no log, and no output."""
    first, second, third = machines(synod, directory, 3)
    key, key_file = "c0ffee11" * 8, directory / "files.key"
    key_file.write_text(key)
    token = first.read(f"init --set files-key-file={key_file}")["token"]
    assert key not in second.run(f"synod join {token} 2>&1")
    third.ends(INCOMPLETE, f"synod join {token} --set files-key-file={third.data}/key", "lies in the data directory")
    third.run(f"synod join {token} --set files-key-file={third.directory}/keys/own")
    first.await_healthy(3)
    for machine, names in ((first, []), (second, ["files.key"]), (third, ["keys/own"])):
        holders = [path for path, content in machine.files().items()
                   if key.encode() in content or bytes.fromhex(key) in content]
        assert holders == [machine.directory / name for name in names]
        assert all(path.stat().st_mode & 0o077 == 0 for path in holders)
        assert all(str(path) in (machine.directory / "synod.toml").read_text() for path in holders)


def test_refusals_change_nothing(synod: str, directory: pathlib.Path) -> None:
    """Data, a configuration, a taken port and wrong flags are refused before a file is written."""
    first, second = machines(synod, directory, 2)
    token = first.read("init")["token"]
    first.ends(REFUSED, "synod init --config-dir again", "port 2379 is taken")
    assert not (first.directory / "again").exists()
    second.ends(USAGE, "synod init --set zome=a", "did you mean `zone`")
    second.ends(USAGE, "synod init --set cert-file=a", "--builtin-ca")
    second.ends(USAGE, "synod init --address n2.example.org", "--ca-names")
    second.ends(USAGE, "ip address add 172.17.0.1/16 dev lo; synod init", f"--address {second.address} or 172.17.0.1")
    assert not second.files()
    second.run(f"ip route add default via {NETWORK}.100")
    assert second.address in second.read("init --no-start")["console"]
    first.kill()
    before = first.files()
    for command in ("init", f"join {token}"):
        first.ends(REFUSED, f"synod {command}", "has data")
        first.ends(REFUSED, f"synod {command} --data-dir empty", "synod.toml exists")
    assert first.files() == before
    first.run("find data -mindepth 1 -maxdepth 1 ! -name pki -exec rm -r {} +")
    first.ends(CANNOT_START, "synod start --config synod.toml", "has no users")


def test_interrupted(synod: str, directory: pathlib.Path) -> None:
    """Both commands can be repeated, before and after their node has started. A token counts the machine once."""
    first, second = machines(synod, directory, 2)
    first.ends(INCOMPLETE, "touch public; synod init", "cannot create")
    first.ends(INCOMPLETE, "rm public; synod init --set files-key-file=files.key", "has stopped", "files.key")
    first.run("openssl rand -hex 32 > files.key")
    token = first.read("init --nodes 2")["token"]
    second.ends(INCOMPLETE, f"touch public; synod join {token}", "cannot create")
    # The node waits for the peer port, so the command cannot end by itself.
    rule = "ipproto tcp dport 2380 prohibit"
    with second.spawn(f"rm public; ip rule add {rule}; exec synod join {token}") as waiting:
        second.await_file("data/IDENTITY")
        waiting.kill()
    second.run(f"ip rule delete {rule}; synod join {token}")
    first.await_healthy(2)
    assert len(first.read("member list")["members"]) == 2
    second.ends(REFUSED, f"synod join {token}", "has data")


def test_rotation(synod: str, directory: pathlib.Path, consensus: str) -> None:
    """A rotation waits for a member that is down. Afterwards no port trusts or presents anything of the old CAs."""
    first, second, third = machines(synod, directory, 3)
    form(first, second, third, flags=f"--set-all consensus={consensus} --set-all cert-hosts=db.internal")
    old, token = mirror(first), first.read("member invite")["token"]
    served_certificate(first.address, CLIENT_PORT, old["clients"]["certificate"], "db.internal")
    third.kill()
    eventually(lambda: first.ends(REFUSED, "synod ca rotate --finish", "no rotation"))
    first.ends(REFUSED, "synod ca rotate --names 192.168.0.0/16", "add it to --names")
    first.ends(INCOMPLETE, f"synod ca rotate --names {NETWORK}.0/24,db.internal", "n3 to take")
    first.ends(REFUSED, "synod ca rotate", "has begun already")
    assert mirror(first)["peers"] == old["peers"]
    third.ends(REFUSED, f"synod join --config-dir other {token}", "revoked")
    third.start()
    eventually(lambda: expect(not first.read("ca status")["waiting_for"], "a member has not followed"))
    both = first.run("synod ca export")
    for machine in (first, second, third):
        assert old["peers"]["certificate"] not in (machine.data / "pki" / "peers-ca.pem").read_text()
        served_certificate(machine.address, CLIENT_PORT, old["clients"]["certificate"])
    first.read("ca rotate --finish")
    for machine in (first, second, third):
        assert machine.ca_file.read_text() == both.replace(old["clients"]["certificate"], "")
        for port in (CLIENT_PORT, 2181, 9000, 9092, 9870):
            served_certificate(machine.address, port, both)
            with pytest.raises(Failed, match="verify failed"):
                served_certificate(machine.address, port, old["clients"]["certificate"])
    first.await_healthy(3)
    third.kill()
    eventually(lambda: first.run("synod put key value; synod ca status"))
    first.ends(0, "synod --timeout=60 member replace n3", "synod ca rotate", "synod join --name n3")
    third.run(f"rm -r data public *.toml; synod join {first.read('member invite')['token']}")
    first.await_healthy(3)
    first.ends(0, "synod --timeout=60 member remove n2", "synod ca rotate")


def test_year_without_power(synod: str, directory: pathlib.Path) -> None:
    """A cluster starts although all its certificates have expired."""
    need("cc")
    first, second = machines(synod, directory, 2)
    form(first, second)
    first.run("synod put key value")
    second.await_file("data/pki/cluster.json")
    output_of(["cc", "-shared", "-fPIC", "-o", directory / "shift.so", TESTS / "harness" / "shifted_clock.c", "-ldl"])
    (directory / "shift").write_bytes(struct.pack("q", 365 * DAY_SECONDS))
    later = f"LD_PRELOAD={directory}/shift.so CLOCK_SHIFT_FILE={directory}/shift"
    first.ends(UNAVAILABLE, f"{later} synod get key", "certificate has ended")
    for machine in (first, second):
        machine.kill()
        machine.start(later)
    assert eventually(lambda: first.run(f"{later} synod get key")) == "value\n"


def test_keys_stay_inside(synod: str, directory: pathlib.Path) -> None:
    """No plain backup, bundle, log or response has a CA's key. The CA cannot vouch for the name of a public site."""
    need("etcdctl", "curl")
    first, = machines(synod, directory, 1)
    form(first)
    first.run("mkdir out; synod put key planted; synod ca export > out/ca; "
              "synod backup create out/running --no-encryption; synod backup create out/encrypted; "
              "synod ca status -o json > out/status; synod get --all > out/keys; "
              "curl -sf 127.0.0.1:2381/metrics > out/metrics; synod doctor --bundle out/bundle || test $? = 1; "
              f"etcdctl --endpoints https://{first.address}:{CLIENT_PORT} --cacert out/ca "
              "--user root:$(cat root-password) snapshot save out/snapshot")
    assert "full access" not in (first.directory / "synod.log").read_text()
    first.ends(REFUSED, "synod auth disable", "--force")
    first.ends(REFUSED, "synod auth disable --force", "--insecure")
    first.kill()
    first.run("synod start --config $PWD/synod.toml --insecure >>synod.log 2>&1 &")
    first.await_healthy(1)
    first.ends(REFUSED, "synod auth disable --force; synod member invite", "synod auth enable")
    eventually(lambda: expect("full access" in first.run("synod cluster health || true"), "health does not warn"))
    first.kill()
    first.run("synod backup create out/stopped --data-dir data --no-encryption; cp data/audit* out; "
              "for it in running stopped; do synod backup restore out/$it --data-dir out/restored-$it; done")
    keys = [mirror(first)[port]["key"].splitlines()[2].encode() for port in ("clients", "peers")]
    files = {path: gzip.decompress(it) if it.startswith(b"\x1f\x8b\x08") else it for path, it in first.files().items()}
    with_keys = {path.relative_to(first.directory).parts[0] for path, it in files.items() for key in keys if key in it}
    assert with_keys == {"data"}
    assert any(b"planted" in it for path, it in files.items() if "restored-stopped" in path.parts)
    assert not (first.data / "pki" / "root-password").exists()
    (first.directory / "ca.key").write_text(mirror(first)["clients"]["key"])
    for host, code in (("DNS:db.internal", 0), ("DNS:example.org", 2), ("DNS:internal.example.org", 2)):
        first.ends(code, f"openssl req {NEW_KEY} -subj /CN=site -keyout site.key | openssl x509 -req -CA out/ca "
                         f"-CAkey ca.key -extfile <(echo subjectAltName={host}) | openssl verify -CAfile out/ca",
                   "permitted subtree violation" if code else "")


def test_key_space(synod: str, directory: pathlib.Path) -> None:
    """A team's key space needs a login from the beginning. Its root cannot add members or rotate the CAs."""
    first, = machines(synod, directory, 1)
    form(first)
    url, login = first.run("synod keyspace create team --port 4001").split()
    at_team = f"synod --endpoints {url} --cacert public/ca.pem"
    first.ends(REFUSED, f"{at_team} put key value", "needs a user")
    first.run(f"{at_team} --user {login} put key value")
    for command in ("member invite", "ca rotate"):
        first.ends(REFUSED, f"{at_team} --user {login} {command}", "no built-in CA")


def test_configuration_file(synod: str, directory: pathlib.Path) -> None:
    """Any editor may save the file, flags override it, and an error names its line."""
    first, = machines(synod, directory, 1)
    file = first.directory / "synod.toml"
    text = ('# Zürich\nname = "one"\ndata-dir = "here"\ncapacity = 2\ninsecure = false\n'
            'listen-client-urls = [\n\t"http://127.0.0.1:1",\n\t"http://127.0.0.1:2",\n]\n'
            'listen-peer-urls = "http://127.0.0.1:3"')
    start = f"cd ..; synod start --config {file} --exit-with-stdin --listen-peer-urls http://127.0.0.1:4"
    for encoding, line_end in (("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("latin-1", "\r")):
        file.write_bytes(text.replace("\n", line_end).encode(encoding))
        printed = first.ends(0, start, f"data={first.directory}/here")
        assert printed.startswith("listening client=http://127.0.0.1:1,http://127.0.0.1:2 peer=http://127.0.0.1:4\n")
    for line, advice in (('listen_s3_url = ""', "did you mean `listen-s3-urls`"), ('memory-bytes = "1"', "at least"),
                         ("zone = rack", 'key = "value"'), ('name = "two"', "duplicate"), ("[tls]", "section"),
                         ('auto-tls = "no"', "true or false"), ('journal = "s3://a"', "URL"),
                         ('zone =\xa0"a"', "U+00A0")):
        file.write_text(f"{text}\n{line}\n")
        first.ends(USAGE, start, "synod.toml, line 11: ", advice)
    first.ends(USAGE, f": > {file}; {start}", "is empty")
    first.ends(USAGE, "synod start --config missing.toml", "cannot read missing.toml")
    first.run("synod start --config-if-exists missing.toml --exit-with-stdin")


def test_findings(synod: str, directory: pathlib.Path) -> None:
    """Health names a host that the CA may not sign for, and a file that the node cannot write until it can."""
    first, = machines(synod, directory, 1)
    first.read("init --set cert-hosts=example.org")

    def finds(text: str, is_found: bool = True) -> None:
        eventually(lambda: expect((text in first.ends(1, "synod cluster health")) == is_found, f"{text}: {is_found}"))

    finds("lacks example.org")
    eventually(lambda: first.run("rm data/pki/peers.pem; mkdir data/pki/peers.pem"))
    finds("peers.pem")
    first.run("rmdir data/pki/peers.pem")
    finds("peers.pem", is_found=False)
    assert (first.data / "pki" / "peers.pem").is_file()


def test_profile(synod: str, directory: pathlib.Path) -> None:
    """Flags override the profile. Commands with endpoints or a data directory do not use it."""
    first, = machines(synod, directory, 1)
    form(first)
    first.ends(REFUSED, "synod get key --user root:wrong", "password")
    first.ends(REFUSED, f"synod get key --endpoints {first.address}:2379 --cacert public/ca.pem", "needs a user")
    first.ends(USAGE, "rm root-password; setsid -w synod get key", "cannot ask for a password")
    first.run("echo new > new; setsid -w synod auth reset-root-password --data-dir data --new-password-file new")
    first.run("synod put key value --password-file new")
    first.ends(USAGE, "echo 'ca-cert = 1' >> client.toml; synod get key", "line 6", "did you mean `cacert`")


@pytest.mark.alone
def test_service(synod: str, directory: pathlib.Path) -> None:
    """With the package's unit and the default paths, under a systemd of its own."""
    need_root()
    need("systemctl")
    service = TESTS / "packages" / "service"
    shutil.copy(synod, directory / "synod")
    for file in (service / "init", *(ROOT / "packaging").glob("synod.*")):
        shutil.copy(file, directory)
    output_of([service / "boot", directory, "init", "240"])


def test_a_backup_without_encryption_is_restored_with_new_cas(run: Run) -> None:
    with run.secure_nodes(size=1, has_builtin_ca=True) as cluster:
        cluster.set_up()
        cluster.run("put", "key", "value")
        cluster.run("backup", "create", "backups", "--no-encryption")
        cluster.kill("n1")
        cluster.wipe("n1", "n1-config")
        ports = [f"--set={it}" for it in cluster.node_flags("n1") if "--listen-" in it]
        restored = cluster.read("backup", "restore", "backups", "--new-cas", "--no-start", "--name=n1", "--data-dir=n1",
                                "--config-dir=n1-config", f"--address={cluster.host('n1')}", *ports)
        shutil.copy(restored["ca_file"], cluster.directory)
        cluster.start("n1")
        assert cluster.run("get", "key") == "value\n"
        assert eventually(lambda: cluster.read("member", "invite"))["token"]
        assert "retention" not in (cluster.directory / "n1-config/synod.toml").read_text(), "no setting could change it"
