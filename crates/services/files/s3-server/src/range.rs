//! Byte ranges of downloads (RFC 9110, section 14) and of copies.

use crate::encoding::decimal;
use crate::error::{Code, Error, Result};
use http::header::CONTENT_RANGE;
use std::ops::Range;

/// One range of a `Range` header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ByteRange {
    /// Both ends are included.
    Between(u64, u64),
    Suffix(u64),
}

impl ByteRange {
    /// `None` for several ranges or a malformed one, which a download ignores.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        match text.strip_prefix("bytes=")?.trim().split_once('-')? {
            ("", length) => Some(Self::Suffix(position(length)?)),
            (first, "") => Some(Self::Between(position(first)?, u64::MAX)),
            (first, last) => {
                let (first, last) = (position(first)?, position(last)?);
                (first <= last).then_some(Self::Between(first, last))
            }
        }
    }

    /// The bytes that it selects of an object, at least one.
    pub(crate) fn within(self, size: u64) -> Result<Range<u64>> {
        let range = match self {
            Self::Between(first, last) => first..last.saturating_add(1).min(size),
            Self::Suffix(length) => size.saturating_sub(length)..size,
        };
        if range.is_empty() {
            let error = Code::InvalidRange
                .because(format!("The range selects none of the object's {size} bytes."));
            return Err(error.with_header(CONTENT_RANGE, format!("bytes */{size}")));
        }
        Ok(range)
    }
}

/// Numbers beyond 64 bits are beyond every object, too.
fn position(text: &str) -> Option<u64> {
    decimal::<u128>(text).map(|number| number.try_into().unwrap_or(u64::MAX))
}

/// The range of `x-amz-copy-source-range`, which has both ends and lies within the source.
pub(crate) fn copy_range(text: &str, size: u64) -> Result<Range<u64>> {
    match ByteRange::parse(text) {
        Some(ByteRange::Between(first, last)) if last < size => Ok(first..last + 1),
        _ => {
            let expected = format!("bytes=FIRST-LAST within the source's {size} bytes");
            Err(Error::invalid("x-amz-copy-source-range", text, &expected))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn ranges_are_truncated_ignored_or_refused() {
        let select = |text, size| ByteRange::parse(text).map(|range| range.within(size).ok());
        for (text, range) in [
            ("bytes=2-4", 2..5),
            ("bytes=2-", 2..10),
            ("bytes=9-99999999999999999999", 9..10),
            ("bytes=-3", 7..10),
            ("bytes=-30", 0..10),
        ] {
            assert_eq!(select(text, 10), Some(Some(range)), "{text}");
        }
        for text in
            ["bytes=0-1,3-4", "bytes=4-2", "bytes=-", "bytes=a-b", "items=0-1", "bytes=+1-2"]
        {
            assert_eq!(select(text, 10), None, "{text}");
        }
        for (text, size) in [("bytes=10-", 10), ("bytes=-0", 10), ("bytes=0-", 0), ("bytes=-1", 0)]
        {
            assert_eq!(select(text, size), Some(None), "{text}");
        }
    }

    #[test]
    fn the_range_of_a_copy_is_exact() {
        assert_eq!(copy_range("bytes=0-9", 10), Ok(0..10));
        for text in ["bytes=0-10", "bytes=0-", "bytes=-1", "0-1"] {
            assert!(copy_range(text, 10).is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn a_range_lies_within_its_object(text in "bytes=[0-9]{0,21}-[0-9]{0,21}", size in any::<u64>()) {
            if let Some(Ok(range)) = ByteRange::parse(&text).map(|range| range.within(size)) {
                prop_assert!(range.start < range.end && range.end <= size);
            }
        }
    }
}
