//! Percent-encoding, hexadecimal and decimal numbers as S3 uses them.

pub(crate) use synod_sigv4::{encode_component, encode_path, from_hex};

use percent_encoding::percent_decode_str;
use std::str::FromStr;

/// Decodes a path, in which `+` is not a space. `None` if the result is not UTF-8.
pub(crate) fn decode_path(text: &str) -> Option<String> {
    percent_decode_str(text).decode_utf8().ok().map(Into::into)
}

/// Decodes a name or value of a query, or the source of a copy, in which `+` is a space.
pub(crate) fn decode_component(text: &str) -> Option<String> {
    decode_path(&text.replace('+', " "))
}

/// A number of decimal digits only: `str::parse` would also accept a sign.
pub(crate) fn decimal<T: FromStr>(text: &str) -> Option<T> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok())?
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_plus_is_a_space_only_in_a_query() {
        assert_eq!(decode_path("a+b%20c%2Fd").unwrap(), "a+b c/d");
        assert_eq!(decode_component("a+b%2Bc").unwrap(), "a b+c");
        assert_eq!(encode_path("a+b c/~ü*"), "a%2Bb%20c/~%C3%BC%2A");
        assert_eq!(decode_path("%ff"), None);
    }

    #[test]
    fn numbers_have_only_digits() {
        assert_eq!(["7", "+7", "", "256"].map(decimal::<u8>), [Some(7), None, None, None]);
        assert_eq!(
            ["aF", "+f", "a", "aaaa", "é"].map(from_hex),
            [Some([0xaf]), None, None, None, None]
        );
    }

    proptest! {
        #[test]
        fn encodings_round_trip(text in any::<String>(), bytes in any::<[u8; 5]>()) {
            prop_assert_eq!(decode_path(&encode_path(&text)), Some(text.clone()));
            prop_assert_eq!(decode_component(&encode_component(&text)), Some(text));
            prop_assert_eq!(from_hex(&hex::encode(bytes)), Some(bytes));
        }
    }
}
