"""The guarantees of `docs/guides/protecting-files.md`. Each rule yields what a step has broken. None knows a path."""

import dataclasses
from collections.abc import Callable, Iterator

from tests.files.guarantees.model import BUCKETS, Request, State, Stored, bucket_of
from tests.harness.cluster import DAY_SECONDS

# The test reads the time a moment after the node does.
SLACK_SECONDS = 3600


@dataclasses.dataclass
class Ages:
    """When each version got its name, and when it was replaced, by name and id."""

    arrived: dict[tuple[str, str], float] = dataclasses.field(default_factory=dict)
    replaced: dict[tuple[str, str], float] = dataclasses.field(default_factory=dict)

    def note(self, step: "Step") -> None:
        undeleted = [it for it in step.after.files() if step.request.undeletes and not step.before.current(it.name)]
        for version in step.added() + undeleted:
            self.arrived[version.name, version.id] = step.now
            self.replaced.pop((version.name, version.id), None)
        old = [(it.name, it.id) for history in step.after.histories.values() for it in history[1:]]
        self.replaced = {key: self.replaced.get(key, step.now) for key in old}


@dataclasses.dataclass(frozen=True)
class Step:
    before: State
    request: Request
    after: State
    now: float
    ages: Ages

    def added(self) -> list[Stored]:
        written = [] if self.request.refusal else [self.after.current(name) for name in self.request.results]
        return [it for it in self.after.versions()
                if it.content is not None and (it in written or not self.before.find(it))]

    def removed(self) -> list[Stored]:
        return [it for it in self.before.versions() if not self.after.find(it)]

    def may(self, action: str, name: str) -> bool:
        return self.before.may(self.request.user, action, name)

    def may_unlock(self, version: Stored) -> bool:
        bypasses = self.request.bypasses and self.may("BypassGovernanceRetention", version.name)
        return version.retained_until < self.now + SLACK_SECONDS or (version.mode == "GOVERNANCE" and bypasses)

    def is_older(self, since: float, days: int) -> bool:
        return self.now - since + SLACK_SECONDS >= days * DAY_SECONDS


Rule = Callable[[Step], Iterator[object]]
RULES: list[Rule] = []


def rule(check: Rule) -> Rule:
    RULES.append(check)
    return check


@rule
def a_refusal_leaves_nothing_behind(step: Step) -> Iterator[object]:
    if step.request.refusal and step.after != step.before:
        yield set(step.after.versions()) ^ set(step.before.versions())


@rule
def only_a_guard_refuses(step: Step) -> Iterator[object]:
    request, before = step.request, step.before
    names = [*request.results, *(it.name for it in request.reads), *filter(None, [request.output])]
    settings = [before.settings[bucket_of(name)] for name in names]
    is_guarded = (any(it.policy or it.encrypts or it.has_lock for it in settings) or request.mode or request.may_publish
                  or any(bucket_of(name) in before.quotas for name in names)
                  or not all(step.may("PutObject", name) for name in names))
    if names and request.refusal and request.is_valid and not is_guarded:
        yield request.refusal


@rule
def a_request_has_its_effect_and_no_other(step: Step) -> Iterator[object]:
    request = step.request
    if request.refusal or request.lifecycle:
        return
    for name in {*step.before.histories, *step.after.histories, *request.results}:
        old, new = (getattr(state.current(name), "content", None) for state in (step.before, step.after))
        is_output = old is None and request.output and name.startswith(request.output)
        is_free = is_output or name.endswith("/") or (request.erases and request.erases.name == name)
        if not is_free and new != request.results.get(name, old):
            yield name


@rule
def reading_needs_its_right(step: Step) -> Iterator[object]:
    for version in [] if step.request.refusal else step.request.reads:
        settings = step.before.settings[bucket_of(version.name)]
        is_public = (version.is_public and not settings.blocks_public
                     and not settings.says("Deny", step.request.user, "GetObject", version.name))
        if not is_public and not step.may("GetObject", version.name):
            yield version


