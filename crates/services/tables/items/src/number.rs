//! Decimal numbers of up to 38 digits. They fit into 128 bits, and are never rounded.

use crate::limits::DIGITS_MAX;
use crate::{Invalid, ensure, fields, invalid};
use std::cmp::Ordering;
use std::fmt;
use std::ops::{Neg, RangeInclusive};
use std::str::FromStr;

/// The powers of ten that the first digit may have. There are 256, so a key has one byte for it.
const MAGNITUDES: RangeInclusive<i64> = -130..=125;

/// A coefficient without zeros at its end, times a power of ten. The default is zero.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Number {
    is_negative: bool,
    exponent: i64,
    /// The halves of the coefficient. A `u128` would make every value larger by its alignment.
    high: u64,
    low: u64,
}

fields!(Number: is_negative, exponent, high, low);

fn too_precise() -> Invalid {
    invalid!("A number has more than {DIGITS_MAX} significant digits")
}

impl Number {
    fn new(is_negative: bool, mut coefficient: u128, mut exponent: i64) -> Result<Self, Invalid> {
        if coefficient == 0 {
            return Ok(Self::default());
        }
        while coefficient.is_multiple_of(10) {
            (coefficient, exponent) = (coefficient / 10, exponent + 1);
        }
        let number = Self {
            is_negative,
            exponent,
            high: (coefficient >> 64) as u64,
            low: coefficient as u64,
        };
        ensure!(number.digits() <= DIGITS_MAX, "{}", too_precise());
        ensure!(
            number.magnitude() <= *MAGNITUDES.end(),
            "Number overflow: the magnitude must be below 1E126"
        );
        ensure!(
            number.magnitude() >= *MAGNITUDES.start(),
            "Number underflow: the magnitude must be at least 1E-130"
        );
        Ok(number)
    }

    fn coefficient(self) -> u128 {
        u128::from(self.high) << 64 | u128::from(self.low)
    }

    fn digits(self) -> u32 {
        self.coefficient().checked_ilog10().map_or(0, |it| it + 1)
    }

    fn magnitude(self) -> i64 {
        self.exponent + i64::from(self.digits()) - 1
    }

    fn sign(self) -> i8 {
        if self.is_negative { -1 } else { (self.coefficient() > 0).into() }
    }

    pub(crate) fn size(self) -> usize {
        self.digits().div_ceil(2) as usize + 1
    }

    /// The exact sum. Fails if that is no valid number.
    pub fn plus(self, other: Self) -> Result<Self, Invalid> {
        if self.sign() == 0 || other.sign() == 0 {
            return Ok(if self.sign() == 0 { other } else { self });
        }
        // After an overflow the sum has at least 39 digits, and the last one is that of the other number, which is not zero.
        let exponent = self.exponent.min(other.exponent);
        let aligned = |it: Self| {
            10u128.checked_pow((it.exponent - exponent) as u32)?.checked_mul(it.coefficient())
        };
        let (own, others) = aligned(self).zip(aligned(other)).ok_or_else(too_precise)?;
        let sum = if self.is_negative == other.is_negative {
            own.checked_add(others)
        } else {
            Some(own.abs_diff(others))
        };
        let is_negative = if own >= others { self.is_negative } else { other.is_negative };
        Self::new(is_negative, sum.ok_or_else(too_precise)?, exponent)
    }

    /// See [`Value::write_key`](crate::Value::write_key).
    pub(crate) fn write_key(self, out: &mut Vec<u8>) {
        out.push((self.sign() + 2) as u8);
        if self.sign() != 0 {
            let (magnitude, mask) = (
                (self.magnitude() - MAGNITUDES.start()) as u8,
                if self.is_negative { 0xff } else { 0 },
            );
            let digits = self.coefficient().to_string();
            out.extend(
                [magnitude].into_iter().chain(digits.bytes()).chain([0]).map(|byte| byte ^ mask),
            );
        }
    }

    /// Takes what [`Number::write_key`] has written from the beginning of `key`.
    pub(crate) fn read_key(key: &mut &[u8]) -> Option<Self> {
        let (is_negative, mask) = match key.split_off_first()? {
            1 => (true, 0xff),
            2 => return Some(Self::default()),
            3 => (false, 0),
            _ => return None,
        };
        let mut exponent = i64::from(key.split_off_first()? ^ mask) + MAGNITUDES.start() + 1;
        let mut coefficient = 0_u128;
        while let digit @ 1.. = key.split_off_first()? ^ mask {
            let digit = char::from(digit).to_digit(10)?;
            coefficient = coefficient.checked_mul(10)?.checked_add(digit.into())?;
            exponent -= 1;
        }
        Self::new(is_negative, coefficient, exponent).ok()
    }
}

impl From<u64> for Number {
    fn from(whole: u64) -> Self {
        Self::new(false, whole.into(), 0).expect("64 bits have at most 20 digits")
    }
}

impl Neg for Number {
    type Output = Self;

    fn neg(self) -> Self {
        Self { is_negative: self.sign() > 0, ..self }
    }
}

impl Ord for Number {
    fn cmp(&self, other: &Self) -> Ordering {
        let absolute =
            |it: &Self| (it.magnitude(), it.coefficient() * 10u128.pow(DIGITS_MAX - it.digits()));
        let order = absolute(self).cmp(&absolute(other));
        self.sign().cmp(&other.sign()).then(if self.is_negative { order.reverse() } else { order })
    }
}

impl PartialOrd for Number {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl FromStr for Number {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let refused =
            || invalid!("The parameter cannot be converted to a numeric value: {text:.64}");
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let exponent: i32 = exponent.parse().map_err(|_| refused())?;
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = [whole, fraction].concat();
        ensure!(
            !digits.is_empty() && digits.bytes().all(|it| it.is_ascii_digit()),
            "{}",
            refused()
        );
        let significant = digits.trim_end_matches('0');
        let coefficient = if significant.is_empty() {
            0
        } else {
            significant.parse().map_err(|_| too_precise())?
        };
        Self::new(
            text.starts_with('-'),
            coefficient,
            i64::from(exponent) + whole.len() as i64 - significant.len() as i64,
        )
    }
}

/// Without an exponent, as DynamoDB writes it.
impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (sign, places) =
            (if self.is_negative { "-" } else { "" }, self.exponent.unsigned_abs() as usize);
        if self.exponent >= 0 {
            return write!(f, "{sign}{}{:0<places$}", self.coefficient(), "");
        }
        let digits = format!("{:01$}", self.coefficient(), places + 1);
        let (whole, fraction) = digits.split_at(digits.len() - places);
        write!(f, "{sign}{whole}.{fraction}")
    }
}
