//! Lifecycle rules, and the sweep that finds what they expire.

use crate::limits::{DAY_MS, EXPIRED_PER_STEP_MAX, PAGE_BYTES_MAX, PAGE_RESULTS_MAX};
use crate::state::{decoded, name_of};
use crate::{Document, Entry, Error, Name, Now, Object, Refusal, State, Tags, Upload, keys};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_mvcc::{Compare, CompareOperator, CompareTarget, KeyRange, KeyValue};

/// The lifecycle rules of a bucket. Their protocol has checked them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Lifecycle(pub Vec<Rule>);

/// One rule. An age counts from the next midnight in UTC, as in S3.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    /// Its name.
    pub id: String,
    /// Whether it has an effect.
    pub is_enabled: bool,
    /// What keys must begin with.
    pub prefix: Option<String>,
    /// Whether the client has named the prefix in S3's old form, without a filter.
    pub has_bare_prefix: bool,
    /// Whether the client has put fewer than two conditions into S3's `And`. Needs cluster version 6.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_needless_and: bool,
    /// The tags that a version must have.
    pub tags: Tags,
    /// A size that a version must exceed.
    pub size_above: Option<u64>,
    /// A size that a version must stay below.
    pub size_below: Option<u64>,
    /// The age at which an object is deleted, and a delete marker without older versions too.
    pub days: Option<u32>,
    /// The time from which on every object is deleted, in milliseconds since 1970.
    pub date_ms: Option<u64>,
    /// Whether a delete marker without older versions is deleted at once.
    pub deletes_markers: Option<bool>,
    /// For how many days a version is kept after it was replaced.
    pub old_version_days: Option<u32>,
    /// How many of a name's newest old versions are kept in any case.
    pub old_versions_kept: Option<u32>,
    /// The age at which an upload is aborted.
    pub upload_days: Option<u32>,
}

/// When a rule expires an object or an upload.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Expiry {
    /// A midnight in UTC, in milliseconds since 1970. The next sweep after it acts.
    pub time_ms: u64,
    /// The name of the rule.
    pub rule_id: String,
}

impl Lifecycle {
    /// The first expiry of a current version; `None` for old versions and delete markers.
    #[must_use]
    pub fn expiry_of_object(&self, key: &str, object: &Object) -> Option<Expiry> {
        if object.version.is_marker || object.version.replaced_ms.is_some() {
            return None;
        }
        self.first_expiry(key, |rule| rule.current_due_ms(object).filter(|_| rule.selects(object)))
    }

    /// When an upload is aborted.
    #[must_use]
    pub fn expiry_of_upload(&self, key: &str, upload: &Upload) -> Option<Expiry> {
        self.first_expiry(key, |rule| due_ms(upload.created_ms, rule.upload_days))
    }

    fn first_expiry(&self, key: &str, time_of: impl Fn(&Rule) -> Option<u64>) -> Option<Expiry> {
        let rules = self.0.iter().filter(|rule| rule.is_enabled && key.starts_with(rule.prefix()));
        let times = rules.filter_map(|rule| Some((time_of(rule)?, rule)));
        let (time_ms, rule) = times.min_by_key(|(time_ms, _)| *time_ms)?;
        Some(Expiry { time_ms, rule_id: rule.id.clone() })
    }

    pub(crate) fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("rules have only texts and numbers").into()
    }

    /// # Errors
    /// The bytes are no [`Document::Lifecycle`].
    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        serde_json::from_slice(bytes)
            .map_err(|why| Error::Unreadable(format!("lifecycle rules: {why}")))
    }
}

impl Rule {
    fn prefix(&self) -> &str {
        self.prefix.as_deref().unwrap_or_default()
    }

    fn selects(&self, object: &Object) -> bool {
        self.tags.iter().all(|tag| object.properties.tags.contains(tag))
            && self.size_above.is_none_or(|it| object.size > it)
            && self.size_below.is_none_or(|it| object.size < it)
    }