@rule
def writing_needs_its_right(step: Step) -> Iterator[object]:
    if not step.request.recovers:
        yield from (it for it in step.added() if not step.may("PutObject", it.name))
    if not step.request.lifecycle and not step.request.erases:
        deleted = [it for it in step.before.files() if not step.after.current(it.name)]
        yield from (it for it in deleted if not step.may("DeleteObject", it.name))


@rule
def a_version_keeps_its_bytes(step: Step) -> Iterator[object]:
    for version in [] if step.request.lifecycle else step.removed():
        settings = step.before.settings[bucket_of(version.name)]
        if version == step.request.erases:
            is_allowed = step.may("DeleteObjectVersion" if settings.versioning else "DeleteObject", version.name)
        elif version.id == "null" and settings.versioning != "Enabled":
            is_allowed = True
        else:
            is_marker = version.content is None
            is_allowed = step.request.undeletes and is_marker and step.may("DeleteObjectVersion", version.name)
        if not is_allowed:
            yield version


@rule
def a_lock_holds(step: Step) -> Iterator[object]:
    for old in step.before.versions():
        if old.mode and not step.may_unlock(old):
            new = step.after.find(old)
            if not new or new.mode != old.mode or new.retained_until < old.retained_until:
                yield old, new


@rule
def only_the_request_or_the_bucket_locks(step: Step) -> Iterator[object]:
    for version in [] if step.request.recovers else step.added():
        if version.mode != (step.request.mode or step.before.settings[bucket_of(version.name)].default_mode):
            yield version


@rule
def nothing_becomes_public_unasked(step: Step) -> Iterator[object]:
    for version in step.added():
        is_blocked = step.before.settings[bucket_of(version.name)].blocks_public and version.id != "null"
        if version.is_public and (is_blocked or not step.request.may_publish):
            yield version


@rule
def a_bucket_encrypts_what_it_gets(step: Step) -> Iterator[object]:
    yield from (it for it in step.added()
                if it.content and not it.is_encrypted and step.before.settings[bucket_of(it.name)].encrypts)


@rule
def a_copy_stays_encrypted(step: Step) -> Iterator[object]:
    for version in step.added():
        source = step.request.sources.get(version.name)
        if source and source.is_encrypted and not version.is_encrypted:
            yield source, version


@rule
def a_quota_holds(step: Step) -> Iterator[object]:
    for bucket, quota in step.before.quotas.items():
        has_grown = step.after.size(bucket) > step.before.size(bucket)
        if has_grown and step.after.distinct_size(bucket) > max(quota, step.before.distinct_size(bucket)):
            yield bucket, step.after.distinct_size(bucket), quota


@rule
def settings_change_only_on_request(step: Step) -> Iterator[object]:
    for bucket in () if step.request.sets_settings else BUCKETS:
        if step.before.settings[bucket] != step.after.settings[bucket]:
            yield step.before.settings[bucket], step.after.settings[bucket]


@rule
def ages_count_from_the_arrival(step: Step) -> Iterator[object]:
    if not (rules := step.request.lifecycle):
        return
    for version in step.before.files():
        is_due = step.is_older(step.ages.arrived[version.name, version.id], rules.days)
        if step.after.current(version.name) != version and not (is_due and version.name.startswith(rules.prefix)):
            yield version, rules


@rule
def expiry_keeps_recent_versions(step: Step) -> Iterator[object]:
    if not (rules := step.request.lifecycle):
        return
    for version in step.removed():
        is_replaceable = version.id == "null" and step.before.settings[bucket_of(version.name)].versioning != "Enabled"
        if version.content is None or is_replaceable:
            continue
        history = step.before.histories[version.name]
        newer = [it for it in history[:history.index(version)]
                 if it.content is not None and it != step.after.current(it.name)]
        is_due = step.is_older(step.ages.replaced.get((version.name, version.id), step.now), rules.old_version_days)
        if not is_due or len(newer) < rules.old_versions_kept or not version.name.startswith(rules.prefix):
            yield version, rules
