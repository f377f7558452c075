//! One exact number, and PostgreSQL's arithmetic on it.

use std::fmt::{self, Display};

use dashu_int::ops::{DivRem, UnsignedAbs};
use dashu_int::{IBig, UBig};
use datafusion::arrow::datatypes::i256;

use super::{DIGITS_MAX, division_by_zero, overflow};
use crate::error::Error;

/// The significant digits that a result keeps if it cannot be exact.
pub(super) const SIGNIFICANT_DIGITS: isize = 16;

/// The longest text of a number, and its largest exponent. Every float has a text within them.
const TEXT_DIGITS_MAX: usize = 2000;

/// PostgreSQL stores digits in groups of four, and the scale of its results depends on these groups.
pub(super) const GROUP_DIGITS: isize = 4;

/// The number `digits` / 10^`scale`.
#[derive(Clone, Default, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Exact {
    pub(super) digits: IBig,
    pub(super) scale: usize,
}

/// What happens to the digits that a number loses.
#[derive(Clone, Copy)]
pub(crate) enum Rounding {
    /// A half goes away from zero.
    Nearest,
    TowardZero,
    Down,
    Up,
}

impl Exact {
    /// A negative scale stands for zeros before the decimal point.
    pub(crate) fn new(digits: impl Into<IBig>, scale: isize) -> Self {
        match usize::try_from(scale) {
            Ok(scale) => Self { digits: digits.into(), scale },
            Err(_) => Self { digits: digits.into() * ten_to(scale.unsigned_abs()), scale: 0 },
        }
    }

    pub(crate) fn of_wide(digits: i256, scale: i8) -> Self {
        match digits.to_i128() {
            Some(narrow) => Self::new(narrow, scale.into()),
            None => Self::new(IBig::from_le_bytes(&digits.to_le_bytes()), scale.into()),
        }
    }

