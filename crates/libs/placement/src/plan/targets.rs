//! Divides copies among nodes or zones by their capacities.

/// How one of them takes part.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    pub(super) capacity: u64,
    /// The most that it can have.
    pub(super) most: usize,
    /// What it has now.
    pub(super) held: usize,
}

/// Returns how much of `total` each gets: its share by capacity, rounded down or up, but not more than it can have. Who
/// has the larger number already keeps it, so that nothing moves because of rounding.
pub(super) fn divide(total: usize, claims: &[Claim]) -> Vec<usize> {
    let mut targets: Vec<Option<usize>> = vec![None; claims.len()];
    let mut left = total as u128;
    let mut capacity: u128 = claims.iter().map(|claim| u128::from(claim.capacity)).sum();
    // A claim whose share exceeds its maximum gets the maximum, and the shares of the others rise.
    loop {
        let exceeds = |place: &usize| {
            let claim = &claims[*place];
            let share = left * u128::from(claim.capacity);
            targets[*place].is_none() && share > claim.most as u128 * capacity
        };
        let full: Vec<usize> = (0..claims.len()).filter(exceeds).collect();
        if full.is_empty() {
            break;
        }
        for place in full {
            targets[place] = Some(claims[place].most);
            left = left.saturating_sub(claims[place].most as u128);
            capacity -= u128::from(claims[place].capacity);
        }
    }
    if capacity == 0 {
        return targets.into_iter().map(Option::unwrap_or_default).collect();
    }
    let mut rounded = Vec::new();
    let mut missing = left;
    for (place, (claim, target)) in claims.iter().zip(&mut targets).enumerate() {
        if target.is_some() {
            continue;
        }
        let share = left * u128::from(claim.capacity);
        let lower = (share / capacity) as usize;
        *target = Some(lower);
        missing -= lower as u128;
        if lower < claim.most && claim.capacity > 0 {
            rounded.push((claim.held <= lower, u128::MAX - share % capacity, place));
        }
    }
    rounded.sort_unstable();
    for (_, _, place) in rounded.into_iter().take(missing as usize) {
        *targets[place].get_or_insert(0) += 1;
    }
    targets.into_iter().map(Option::unwrap_or_default).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(capacity: u64, most: usize, held: usize) -> Claim {
        Claim { capacity, most, held }
    }

    #[test]
    fn shares_follow_capacities_up_to_what_fits() {
        let some = [claim(1, 100, 0), claim(3, 100, 0), claim(0, 100, 0)];
        assert_eq!(divide(40, &some), [10, 30, 0]);
        let one_is_small = [claim(8, 10, 0), claim(1, 100, 0), claim(1, 100, 0)];
        assert_eq!(divide(40, &one_is_small), [10, 15, 15]);
        let all_are_small = [claim(8, 10, 0), claim(1, 10, 0)];
        assert_eq!(divide(20, &all_are_small), [10, 10]);
    }

    #[test]
    fn who_has_the_larger_number_keeps_it() {
        let some = [claim(1, 9, 3), claim(1, 9, 4), claim(1, 9, 3)];
        assert_eq!(divide(10, &some), [3, 4, 3]);
        assert_eq!(divide(0, &some), [0, 0, 0]);
        assert_eq!(divide(0, &[]), [0; 0]);
    }
}
