"""The steps of an administrator: settings, the passing of time, backups, restores and feeds."""

import dataclasses
import json

from tests.files.buckets import BY_DEFAULT, rule, statement
from tests.files.guarantees.model import BUCKETS, FOLDERS, ROLES, Lifecycle, Request, State, bucket_of, key_of
from tests.files.guarantees.paths import directory_of, path
from tests.files.guarantees.world import World, refusal_of
from tests.files.test_backups import lose_all_disks, restore_words
from tests.harness.checks import eventually, wait_for
from tests.harness.s3 import KIB
from tests.streams.installs import library
from tests.transactions.topics import place

# Lifecycle rules reach it after the other buckets.
WITNESS = "witness"
FEED = BUCKETS[0]
BLOCK = "<PublicAccessBlockConfiguration>{}</PublicAccessBlockConfiguration>".format("".join(
    f"<{it}>true</{it}>" for it in ("BlockPublicAcls", "IgnorePublicAcls")))


def prepare(world: World) -> None:
    # An upload stays open over steps that pass days.
    eventually(lambda: world.cluster.run("config", "set", "files-upload-expiry-days", "never"))
    world.bucket(WITNESS).create().set("lifecycle", rule("", "<Expiration><Days>1</Days></Expiration>"))
    eventually(lambda: world.cluster.run("topic", "create", FEED, f"--follow=s3://{FEED}/", "--snapshot",
                                         "--config=cleanup.policy=compact"))


@path(5)
def change_setting(world: World, request: Request) -> None:
    bucket, is_on = world.bucket(world.chance.choice(BUCKETS)), world.chance.random() < 0.4
    request.sets_settings = True
    # Versioning and object lock cannot be undone, so they come rarely.
    match world.chance.choices(("versioning", "lock", "encryption", "block", "quota"), (3, 3, 4, 3, 4))[0]:
        case "versioning":
            bucket.try_set("versioning", f"<Status>{'Suspended' if is_on else 'Enabled'}</Status>")
        case "lock":
            default = "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>3</Days></DefaultRetention></Rule>"
            bucket.try_set("object-lock", "<ObjectLockEnabled>Enabled</ObjectLockEnabled>" + default * is_on)
        case "encryption" if is_on:
            bucket.set("encryption", BY_DEFAULT)
        case "encryption":
            bucket.request("DELETE", encryption="")
        case "block":
            bucket.request("PUT" if is_on else "DELETE", body=BLOCK.encode() * is_on, publicAccessBlock="")
        case _:
            world.quotas.pop(bucket.name, None)
            if is_on:
                used = world.state.distinct_size(bucket.name)
                world.quotas[bucket.name] = used + world.chance.choice((8 * KIB, 300 * KIB))
            world.cluster.run("files", "bucket", bucket.name, f"--quota={world.quotas.get(bucket.name, 0)}")


@path(2)
def change_policy(world: World, request: Request) -> None:
    bucket, statements = world.bucket(world.chance.choice(BUCKETS)), []
    request.sets_settings = True
    for _ in range(world.chance.choice((0, 0, 2, 4))):
        effect = world.chance.choice(("Deny", "Deny", "Allow"))
        action = world.chance.choice(("GetObject", "GetObject", "PutObject", "DeleteObject", "DeleteObjectVersion"))
        # The administrator must be able to observe.
        users = [*ROLES, "nobody-yet", *["*", "*"] * (effect == "Deny" and action != "GetObject")]
        resource = f"{bucket.name}/{world.chance.choice(('', *FOLDERS))}*"
        statements.append(statement(effect, world.chance.choice(users), f"s3:{action}", resource))
    if not statements:
        bucket.request("DELETE", policy="").expect(204, "deleting a policy")
    elif world.chance.random() < 0.2:
        principal = world.chance.choice(("anns", world.keys["ann"].id))
        request.refusal = refusal_of(bucket.try_policy({**statements[0], "Principal": {"AWS": principal}}))
        if not request.refusal:
            request.faults["a_policy_names_only_users"] = principal
    else:
        bucket.try_policy(*statements).expect(204, "a policy")


@path(2)
def pass_days(world: World, request: Request) -> None:
    """Rules are enabled only during this step, so that nothing expires during another one."""
    prefix = f"{world.chance.choice(BUCKETS)}/{world.chance.choice(('', '', 'trash/'))}"
    rules = Lifecycle(prefix, world.chance.choice((3, 6)), world.chance.choice((1, 4)), world.chance.randrange(3))
    kept = f"<NewerNoncurrentVersions>{rules.old_versions_kept}</NewerNoncurrentVersions>"
    text = rule(f"<Prefix>{key_of(prefix)}</Prefix>",
                f"<Expiration><Days>{rules.days}</Days></Expiration><NoncurrentVersionExpiration><NoncurrentDays>"
                f"{rules.old_version_days}</NoncurrentDays>{kept if rules.old_versions_kept else ''}"
                "</NoncurrentVersionExpiration>")
    request.lifecycle = rules
    request.sets_settings = True
    witness, days = world.bucket(WITNESS), world.chance.choice((2, 2, 5))
    witness.put("key", b"")
    world.bucket(prefix).set("lifecycle", text)
    world.cluster.run("cluster", "clock", "step", f"{24 * days}h")
    world.stepped_days += days
    wait_for("the rules have run", lambda: not witness.versions())
    world.bucket(prefix).set("lifecycle", text.replace("Enabled", "Disabled"))


