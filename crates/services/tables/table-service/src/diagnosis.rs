//! Tables that reach their quota, or whose items will never expire, although they have a time to live.

use synod_access::FindingKind;
use synod_items::{Item, Value};
use synod_service::Finding;
use synod_service::diagnosis::{about, mebibytes, naming, worst};
use synod_service::quota::QuotaUse;

const ITEMS_NEVER_EXPIRE: FindingKind = FindingKind::new("items-never-expire");
const TABLE_NEARLY_FULL: FindingKind = FindingKind::new("table-nearly-full");

/// As seconds, this is after the year 5000. As milliseconds, it is in 1973.
const EXPIRY_SECONDS_MAX: u64 = 100_000_000_000;

/// The name of a table, the attribute with its times of expiry, and some of its items.
pub(crate) type Sample = (String, String, Vec<Item>);

pub(crate) fn find(samples: &[Sample]) -> Vec<Finding> {
    worst(samples.iter().filter_map(|(name, attribute, items)| {
        let is_unusable = |value: &&Value| !matches!(value, Value::Number(it) if *it < EXPIRY_SECONDS_MAX.into());
        let values = || items.iter().filter_map(|item| item.get(attribute)).filter(|it| !matches!(it, Value::Null));
        let (unusable, all) = (values().filter(is_unusable).count(), values().count());
        (unusable > all / 10).then(|| {
            let text = "Items of a table have a time to live that will never delete them.";
            let evidence = format!("In {unusable} of {all} sampled items, it is no number, or too large to be in seconds.");
            let remedy = "Write it as a number of seconds since 1970, not as milliseconds or as text, and correct the existing items.";
            let finding = about(ITEMS_NEVER_EXPIRE, format!("table {name}"), text, evidence);
            (unusable as u64, finding.remedy(remedy, &naming(&["table", "describe"], name)))
        })
    }))
}

pub(crate) fn quota_use(
    name: &str,
    item_bytes: u64,
    stream_bytes: u64,
    quota_bytes: u64,
) -> QuotaUse {
    let text = "A table is near its quota, at which it refuses puts and updates.";
    let remedy = "Delete items, give them a time to live, or raise the quota with \
                  `synod table quota TABLE SIZE`.";
    let evidence = match stream_bytes {
        0 => String::new(),
        bytes => {
            format!("Its stream has {}, in records that expire after a day.", mebibytes(bytes))
        }
    };
    let warning = about(TABLE_NEARLY_FULL, format!("table {name}"), text, evidence)
        .remedy(remedy, &naming(&["table", "describe"], name));
    QuotaUse { used_bytes: item_bytes + stream_bytes, quota_bytes, warning }
}