    /// When it expires a current version that it selects.
    fn current_due_ms(&self, object: &Object) -> Option<u64> {
        due_ms(object.arrival_ms(), self.days).into_iter().chain(self.date_ms).min()
    }

    /// `newer` is the number of old versions of the name that are newer than this one.
    fn expires(&self, object: &Object, newer: u32, time_ms: u64) -> bool {
        let is_due = match object.version.replaced_ms {
            Some(since_ms) => {
                newer >= self.old_versions_kept.unwrap_or(0)
                    && is_older(
                        since_ms.max(object.arrived_ms.unwrap_or(0)),
                        self.old_version_days,
                        time_ms,
                    )
            }
            None => {
                self.current_due_ms(object).is_some_and(|due_ms| due_ms <= time_ms)
                    || (object.version.is_marker && self.deletes_markers == Some(true))
            }
        };
        self.selects(object) && is_due
    }
}

fn is_older(since_ms: u64, days: Option<u32>, time_ms: u64) -> bool {
    due_ms(since_ms, days).is_some_and(|due_ms| due_ms <= time_ms)
}

/// When something reaches an age.
fn due_ms(since_ms: u64, days: Option<u32>) -> Option<u64> {
    Some((since_ms.div_ceil(DAY_MS) + u64::from(days?)).saturating_mul(DAY_MS))
}

/// A walk through the versions and then the uploads of one bucket. Its steps may use different states.
#[derive(Clone, Debug)]
pub struct Sweep {
    /// The bucket.
    pub bucket: String,
    /// The first name with a version that a rule expires, and that a lock has kept.
    pub locked: Option<Name>,
    /// The kinds of keys that are left, the current ones first.
    kinds: &'static [&'static [&'static [u8]]],
    /// The next key, without its kind.
    position: Bytes,
    newer: Newer,
}

/// The old versions of one name that a sweep has passed and kept.
#[derive(Clone, Debug, Default)]
struct Newer {
    name: Option<Name>,
    /// Their number, with delete markers.
    records: u32,
    /// The keys of the first ones that are no delete markers.
    keys: Vec<Bytes>,
}

impl Newer {
    /// How many of them count against an older version. AWS does not say whether delete markers do, so here they only displace
    /// other delete markers.
    fn count_for(&self, object: &Object) -> u32 {
        if object.version.is_marker {
            return self.records;
        }
        u32::try_from(self.keys.len()).expect("a rule keeps at most so many")
    }

    fn add(&mut self, key: Bytes, object: &Object, rules: &[&Rule]) {
        self.records = self.records.saturating_add(1);
        let is_needed = |rule: &&Rule| rule.old_versions_kept > Some(self.count_for(object));
        if !object.version.is_marker && rules.iter().any(is_needed) {
            self.keys.push(key);
        }
    }

    /// The conditions that a client has deleted none of them since they were counted.
    fn still_exist(&self) -> impl Iterator<Item = Compare> {
        self.keys.iter().map(|key| Compare {
            range: KeyRange::single(key.clone()),
            operator: CompareOperator::Greater,
            target: CompareTarget::Version(0),
        })
    }
}

impl State {
    /// A sweep for each bucket with lifecycle rules.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn sweeps(&self) -> Result<Vec<Sweep>, Error> {
        let sweep = |found: KeyValue| Sweep {
            bucket: String::from_utf8_lossy(&found.key[1..]).into(),
            locked: None,
            kinds: &[keys::ALL_VERSIONS, &[keys::UPLOADS]],
            position: Bytes::new(),
            newer: Newer::default(),
        };
        self.scan(keys::prefixed(keys::LIFECYCLES)).map(|found| found.map(sweep)).collect()
    }
}