    /// Reads a text such as `-1.50` or `2e3`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let text = Some(text.trim_ascii()).filter(|text| text.len() <= TEXT_DIGITS_MAX)?;
        let (mantissa, exponent) = match text.split_once(['e', 'E']) {
            Some((mantissa, exponent)) => (mantissa, exponent.parse::<isize>().ok()?),
            None => (text, 0),
        };
        let unsigned = mantissa.strip_prefix(['-', '+']).unwrap_or(mantissa);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        if whole.is_empty() && fraction.is_empty() || exponent.unsigned_abs() > TEXT_DIGITS_MAX {
            return None;
        }
        let mut digits = IBig::ZERO;
        for byte in whole.bytes().chain(fraction.bytes()) {
            digits = digits * 10_u8 + char::from(byte).to_digit(10)?;
        }
        let signed = if mantissa.starts_with('-') { -digits } else { digits };
        Some(Self::new(signed, fraction.len().cast_signed() - exponent))
    }

    /// A float with so many significant digits. `None` for NaN and infinity.
    pub(crate) fn of_float(value: f64, digits: u32) -> Option<Self> {
        let places = digits as usize - 1;
        Some(Self::parse(&format!("{value:.places$e}"))?.trimmed())
    }

    /// The nearest float.
    pub(crate) fn to_float(&self) -> f64 {
        // Both operands are exact, so the division rounds only once.
        if let Ok(digits) = i64::try_from(&self.digits)
            && digits.unsigned_abs() < 1 << f64::MANTISSA_DIGITS
            && self.scale <= 18
        {
            return digits as f64 / 10_u64.pow(self.scale as u32) as f64;
        }
        self.to_string().parse().expect("a decimal's text is that of a float")
    }

    pub(crate) fn scale(&self) -> usize {
        self.scale
    }

    pub(crate) fn is_zero(&self) -> bool {
        self.digits.is_zero()
    }

    pub(crate) fn is_negative(&self) -> bool {
        self.digits < IBig::ZERO
    }

    pub(crate) fn sign(&self) -> Self {
        Self::new(self.digits.signum(), 0)
    }

    /// The digits that a decimal needs for it, with those behind the decimal point.
    pub(crate) fn precision(&self) -> usize {
        self.significant_digits().max(self.scale).max(1)
    }

    fn significant_digits(&self) -> usize {
        match i128::try_from(&self.digits) {
            Ok(0) => 0,
            Ok(narrow) => narrow.unsigned_abs().ilog10() as usize + 1,
            Err(_) => self.digits.ilog(&UBig::from(10_u8)) + 1,
        }
    }

    /// The power of ten of its first digit.
    pub(super) fn exponent(&self) -> isize {
        self.significant_digits().cast_signed() - 1 - self.scale.cast_signed()
    }

    /// The power of 10,000 of its first group of digits.
    pub(super) fn weight(&self) -> isize {
        if self.is_zero() { 0 } else { self.exponent().div_euclid(GROUP_DIGITS) }
    }

    fn first_group(&self) -> UBig {
        self.digits_at(-self.weight() * GROUP_DIGITS, Rounding::TowardZero).unsigned_abs()
    }

    /// The same number without trailing zeros.
    pub(crate) fn trimmed(mut self) -> Self {
        let mut step = self.scale.checked_ilog2().map_or(0, |bits| 1 << bits);
        while step > 0 {
            if step <= self.scale {
                let (shorter, rest) = (&self.digits).div_rem(ten_to(step));
                if rest.is_zero() {
                    self = Self { digits: shorter, scale: self.scale - step };
                }
            }
            step /= 2;
        }
        self
    }

    /// The number times 10^`scale`, as an integer.
    pub(super) fn digits_at(&self, scale: isize, rounding: Rounding) -> IBig {
        let more = scale - self.scale.cast_signed();
        match more {
            0 => self.digits.clone(),
            1.. => &self.digits * ten_to(more.unsigned_abs()),
            _ => rounded_quotient(&self.digits, &ten_to(more.unsigned_abs()), rounding),
        }
    }

    pub(crate) fn rounded(&self, places: isize, rounding: Rounding) -> Self {
        Self::new(self.digits_at(places, rounding), places)
    }

    /// Its digits as a decimal of this precision and scale. `None` if it is too large for that.
    pub(crate) fn stored(&self, precision: u8, scale: i8) -> Option<i256> {
        let Ok(zeros) = usize::try_from(isize::from(scale) - self.scale.cast_signed()) else {
            let rounded = self.digits_at(scale.into(), Rounding::Nearest);
            return Self::new(rounded, 0).stored(precision, 0);
        };
        if !self.is_zero() && self.significant_digits() + zeros > precision.into() {
            return None;
        }
        let digits = match i128::try_from(&self.digits) {
            Ok(narrow) => i256::from_i128(narrow),
            Err(_) => {
                let mut bytes = [if self.is_negative() { u8::MAX } else { 0 }; 32];
                bytes.iter_mut().zip(self.digits.to_le_bytes()).for_each(|(to, byte)| *to = byte);
                i256::from_le_bytes(bytes)
            }
        };
        let factor = match 10_i128.checked_pow(zeros as u32) {
            Some(narrow) => i256::from_i128(narrow),
            None => i256::from_i128(10).wrapping_pow(zeros as u32),
        };
        Some(digits.wrapping_mul(factor))
    }

    /// Its digits as a [`super::NUMERIC`].
    pub(crate) fn as_numeric(&self) -> Result<i256, Error> {
        let places = isize::from(DIGITS_MAX);
        let keeps_too_few =
            self.scale > DIGITS_MAX.into() && self.exponent() + 1 + places < SIGNIFICANT_DIGITS;
        if keeps_too_few && self.clone().trimmed().scale > DIGITS_MAX.into() {
            return Err(overflow());
        }
        self.stored(2 * DIGITS_MAX, DIGITS_MAX.cast_signed()).ok_or_else(overflow)
    }

    /// The digits of both in their common scale, and that scale.
    fn aligned(&self, other: &Self) -> (IBig, IBig, isize) {
        let scale = self.scale.max(other.scale).cast_signed();
        (self.digits_at(scale, Rounding::Nearest), other.digits_at(scale, Rounding::Nearest), scale)
    }

    pub(crate) fn plus(&self, other: &Self) -> Self {
        let (left, right, scale) = self.aligned(other);
        Self::new(left + right, scale)
    }

    pub(crate) fn minus(&self, other: &Self) -> Self {
        let (left, right, scale) = self.aligned(other);
        Self::new(left - right, scale)
    }

    pub(crate) fn times(&self, other: &Self) -> Self {
        Self { digits: &self.digits * &other.digits, scale: self.scale + other.scale }
    }

    pub(crate) fn remainder(&self, divisor: &Self) -> Result<Self, Error> {
        if divisor.is_zero() {
            return Err(division_by_zero());
        }
        let (left, right, scale) = self.aligned(divisor);
        Ok(Self::new(left % right, scale))
    }

    /// The quotient with PostgreSQL's scale: at least 16 significant digits, and as many places as either operand.
    pub(crate) fn quotient(&self, divisor: &Self) -> Result<Self, Error> {
        if divisor.is_zero() {
            return Err(division_by_zero());
        }
        let mut weight = self.weight() - divisor.weight();
        if self.first_group() <= divisor.first_group() {
            weight -= 1;
        }
        let scale = result_scale(weight * GROUP_DIGITS, [self, divisor]);
        let dividend = self.digits_at(scale + divisor.scale.cast_signed(), Rounding::Nearest);
        Ok(Self::new(rounded_quotient(&dividend, &divisor.digits, Rounding::Nearest), scale))
    }
}

