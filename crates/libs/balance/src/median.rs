//! How long a server usually takes.

use std::time::Duration;

/// So many answers count: few enough to follow when all servers become slower, and enough to tell a slow server from chance.
const ANSWERS: usize = 31;
/// So many of them, the longest ones, do not count in the mean.
const OUTLIERS: usize = 3;

/// The median and the mean of the last answers: single ones that take long do not count.
///
/// If half of the requests take a hundred times as long as the others, the medians of equal servers differ by chance, but not their means. If
/// few do, it is the other way round.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Median {
    /// In microseconds. Used from the beginning, then in turn.
    last: [u32; ANSWERS],
    count: usize,
    next: usize,
    median: Duration,
    mean: Duration,
}

impl Median {
    pub(crate) fn add(&mut self, took: Duration) {
        self.last[self.next] = u32::try_from(took.as_micros()).unwrap_or(u32::MAX);
        self.next = (self.next + 1) % ANSWERS;
        self.count = ANSWERS.min(self.count + 1);
        let (mut last, count) = (self.last, self.count);
        let sorted = &mut last[..count];
        sorted.sort_unstable();
        self.median = Duration::from_micros(sorted[count / 2].into());
        let counted = &sorted[..count.saturating_sub(OUTLIERS).max(1)];
        let sum: u64 = counted.iter().copied().map(u64::from).sum();
        self.mean = Duration::from_micros(sum / counted.len() as u64);
    }

    /// The median; `None` before the first answer.
    pub(crate) fn get(&self) -> Option<Duration> {
        (self.count > 0).then_some(self.median)
    }

    /// The median, once a single slow answer, such as the first after a start, cannot determine it.
    pub(crate) fn typical(&self) -> Option<Duration> {
        (self.count >= 3).then_some(self.median)
    }

    /// The median and the mean, if there were enough answers to compare them with those of another server.
    pub(crate) fn certain(&self) -> Option<[Duration; 2]> {
        (self.count == ANSWERS).then_some([self.median, self.mean])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_the_middle_of_the_last_answers() {
        let mut median = Median::default();
        assert_eq!(median.get(), None);
        let mut median_after = |milliseconds: &[u64]| {
            milliseconds.iter().for_each(|took| median.add(Duration::from_millis(*took)));
            median.get().unwrap().as_millis()
        };
        assert_eq!(median_after(&[7]), 7);
        assert_eq!(median_after(&[1, 9000]), 7);
        assert_eq!(median_after(&[20; ANSWERS / 2]), 20);
        assert_eq!(median_after(&[5; ANSWERS / 2]), 20);
        assert_eq!(median_after(&[5; 2]), 5);
        assert!(median.certain().is_some());
    }
}
