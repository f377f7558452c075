//! What a feed follows.

use bytes::Bytes;
use synod_files_rules::{Name, ObjectEvent, check_bucket_name};
use synod_kafka_rules::feed::{OBJECTS_SCHEME, TABLE_SCHEME};
use synod_mvcc::{KeyRange, RangeEnd, TREE_PREFIX, znode_path};
use synod_table_rules::check_name;

/// The longest source: the name of an object with its bucket. Every node has all topics in memory.
const SOURCE_BYTES_MAX: usize = 1100;

/// What a feed follows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Source {
    /// The keys with a prefix.
    Keys(Bytes),
    /// A znode and its descendants. This is its key without a slash at the end.
    Znodes(Bytes),
    /// The items of the table with this name.
    Table(String),
    /// The objects with a prefix.
    Objects {
        /// Their bucket.
        bucket: String,
        /// The beginning of their keys.
        prefix: String,
    },
}

impl Source {
    /// In a team's key space, `zk:/`, `s3://` and `table://` begin ordinary keys.
    ///
    /// # Errors
    /// The text says what is wrong with it.
    pub fn parse(key_space: &str, text: &str) -> Result<Self, String> {
        if text.len() > SOURCE_BYTES_MAX {
            return Err(format!("the source of a feed has at most {SOURCE_BYTES_MAX} bytes"));
        }
        if let Some(name) = text.strip_prefix(TABLE_SCHEME).filter(|_| key_space.is_empty()) {
            return check_name("the name of a table", name)
                .map(|()| Self::Table(name.to_owned()))
                .map_err(|why| why.0);
        }
        if let Some(path) = text.strip_prefix(OBJECTS_SCHEME).filter(|_| key_space.is_empty()) {
            let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
            let refused = |why: String| format!("{text:?} is no s3://BUCKET/PREFIX: {why}");
            check_bucket_name(bucket).map_err(|why| refused(why.to_string()))?;
            if !prefix.is_empty() {
                Name::new(bucket, prefix).map_err(|why| refused(why.to_string()))?;
            }
            return Ok(Self::Objects { bucket: bucket.to_owned(), prefix: prefix.to_owned() });
        }
        if !(key_space.is_empty() && text.starts_with("zk:/")) {
            return Ok(Self::Keys(text.to_owned().into()));
        }
        let key = text.strip_suffix('/').unwrap_or(text);
        match znode_path(format!("{key}/child").as_bytes()) {
            Some(_) => Ok(Self::Znodes(key.to_owned().into())),
            None => Err(format!("{text:?} is no path of a znode: write it as zk:/PARENT/CHILD")),
        }
    }

    /// Exactly its keys, ascending. Those of a table depend on its id, not on its name.
    #[must_use]
    pub fn ranges(&self) -> Vec<KeyRange> {
        match self {
            // No key is empty, so a right to all keys begins here.
            Self::Keys(prefix) if prefix.is_empty() => {
                vec![KeyRange { start: Bytes::from_static(&[0]), end: RangeEnd::Unbounded }]
            }
            Self::Keys(prefix) => vec![KeyRange::prefix(prefix.clone())],
            Self::Objects { bucket, prefix } => vec![ObjectEvent::keys(bucket, prefix)],
            Self::Table(_) => Vec::new(),
            Self::Znodes(key) => {
                let own = (key != TREE_PREFIX).then(|| KeyRange::single(key.clone()));
                own.into_iter().chain([KeyRange::prefix([key, &b"/"[..]].concat())]).collect()
            }
        }
    }
}
