//! The numbers of JSON, with all their digits.

use std::borrow::Cow;
use std::fmt::Write;

use super::scan::Fault;

/// The greatest exponent. `jsonb` spells numbers out, so this limits how much a value grows. Floats end at 308.
pub(super) const EXPONENT_MAX: u64 = 1000;

/// A number without the zeros at its ends.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Number {
    is_negative: bool,
    /// Empty for 0.
    digits: String,
    /// The number is `0.digits` times ten to this power.
    point: i64,
}

/// Whether the text is a number in JSON's grammar.
pub(crate) fn is_number(text: &str) -> bool {
    let are_digits = |part: &str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_digit());
    let (whole, fraction, exponent) = parts(text);
    are_digits(whole)
        && (whole == "0" || !whole.starts_with('0'))
        && fraction.is_none_or(are_digits)
        && exponent.is_none_or(|power| are_digits(power.strip_prefix(['+', '-']).unwrap_or(power)))
}

/// The digits before and behind the point, and the exponent.
fn parts(text: &str) -> (&str, Option<&str>, Option<&str>) {
    fn split(text: &str, is_separator: fn(u8) -> bool) -> (&str, Option<&str>) {
        match text.bytes().position(is_separator) {
            Some(at) => (&text[..at], Some(&text[at + 1..])),
            None => (text, None),
        }
    }
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (mantissa, exponent) = split(unsigned, |byte| matches!(byte, b'e' | b'E'));
    let (whole, fraction) = split(mantissa, |byte| byte == b'.');
    (whole, fraction, exponent)
}

fn exponent_of(text: Option<&str>) -> Result<i64, Fault> {
    let exponent = text.map_or(Some(0), |text| text.parse::<i64>().ok());
    exponent.filter(|exponent| exponent.unsigned_abs() <= EXPONENT_MAX).ok_or(Fault::HugeExponent)
}

/// A valid number as `jsonb` prints it: without an exponent, and with the decimal places that it was written with.
pub(crate) fn normalized(text: &str) -> Result<Cow<'_, str>, Fault> {
    let (_, fraction, exponent) = parts(text);
    if exponent.is_none() && !text.starts_with("-0") {
        return Ok(text.into());
    }
    let places = fraction.map_or(0, str::len) as i64 - exponent_of(exponent)?;
    Ok(Number::parse(text)?.text(places.max(0)).into())
}

impl Number {
    pub(crate) fn parse(text: &str) -> Result<Self, Fault> {
        if !is_number(text) {
            return Err(Fault::Invalid);
        }
        let (whole, fraction, exponent) = parts(text);
        let all = [whole, fraction.unwrap_or_default()].concat();
        let significant = all.trim_start_matches('0');
        let zeros = all.len() - significant.len();
        let point = whole.len() as i64 - zeros as i64 + exponent_of(exponent)?;
        let digits = significant.trim_end_matches('0').to_owned();
        if digits.is_empty() {
            return Ok(Self { is_negative: false, digits, point: 0 });
        }
        Ok(Self { is_negative: text.starts_with('-'), digits, point })
    }

    pub(crate) fn is_whole(&self) -> bool {
        self.digits.len() as i64 <= self.point
    }

    /// Rounds a half away from zero. `None` beyond the range of the result.
    pub(crate) fn rounded(&self) -> Option<i128> {
        let whole = (0..self.point).try_fold(0_i128, |whole, place| {
            whole.checked_mul(10)?.checked_add(i128::from(self.digit(place) - b'0'))
        })?;
        let rounded = whole.checked_add(i128::from(self.digit(self.point) >= b'5'))?;
        Some(if self.is_negative { -rounded } else { rounded })
    }

    /// Appends a text that sorts like the number, and is the beginning of no other number's.
    pub(super) fn write_key(&self, key: &mut String) {
        // No text has so many digits that the power would leave the eight that are written.
        const ZERO_POWER: i64 = 1 << 31;
        if self.digits.is_empty() {
            key.push('1');
        } else if self.is_negative {
            _ = write!(key, "0{:08x}", ZERO_POWER - self.point);
            key.extend(self.digits.bytes().map(|digit| char::from(b'9' - digit + b'0')));
            key.push('~');
        } else {
            _ = write!(key, "2{:08x}{}!", ZERO_POWER + self.point, self.digits);
        }
    }

    /// The digit so many places behind the first.
    fn digit(&self, place: i64) -> u8 {
        let digit = usize::try_from(place).ok().and_then(|at| self.digits.as_bytes().get(at));
        digit.copied().unwrap_or(b'0')
    }

    fn text(&self, places: i64) -> String {
        let mut text = String::from(if self.is_negative { "-" } else { "" });
        for place in (self.point - 1).min(0)..self.point + places {
            if place == self.point {
                text.push('.');
            }
            text.push(self.digit(place).into());
        }
        text
    }
}
