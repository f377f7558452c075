//! Decides which settings every user may change. The others name paths, or size what the memory limit does not count.

use super::limits::BATCH_ROWS_MAX;
use crate::limits::PARTITIONS_MAX;

/// Settings with any value, without `datafusion.`.
const HARMLESS: [&str; 13] = [
    "catalog.has_header",
    "catalog.newlines_in_values",
    "execution.enable_ansi_mode",
    "execution.keep_partition_by_columns",
    "execution.parquet.binary_as_string",
    "execution.parquet.pushdown_filters",
    "execution.time_zone",
    "optimizer.prefer_hash_join",
    "sql_parser.default_null_ordering",
    "sql_parser.enable_ident_normalization",
    "sql_parser.enable_options_value_normalization",
    "sql_parser.parse_float_as_decimal",
    "sql_parser.support_varchar_with_length",
];

/// Whether a user who is no administrator may give a setting this value. `None` resets it.
pub(super) fn is_harmless(name: &str, value: Option<&str>) -> bool {
    let is_within =
        |max| value.is_none_or(|it| it.parse().is_ok_and(|it: usize| (1..=max).contains(&it)));
    match name.strip_prefix("datafusion.") {
        Some("execution.target_partitions") => is_within(PARTITIONS_MAX),
        Some("execution.batch_size") => is_within(BATCH_ROWS_MAX),
        Some(name) => name.starts_with("explain.") || HARMLESS.contains(&name),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use datafusion::config::ConfigOptions;

    use super::*;

    #[test]
    fn every_harmless_setting_exists() {
        let all = ConfigOptions::new().entries();
        for name in HARMLESS {
            assert!(all.iter().any(|it| it.key == format!("datafusion.{name}")), "{name}");
        }
    }
}