impl Sweep {
    /// Looks at the next records, and returns the entries for those that have expired; `None` at the end. The entries change
    /// different keys. Any state will do: each requires the rules and its record unchanged.
    ///
    /// # Errors
    /// The state cannot be read, or the bucket is gone.
    pub fn step(&mut self, state: &State, now: Now) -> Result<Option<Vec<Entry>>, Error> {
        let (Some(kinds), Some(time_ms), Some(rules)) = (
            self.kinds.first(),
            now.confirmed_ms,
            state.document(&self.bucket, Document::Lifecycle)?,
        ) else {
            return Ok(None);
        };
        let (Lifecycle(mut rules), is_of_uploads) =
            (Lifecycle::decode(&rules)?, *kinds == [keys::UPLOADS]);
        rules.retain(|it| it.is_enabled && (it.upload_days.is_some() || !is_of_uploads));
        let (bucket, mut entries, mut bytes) = (self.bucket.clone(), Vec::new(), 0);
        let mut scan = state.merged(kinds, &bucket, "", &self.position);
        for _ in 0..PAGE_RESULTS_MAX {
            let Some(found) = scan.next().transpose()? else {
                (self.kinds, self.position) = (&self.kinds[1..], Bytes::new());
                break;
            };
            if found.key[1..] < self.position[..] {
                continue;
            }
            let name = name_of(&found)?;
            let matching: Vec<&Rule> =
                rules.iter().filter(|it| name.key().starts_with(it.prefix())).collect();
            self.position = keys::next(&found.key[1..]);
            if matching.is_empty() {
                let next = rules.iter().map(Rule::prefix).filter(|it| *it > name.key()).min();
                let end = || keys::behind(&keys::within(&[], &bucket, ""));
                self.position = next.map_or_else(end, |it| keys::within(&[], &bucket, it));
                break;
            }
            let entry = if is_of_uploads {
                let since_ms = decoded(&found, Upload::decode)?.created_ms;
                let is_due = matching.iter().any(|it| is_older(since_ms, it.upload_days, time_ms));
                let aborting = || {
                    Ok::<_, Error>(
                        state.abortion(&found, now)?.within(&state.stored_bucket(&bucket)?),
                    )
                };
                is_due.then(aborting).transpose()?
            } else {
                let object = decoded(&found, Object::decode)?;
                if self.newer.name.as_ref() != Some(&name) {
                    self.newer = Newer { name: Some(name.clone()), ..Newer::default() };
                }
                let newer = self.newer.count_for(&object);
                if !matching.iter().any(|rule| rule.expires(&object, newer, time_ms)) {
                    if object.version.replaced_ms.is_some() {
                        self.newer.add(found.key, &object, &matching);
                    }
                    continue;
                }
                if object.version.replaced_ms.is_none() && !object.version.is_marker {
                    // The entry may change old versions too, so those wait for the next sweep.
                    self.position = keys::behind(&keys::versions(&name)).slice(1..);
                }
                let entry = self.expiring(state, &name, &object, now)?;
                entry.map(|entry| self.newer.still_exist().fold(entry, Entry::only_if))
            };
            bytes += entry.as_ref().map_or(0, Entry::bytes);
            entries.extend(entry);
            if entries.len() >= EXPIRED_PER_STEP_MAX || bytes >= PAGE_BYTES_MAX {
                break;
            }
        }
        Ok(Some(entries))
    }

    fn expiring(
        &mut self,
        state: &State,
        name: &Name,
        object: &Object,
        now: Now,
    ) -> Result<Option<Entry>, Error> {
        let history = state.history(name)?;
        let decided = match object.version {
            version if version.replaced_ms.is_some() => history.erasing(object, false, now),
            version if !version.is_marker => {
                history.deleting(Entry::blank(state), now).map(|it| it.0)
            }
            _ if history.older().next().is_some() => return Ok(None),
            _ => history.erasing(object, false, now),
        };
        if let Err(Error::Refused(Refusal::Retained(_) | Refusal::LegalHold)) = decided {
            self.locked.get_or_insert_with(|| name.clone());
            return Ok(None);
        }
        decided.map(Some)
    }
}