def back_up(world: World) -> tuple[str, State]:
    return world.cluster.read("backup", "create", "backups")["backup"], world.state


@path(2.5, "files-service", "export begin_restore survey_restore")
def restore_part(world: World, request: Request) -> None:
    if not world.backup or world.chance.random() < 0.2:
        world.backup = back_up(world)
    name, saved = world.backup
    source = directory_of(world.chance.choice(saved.files()))
    request.user = "root"
    request.output = world.chance.choice((source, world.any_directory(), world.any_directory()))
    request.recovers = request.may_publish = request.output == source
    target = [] if request.recovers else [f"--as={request.output}"]
    request.refusal = world.command("root", "backup", "restore", "backups", f"--backup={name}", "--files",
                                    f"--only={source}", *target)
    world.known_settings.clear()


def cached(world: World) -> dict[str, str]:
    """The ETags that a reader of the compacted feed knows, if it understands only creations and removals."""
    reader = library("confluent_kafka").Consumer({
        "bootstrap.servers": world.cluster.brokers(), "group.id": "cache", "enable.auto.commit": False, "log_level": 0,
        "enable.partition.eof": True, "fetch.wait.max.ms": 10, "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "PLAIN", "sasl.username": "root", "sasl.password": (world.cluster.user or ("", ""))[1]})
    reader.assign([place(FEED, 0, library("confluent_kafka").OFFSET_BEGINNING)])
    last = {}
    while not (message := reader.poll(60)).error():
        last[message.key().decode()] = message.value()
    reader.close()
    events = {key: json.loads(value)["Records"][0] for key, value in last.items() if value}
    return {key: f'"{event["s3"]["object"]["eTag"]}"' for key, event in events.items()
            if event["eventName"].startswith("ObjectCreated:")}


@path(0.8)
def read_feed(world: World, request: Request) -> None:
    """Resumes the feed if it has stopped, compares it with its bucket, and may stop it."""
    def feed() -> dict[str, object]:
        return dict(world.cluster.read("topic", "describe", FEED)["feed"])

    if feed()["stopped_because"]:
        world.cluster.run("topic", "resume", FEED, "--snapshot")
    page = world.bucket(FEED).request("GET")
    source = dict(zip(page.texts("Contents/Key"), page.texts("Contents/ETag"), strict=True))
    wait_for("the snapshot has ended", lambda: feed().get("revision"))
    if cached(world) != source:
        # Another feed tells the bucket's newest revision. An idle feed stores its position after some seconds.
        world.cluster.run("topic", "create", "probe", f"--follow=s3://{FEED}/")
        newest = world.cluster.read("topic", "describe", "probe")["feed"]["revision"]
        world.cluster.run("topic", "delete", "probe")
        wait_for("the feed has caught up", lambda: cached(world) == source or newest <= (feed()["revision"] or 0))
        if difference := cached(world).items() ^ source.items():
            request.faults["a_compacted_feed_equals_its_source"] = str(difference)
    if world.chance.random() < 0.5:
        world.cluster.run("topic", "stop", FEED)


def restore_all(world: World) -> dict[str, str]:
    """Loses the node. Applications may create and write buckets before the files are back. Returns the faults."""
    cluster, (name, saved) = world.cluster, back_up(world)
    cluster.run("user", "key", "export-secret", "secret")
    lose_all_disks(cluster)
    cluster.run(*restore_words(cluster, name), "--keys-first", "--key-secret-file=secret")
    cluster.start("n1")
    written = world.any_name()
    eventually(world.bucket(written).create).put(key_of(written), b"newer")
    ended = cluster.attempt("backup", "restore", "backups", "--files", f"--backup={name}")
    world.forget()
    world.known_settings.clear()
    quotas = {it["bucket"]: it["quota_bytes"] for it in cluster.read("files", "bucket") if it.get("quota_bytes")}
    restored = dataclasses.replace(world.observe(), quotas=quotas)
    missing = set(saved.versions()) - set(restored.versions())
    # The application's object is the version `null`.
    displaced = {it for it in missing if (it.name, it.id) == (written, "null")}
    is_named = saved.settings[bucket_of(written)].versioning and any(it.content is not None for it in displaced)
    if (ended.returncode != (4 if is_named else 0) or (is_named and written not in ended.stderr) or missing - displaced
            or (restored.settings, restored.quotas) != (saved.settings, saved.quotas)):
        return {"a_whole_restore_brings_back_all": f"{ended}, {missing}, {restored.settings}, {saved.settings}"}
    return {}
