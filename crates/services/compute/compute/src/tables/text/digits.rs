//! The digits of a number in a file, and the types that keep them.

use datafusion::arrow::datatypes::DECIMAL128_MAX_PRECISION;

/// DOUBLE keeps so many significant digits of any number in its normal range.
pub(super) const DOUBLE_DIGITS: usize = f64::DIGITS as usize;

/// The farthest place from the decimal point to which an exponent is written out. No decimal has more digits.
const PLACES_MAX: usize = 76;

/// The magnitude of a finite number.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Digits {
    /// Without zeros at either end, and so empty for 0.
    significant: String,
    /// How many of them precede the decimal point. Outside of their range, zeros fill the gap.
    point: i64,
}

impl Digits {
    /// Reads a text such as `-12.5` or `1.25E+1`.
    pub(super) fn of(text: &str) -> Option<Self> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = [whole, fraction].concat();
        if all.is_empty() || !all.bytes().all(|digit| digit.is_ascii_digit()) {
            return None;
        }
        let exponent = i64::from(exponent.parse::<i32>().ok()?);
        let unpadded = all.trim_start_matches('0');
        let point = match unpadded {
            "" => 0,
            _ => unpadded.len() as i64 - fraction.len() as i64 + exponent,
        };
        Some(Self { significant: unpadded.trim_end_matches('0').to_owned(), point })
    }

    /// Whether a DOUBLE, which was read from these digits, gives them back. It does so for `0.10000000000000001`, which is how C
    /// prints 0.1, but not for `9007199254740993`.
    pub(super) fn are_kept_by(&self, double: f64) -> bool {
        let places = self.significant.len().saturating_sub(1);
        let are_in = |text: String| Self::of(&text).as_ref() == Some(self);
        are_in(format!("{double:e}"))
            || places <= PLACES_MAX && are_in(format!("{double:.places$e}"))
    }

    /// Whether NUMERIC keeps them.
    pub(super) fn fit_numeric(&self) -> bool {
        let whole = self.point.max(0);
        let fraction = (self.significant.len() as i64 - self.point).max(0);
        whole + fraction <= i64::from(DECIMAL128_MAX_PRECISION)
    }

    /// The magnitude without an exponent. `None` if it is too large for any decimal.
    pub(super) fn written_out(&self) -> Option<String> {
        let (digits, places) = (&self.significant, self.point.unsigned_abs() as usize);
        match self.point {
            ..=0 if places > PLACES_MAX => Some("0".to_owned()),
            ..=0 => Some(format!("0.{}{digits}", "0".repeat(places))),
            _ if places > PLACES_MAX => None,
            _ if places >= digits.len() => Some(format!("{digits:0<places$}")),
            _ => Some(format!("{}.{}", &digits[..places], &digits[places..])),
        }
    }
}
