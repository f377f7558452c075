//! A linear model of scores, fitted by least squares.
//!
//! A score is the sum of one effect for each setting's value, and of one for the period in which
//! the trial ran. Scores are logarithms, so effects multiply. The periods absorb slow changes of
//! the machine.

use crate::Choice;
use std::collections::{BTreeMap, BTreeSet};
use synod_bench::compare::Ratio;

/// The least number of observations beyond the number of coefficients. They estimate the noise.
pub(crate) const DEGREES_MIN: usize = 2;

/// Smaller pivots are rounding errors: the matrix has counts as its entries.
const PIVOT_MIN: f64 = 1e-7;

pub(crate) struct Observation<'a> {
    pub(crate) choice: &'a Choice,
    pub(crate) period: usize,
    pub(crate) score: f64,
}

/// An estimate of how much better one value is than another.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Contrast {
    pub(crate) score: f64,
    pub(crate) standard_error: f64,
    degrees: usize,
}

impl Contrast {
    pub(crate) fn gain(self) -> Ratio {
        Ratio::around(self.score, self.standard_error, self.degrees)
    }
}

pub(crate) struct Model {
    /// For each setting, the column of each observed value. The first value is the reference for
    /// the others, and has none.
    columns: Vec<BTreeMap<usize, Option<usize>>>,
    coefficients: Vec<f64>,
    /// The covariance of the coefficients, divided by `variance`.
    inverse: Vec<Vec<f64>>,
    variance: f64,
    degrees: usize,
}

impl Model {
    /// Returns `None` if the observations are too few, or do not tell the effects apart.
    pub(crate) fn fit(observations: &[Observation<'_>]) -> Option<Self> {
        let periods: BTreeSet<usize> = observations.iter().map(|it| it.period).collect();
        let mut width = periods.len();
        let mut columns = Vec::new();
        for setting in 0..observations.first()?.choice.len() {
            let values: BTreeSet<_> = observations.iter().map(|it| it.choice[setting]).collect();
            let own = width..width + values.len() - 1;
            width = own.end;
            columns.push(BTreeMap::from_iter(
                values.into_iter().zip([None].into_iter().chain(own.map(Some))),
            ));
        }
        let degrees = observations.len().checked_sub(width).filter(|it| *it >= DEGREES_MIN)?;

        // The columns in which an observation's row has a one.
        let ones = |it: &Observation<'_>| -> Vec<usize> {
            let values = it.choice.iter().zip(&columns).filter_map(|(value, own)| own[value]);
            values.chain([periods.range(..it.period).count()]).collect()
        };
        let rows: Vec<_> = observations.iter().map(|it| (ones(it), it.score)).collect();
        let (inverse, coefficients) = solve(&rows, width)?;
        let predicted = |ones: &[usize]| ones.iter().map(|at| coefficients[*at]).sum::<f64>();
        let squares: f64 = rows.iter().map(|(ones, score)| (score - predicted(ones)).powi(2)).sum();
        Some(Self { columns, coefficients, inverse, variance: squares / degrees as f64, degrees })
    }

    /// Compares two values of a setting. Returns `None` if one was never observed.
    pub(crate) fn contrast(&self, setting: usize, value: usize, base: usize) -> Option<Contrast> {
        let (a, b) = (*self.columns[setting].get(&value)?, *self.columns[setting].get(&base)?);
        let effect = |column: Option<usize>| column.map_or(0.0, |at| self.coefficients[at]);
        let covariance =
            |x: Option<usize>, y: Option<usize>| x.zip(y).map_or(0.0, |(x, y)| self.inverse[x][y]);
        let spread = covariance(a, a) + covariance(b, b) - 2.0 * covariance(a, b);
        Some(Contrast {
            score: effect(a) - effect(b),
            standard_error: (self.variance * spread.max(0.0)).sqrt(),
            degrees: self.degrees,
        })
    }
}

/// Solves the normal equations. Returns the inverse of their matrix, and the coefficients.
fn solve(rows: &[(Vec<usize>, f64)], width: usize) -> Option<(Vec<Vec<f64>>, Vec<f64>)> {
    let (mut counts, mut sums) = (vec![vec![0.0; width]; width], vec![0.0; width]);
    for (ones, score) in rows {
        for x in ones {
            sums[*x] += score;
            ones.iter().for_each(|y| counts[*x][*y] += 1.0);
        }
    }
    let inverse = invert(counts)?;
    let product = |row: &Vec<f64>| row.iter().zip(&sums).map(|(a, b)| a * b).sum();
    let coefficients = inverse.iter().map(product).collect();
    Some((inverse, coefficients))
}

/// Gauss-Jordan elimination in place. The matrix is positive semi-definite, so it needs no
/// exchange of rows. Returns `None` if it is singular.
fn invert(mut matrix: Vec<Vec<f64>>) -> Option<Vec<Vec<f64>>> {
    for at in 0..matrix.len() {
        let mut pivot_row = std::mem::take(&mut matrix[at]);
        let pivot = std::mem::replace(&mut pivot_row[at], 1.0);
        if pivot < PIVOT_MIN {
            return None;
        }
        pivot_row.iter_mut().for_each(|cell| *cell /= pivot);
        for row in matrix.iter_mut().filter(|row| !row.is_empty()) {
            let factor = std::mem::take(&mut row[at]);
            row.iter_mut().zip(&pivot_row).for_each(|(cell, above)| *cell -= factor * above);
        }
        matrix[at] = pivot_row;
    }
    Some(matrix)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fit(rows: &[([usize; 2], usize, f64)]) -> Option<Model> {
        let choices: Vec<Choice> = rows.iter().map(|row| row.0.to_vec()).collect();
        let observe = |(choice, row): (_, &(_, usize, f64))| Observation {
            choice,
            period: row.1,
            score: row.2,
        };
        Model::fit(&choices.iter().zip(rows).map(observe).collect::<Vec<_>>())
    }

    #[test]
    fn effects_are_told_apart_from_each_other_and_from_the_period() {
        let score =
            |[a, b]: [usize; 2], period| [0.0, 0.5, -1.0][a] + [0.0, 0.25][b] + [3.0, 7.0][period];
        let early = [[0, 0], [1, 0], [2, 1], [0, 1], [0, 0]].map(|it| (it, 0, score(it, 0)));
        let late = [[1, 1], [1, 1], [2, 0]].map(|it| (it, 1, score(it, 1)));
        let model = fit(&[&early[..], &late[..]].concat()).unwrap();
        for (setting, value, base, expected) in [(0, 1, 0, 0.5), (0, 2, 1, -1.5), (1, 1, 0, 0.25)] {
            assert!((model.contrast(setting, value, base).unwrap().score - expected).abs() < 1e-9);
        }
        assert!(model.contrast(1, 2, 0).is_none());
    }

    #[test]
    fn one_setting_has_the_standard_error_of_the_two_sample_t_test() {
        let rows = [([0, 0], 0, 1.0), ([0, 0], 0, 3.0), ([1, 0], 0, 5.0), ([1, 0], 0, 7.0)];
        let contrast = fit(&rows).unwrap().contrast(0, 1, 0).unwrap();
        // The pooled variance is 2, and each mean has two observations.
        assert!((contrast.standard_error - 2f64.sqrt()).abs() < 1e-9);
        assert_eq!(contrast.degrees, 2);
    }

    #[test]
    fn settings_that_always_change_together_have_no_model() {
        let rows: Vec<_> = (0..8).map(|it| ([it % 2, it % 2], 0, it as f64)).collect();
        assert!(fit(&rows).is_none());
    }
}
