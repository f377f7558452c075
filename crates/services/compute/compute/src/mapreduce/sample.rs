//! Chooses the key ranges of the parts of a sorted output, from a sample of the map output. Pure.
//!
//! Before the job, the mapper runs on evenly spaced **windows** of the input. The sample decides
//! only how equal the parts are: the output is sorted with any cuts.

use super::inputs::is_compressed;
use super::limits::{
    SAMPLE_KEY_BYTES_MAX, SAMPLE_KEYS, SAMPLE_WINDOW_BYTES, SAMPLE_WINDOWS_MAX, SAMPLE_WINDOWS_MIN,
    SAMPLE_WINDOWS_PER_PART,
};
use super::report::Sample;
use super::sorter::Sorted;
use super::split::Split;
use crate::storage::InputFile;

/// Returns the windows, each with how many times its size it stands for.
pub(super) fn windows(files: &[InputFile], parts: u32) -> Vec<(Split, f64)> {
    let count = u64::from(parts) * SAMPLE_WINDOWS_PER_PART;
    let total: u64 = files.iter().map(|file| file.size).sum();
    let stride = total.div_ceil(count.clamp(SAMPLE_WINDOWS_MIN, SAMPLE_WINDOWS_MAX)).max(1);
    let (mut windows, mut next) = (Vec::new(), stride / 2);
    for file in files {
        let hits = file.size.saturating_sub(next).div_ceil(stride);
        let mut add = |start, length: u64, hits| {
            let split = Split { index: windows.len() as u32, file: file.clone(), start, length };
            windows.push((split, (hits * stride) as f64 / length as f64));
        };
        if hits > 0 && (is_compressed(file) || file.size <= hits * SAMPLE_WINDOW_BYTES) {
            add(0, file.size, hits);
        } else {
            for start in (0..hits).map(|hit| next + hit * stride) {
                add(start.min(file.size - SAMPLE_WINDOW_BYTES), SAMPLE_WINDOW_BYTES, 1);
            }
        }
        next = next + hits * stride - file.size;
    }
    windows
}

/// Returns evenly spaced keys.
pub(super) fn samples(sorted: &Sorted) -> impl Iterator<Item = Sample> {
    let step = sorted.records().div_ceil(SAMPLE_KEYS).max(1);
    let sample = move |key: &[u8]| Sample {
        key: key[..key.len().min(SAMPLE_KEY_BYTES_MAX)].to_vec(),
        records: step as f64,
    };
    sorted.sort_keys().skip(step / 2).step_by(step).map(sample)
}

/// Returns the keys at which the parts after the first begin; fewer if the sample is small.
pub(super) fn cuts(mut samples: Vec<Sample>, parts: u32) -> Vec<Vec<u8>> {
    samples.sort_by(|a, b| a.key.cmp(&b.key));
    let share = samples.iter().map(|sample| sample.records).sum::<f64>() / f64::from(parts);
    let (mut cuts, mut below) = (Vec::new(), 0.0);
    for equal in samples.chunk_by(|a, b| a.key == b.key) {
        let next_part = cuts.len() as u32 + 1;
        if next_part < parts && below >= share * f64::from(next_part) {
            cuts.push(equal[0].key.clone());
        }
        below += equal.iter().map(|sample| sample.records).sum::<f64>();
    }
    cuts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mapreduce::inputs::tests::file;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn windows_lie_in_their_files_and_stand_for_the_whole_input(
            sizes in proptest::collection::vec((0..34u32, 0..1000u64, any::<bool>()), 1..60),
            parts in 2..300u32,
        ) {
            let file = |(bits, more, is_compressed): &(u32, u64, bool)| {
                file(if *is_compressed { "a.gz" } else { "a" }, (1 << bits) + 1000 + more)
            };
            let files: Vec<_> = sizes.iter().map(file).collect();
            let windows = windows(&files, parts);
            prop_assert!(windows.len() as u64 <= SAMPLE_WINDOWS_MAX);
            prop_assert!(windows.iter().all(|(it, _)| it.end() <= it.file.size));
            let covered: f64 = windows.iter().map(|(it, weight)| it.length as f64 * weight).sum();
            let total = files.iter().map(|file| file.size).sum::<u64>() as f64;
            prop_assert!((covered / total - 1.0).abs() < 0.1, "{covered} of {total}");
        }
    }

    #[test]
    fn cuts_divide_the_records_and_not_the_samples() {
        let sample = |(key, records): (&str, f64)| Sample { key: key.into(), records };
        let samples = [("d", 1.0), ("a", 4.0), ("b", 1.0), ("a", 4.0), ("c", 2.0)].map(sample);
        assert_eq!(cuts(samples.to_vec(), 2), [b"b"]);
        assert_eq!(cuts(samples.to_vec(), 3), [b"b", b"c"]);
        assert!(cuts(Vec::new(), 3).is_empty());
    }
}
