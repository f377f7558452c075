//! Keys of records about stores in group 0, and the lists of URLs in them. Pure.

use bytes::Bytes;
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_consensus::StoreId;

/// The key of the record about `store`, under a prefix that ends with `/`.
pub(crate) fn store_key(prefix: &str, store: StoreId) -> Bytes {
    Bytes::from(format!("{prefix}{:016x}", store.0))
}

/// The store that a record is about.
pub(crate) fn store_of_key(prefix: &str, key: &[u8]) -> Option<StoreId> {
    let digits = std::str::from_utf8(key.strip_prefix(prefix.as_bytes())?).ok()?;
    u64::from_str_radix(digits, 16).ok().map(StoreId)
}

pub(crate) fn write_urls(out: &mut Writer, urls: &[String]) {
    out.varint(urls.len() as u64);
    urls.iter().for_each(|url| {
        out.string(url);
    });
}

pub(crate) fn read_urls(fields: &mut Fields) -> Result<Vec<String>, DecodeError> {
    let count = fields.count("URLs of a node")?;
    (0..count).map(|_| fields.string()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_mvcc::{KeyRange, RangeEnd};

    #[test]
    fn the_range_holds_every_record_and_nothing_else() {
        let range = KeyRange::prefix("node/");
        let RangeEnd::Before(end) = &range.end else { panic!("it is a range") };
        for store in [StoreId(1), StoreId(u64::MAX)] {
            let key = store_key("node/", store);
            assert!(range.start < key && key < *end);
            assert_eq!(store_of_key("node/", &key), Some(store));
        }
        assert!(*end > "node/~" && "nodes" > end);
    }
}