impl Display for Exact {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.is_negative() { "-" } else { "" };
        let digits = (&self.digits).unsigned_abs().to_string();
        let padded = format!("{digits:0>width$}", width = self.scale + 1);
        match padded.split_at(padded.len() - self.scale) {
            (whole, "") => write!(out, "{sign}{whole}"),
            (whole, fraction) => write!(out, "{sign}{whole}.{fraction}"),
        }
    }
}

/// The scale of a result that cannot be exact, given an estimate of the power of ten of its first digit.
pub(super) fn result_scale<const N: usize>(exponent: isize, operands: [&Exact; N]) -> isize {
    let scales = operands.into_iter().map(|operand| operand.scale.cast_signed());
    scales.fold(SIGNIFICANT_DIGITS - exponent, isize::max)
}

fn ten_to(exponent: usize) -> IBig {
    match 10_u128.checked_pow(exponent as u32) {
        Some(narrow) => narrow.into(),
        None => IBig::from(10).pow(exponent),
    }
}

fn rounded_quotient(dividend: &IBig, divisor: &IBig, rounding: Rounding) -> IBig {
    let (quotient, rest) = dividend.div_rem(divisor);
    let direction = rest.signum() * divisor.signum();
    let goes_away_from_zero = match rounding {
        Rounding::Nearest => rest.unsigned_abs() * 2_u8 >= divisor.unsigned_abs(),
        Rounding::TowardZero => false,
        Rounding::Down => direction < IBig::ZERO,
        Rounding::Up => direction > IBig::ZERO,
    };
    if goes_away_from_zero { quotient + direction } else { quotient }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn exact(text: &str) -> Exact {
        Exact::parse(text).unwrap()
    }

    #[test]
    fn a_quotient_has_the_scale_of_postgresql() {
        for (dividend, divisor, quotient) in [
            ("1", "3", "0.33333333333333333333"),
            ("-20", "3", "-6.6666666666666667"),
            ("100000", "3", "33333.333333333333"),
            ("1", "30000000000", "0.0000000000333333333333333333"),
            ("100000000000000000000.00", "3", "33333333333333333333.33"),
        ] {
            assert_eq!(exact(dividend).quotient(&exact(divisor)).unwrap().to_string(), quotient);
        }
    }

    #[test]
    fn a_numeric_keeps_sixteen_digits_or_all() {
        assert!(exact("1e-38").as_numeric().is_ok());
        assert!(exact("1.2345678901234567891e-23").as_numeric().is_ok());
        assert!(exact("1.2345678901234567891e-24").as_numeric().is_err());
        assert!(exact("9.9e37").as_numeric().is_ok());
        assert!(exact("1e38").as_numeric().is_err());
    }

    proptest! {
        #[test]
        fn a_numeric_keeps_its_text(text in r"-?[1-9][0-9]{0,37}(\.[0-9]{0,37}[1-9])?") {
            prop_assert_eq!(crate::numeric::text(exact(&text).as_numeric().unwrap()), text);
        }

        #[test]
        fn no_text_makes_the_parser_panic(text in r"[-+ .eE019é]{0,12}") {
            _ = Exact::parse(&text).map(|number| number.as_numeric());
        }
    }
}
