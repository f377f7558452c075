//! Merges the results of several generators.

use super::Failed;
use super::cluster::print_judged;
use super::flags::MergeFlags;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use synod_bench::merge::{Saved, merge};
use synod_cli::output::Format;

/// Prints the merged result. Returns whether every run was valid, or the latency limit was kept.
pub(super) fn run(flags: &MergeFlags, format: Format) -> Result<bool, Failed> {
    let named = |file: &Path| {
        let name = file.display().to_string();
        let saved =
            read(file).map_err(|why| Failed::usage(format!("cannot read {name}: {why}")))?;
        Ok((name, saved))
    };
    let results: Vec<_> =
        flags.files.iter().map(|file| named(file)).collect::<Result<_, Failed>>()?;
    let merged = merge(&results).map_err(Failed::usage)?;
    let closed = || Failed::usage("--max-p99 needs runs with --rate: a closed loop omits stalls");
    let threshold =
        flags.max_p99.map(|limit| merged.threshold(limit).ok_or_else(closed)).transpose()?;
    print_judged(merged.json(), &merged.text(), threshold, format);
    Ok(threshold.map_or(merged.is_valid(), |threshold| threshold.has_passed()))
}

fn read(file: &Path) -> Result<Saved, String> {
    let mut bytes = Vec::new();
    let read =
        File::open(file).and_then(|file| file.take(Saved::BYTES_MAX).read_to_end(&mut bytes));
    read.map_err(|error| error.to_string())?;
    Saved::parse(&bytes)
}
