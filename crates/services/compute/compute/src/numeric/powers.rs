//! Roots, powers and logarithms of exact numbers, with the scales that PostgreSQL 15 gives them.

use std::f64::consts::{LN_10, LOG10_E};

use dashu_float::DBig;
use dashu_int::ops::{SquareRoot, UnsignedAbs};

use super::exact::{Exact, GROUP_DIGITS, Rounding, result_scale};
use super::{DIGITS_MAX, division_by_zero, overflow};
use crate::error::Error;

/// The digits that are computed beyond those of the result.
const GUARD_DIGITS: isize = 12;

/// The largest integer exponent for which a power is computed by multiplying.
const MULTIPLIED_EXPONENT_MAX: usize = 64;

impl Exact {
    pub(crate) fn square_root(&self) -> Result<Self, Error> {
        let exponent = (self.weight() + 1) * GROUP_DIGITS / 2 - 1;
        self.square_root_at(result_scale(exponent, [self]))
    }

    /// The root with so many decimal places.
    pub(crate) fn square_root_at(&self, scale: isize) -> Result<Self, Error> {
        if self.is_negative() {
            return Err(undefined("the square root of a negative number"));
        }
        let radicand = self.digits_at(2 * (scale + 1), Rounding::TowardZero).unsigned_abs();
        Ok(Self::new(radicand.sqrt(), scale + 1).rounded(scale, Rounding::Nearest))
    }

    pub(crate) fn exp(&self) -> Result<Self, Error> {
        let exponent = checked_exponent(self.to_float() * LOG10_E)?;
        let scale = result_scale(exponent, [self]);
        Ok(at_scale(self.with_digits(exponent + scale).exp(), scale))
    }

    pub(crate) fn ln(&self) -> Result<Self, Error> {
        let exponent = self.exponent_of_logarithm()?;
        let scale = result_scale(exponent, [self]);
        Ok(at_scale(self.with_digits(exponent + scale).ln(), scale))
    }

    pub(crate) fn log(&self, base: &Self) -> Result<Self, Error> {
        let exponent = self.exponent_of_logarithm()? - base.exponent_of_logarithm()?;
        if base.minus(&Self::new(1, 0)).is_zero() {
            return Err(division_by_zero());
        }
        let scale = result_scale(exponent, [self, base]);
        let [dividend, divisor] = [self, base].map(|it| it.with_digits(exponent + scale).ln());
        Ok(at_scale(dividend / divisor, scale))
    }

    /// PostgreSQL rounds an integer power to the scale of its base. A base that has lost its trailing zeros gets the
    /// scale of a quotient of its size, so that the square of a small one is not zero.
    pub(crate) fn power(&self, exponent: &Self, has_scale: bool) -> Result<Self, Error> {
        let whole = Some(exponent.clone().trimmed()).filter(|trimmed| trimmed.scale == 0);
        if self.is_zero() && exponent.is_negative() {
            return Err(undefined("zero raised to a negative power"));
        }
        if self.is_negative() && whole.is_none() {
            return Err(undefined("a negative number raised to a fractional power"));
        }
        if self.is_zero() {
            return Ok(Self::new(u8::from(exponent.is_zero()), 0));
        }
        let estimate = checked_exponent(self.logarithm_estimate() * exponent.to_float() * LOG10_E)?;
        let Some(whole) = whole else {
            let scale = result_scale(estimate, [self, exponent]);
            let [base, exponent] = [self, exponent].map(|it| it.with_digits(estimate + scale));
            return Ok(at_scale(base.powf(&exponent), scale));
        };
        let scale =
            result_scale(if has_scale { 0 } else { self.weight().min(0) * GROUP_DIGITS }, [self]);
        match usize::try_from(&whole.digits) {
            Ok(count @ ..=MULTIPLIED_EXPONENT_MAX) => {
                let product = Self { digits: self.digits.pow(count), scale: self.scale * count };
                Ok(product.rounded(scale, Rounding::Nearest))
            }
            _ => Ok(at_scale(self.with_digits(estimate + scale).powi(whole.digits), scale)),
        }
    }

    /// The natural logarithm of its absolute value, which must not be zero.
    fn logarithm_estimate(&self) -> f64 {
        let absolute = Self { digits: (&self.digits).unsigned_abs().into(), scale: self.scale };
        let beyond_one = absolute.minus(&Self::new(1, 0)).to_float();
        if beyond_one.abs() < 0.5 {
            return beyond_one.ln_1p();
        }
        let mantissa = Self::new(absolute.digits, self.scale.cast_signed() + self.exponent());
        mantissa.to_float().ln() + self.exponent() as f64 * LN_10
    }

    /// PostgreSQL's estimate of the power of ten of the natural logarithm.
    fn exponent_of_logarithm(&self) -> Result<isize, Error> {
        if self.is_zero() || self.is_negative() {
            return Err(undefined("the logarithm of zero or of a negative number"));
        }
        let beyond_one = self.minus(&Self::new(1, 0));
        Ok(match beyond_one.to_float().abs() {
            0.0 => 0,
            ..=0.1 => beyond_one.exponent(),
            _ => self.logarithm_estimate().abs().log10() as isize,
        })
    }

    /// The same number as an operand for a result with so many significant digits.
    fn with_digits(&self, digits: isize) -> DBig {
        let precision = (digits.max(1) + GUARD_DIGITS).unsigned_abs().max(self.precision());
        let number = DBig::from_parts(self.digits.clone(), -self.scale.cast_signed());
        number.with_precision(precision).value()
    }
}

/// Refuses a result that is far too large or too small before it is computed.
fn checked_exponent(estimate: f64) -> Result<isize, Error> {
    if estimate.abs() > f64::from(DIGITS_MAX + 1) {
        return Err(overflow());
    }
    Ok(estimate as isize)
}

fn at_scale(result: DBig, scale: isize) -> Exact {
    let (digits, exponent) = result.into_repr().into_parts();
    Exact::new(digits, -exponent).rounded(scale, Rounding::Nearest)
}

fn undefined(what: &str) -> Error {
    Error::invalid(format!("{what} is undefined: exclude such rows with CASE or nullif()"))
}
