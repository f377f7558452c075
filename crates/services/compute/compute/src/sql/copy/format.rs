//! The format of the files of a `COPY`, with DataFusion's options.

use std::collections::BTreeMap;

use datafusion::common::parsers::CompressionTypeVariant;
use datafusion::config::{ConfigFileType, ConfigOptions, TableOptions};
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::sql::limits::{
    BLOOM_FILTER_RATE_MIN, BLOOM_FILTER_VALUES_MAX, XZ_LEVEL_MAX, ZSTD_LEVEL_MAX,
};
use crate::storage::Compression;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum Kind {
    Parquet,
    Csv,
    Json,
}

impl Kind {
    pub(super) fn named(name: &str) -> Option<Self> {
        match name {
            "parquet" => Some(Self::Parquet),
            "csv" | "tsv" => Some(Self::Csv),
            "json" | "jsonl" | "ndjson" => Some(Self::Json),
            _ => None,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Parquet => "parquet",
            Self::Csv => "csv",
            Self::Json => "json",
        }
    }
}

/// A format whose options are valid.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::sql) struct Format {
    kind: Kind,
    /// Whether text must stay text in a spreadsheet.
    pub(super) is_for_spreadsheet: bool,
    options: BTreeMap<String, String>,
}

impl Format {
    pub(super) fn new(kind: Kind, mut options: BTreeMap<String, String>) -> Result<Self, Error> {
        if let Some((name, value)) = options.iter().find(|(name, value)| !is_supported(name, value))
        {
            return Err(Error::invalid(format!(
                "COPY does not support the option {name}, or not the value {value:?}"
            )));
        }
        // DataFusion insists on a level for these.
        match options.get_mut("format.compression").filter(|_| kind == Kind::Parquet) {
            Some(codec) if codec.eq_ignore_ascii_case("zstd") => codec.push_str("(3)"),
            Some(codec) if codec.eq_ignore_ascii_case("gzip") => codec.push_str("(6)"),
            _ => {}
        }
        let format = Self { kind, is_for_spreadsheet: false, options };
        format.table_options(&ConfigOptions::new())?;
        let level_max = if format.compression() == Some(Compression::Xz) {
            XZ_LEVEL_MAX
        } else {
            ZSTD_LEVEL_MAX
        };
        if format.level().is_some_and(|level| level > level_max) {
            return Err(Error::invalid(format!(
                "the compression level is at most {level_max}: higher ones need too much memory"
            )));
        }
        Ok(format)
    }

    pub(super) fn kind(&self) -> Kind {
        self.kind
    }

    pub(super) fn table_options(&self, settings: &ConfigOptions) -> Result<TableOptions, Error> {
        let mut all = TableOptions::default_from_session_config(settings);
        all.csv.has_header = Some(settings.catalog.has_header);
        all.set_config_format(match self.kind {
            Kind::Parquet => ConfigFileType::PARQUET,
            Kind::Csv => ConfigFileType::CSV,
            Kind::Json => ConfigFileType::JSON,
        });
        self.options
            .iter()
            .try_for_each(|(name, value)| all.set(name, value))
            .map_err(Error::of_planning)?;
        Ok(all)
    }

    /// The compression of the whole file. Parquet compresses its pages instead.
    pub(super) fn compression(&self) -> Option<Compression> {
        match self
            .options
            .get("format.compression")
            .filter(|_| self.kind != Kind::Parquet)?
            .parse()
            .ok()?
        {
            CompressionTypeVariant::GZIP => Some(Compression::Gzip),
            CompressionTypeVariant::BZIP2 => Some(Compression::Bzip2),
            CompressionTypeVariant::XZ => Some(Compression::Xz),
            CompressionTypeVariant::ZSTD => Some(Compression::Zstd),
            CompressionTypeVariant::UNCOMPRESSED => None,
        }
    }

    pub(super) fn level(&self) -> Option<u32> {
        self.options.get("format.compression_level")?.parse().ok()
    }

    /// What the names of parts end in, after a dot.
    pub(super) fn extension(&self) -> String {
        let format = self.kind.name();
        match self.compression() {
            None => format.to_owned(),
            Some(Compression::Zstd) => format!("{format}.zst"),
            Some(other) => format!("{format}.{}", compression_name(other)),
        }
    }
}

/// The value of the option `compression`.
pub(super) fn compression_name(compression: Compression) -> &'static str {
    match compression {
        Compression::Gzip => "gz",
        Compression::Bzip2 => "bz2",
        Compression::Zstd => "zstd",
        Compression::Xz => "xz",
    }
}

/// Excludes what the writers would ignore, panic on, or allocate without a limit.
fn is_supported(name: &str, value: &str) -> bool {
    let Some(name) = name.strip_prefix("format.").and_then(|it| it.split(['.', ':']).next()) else {
        return false;
    };
    let number = value.parse::<f64>().ok();
    match name {
        "encoding" | "content_defined_chunking" | "crypto" | "terminator" => false,
        "newline_delimited" => value.eq_ignore_ascii_case("true"),
        "bloom_filter_fpp" => number.is_some_and(|it| (BLOOM_FILTER_RATE_MIN..1.0).contains(&it)),
        "bloom_filter_ndv" => {
            number.is_some_and(|it| (1.0..=BLOOM_FILTER_VALUES_MAX).contains(&it))
        }
        "compression" => {
            let level =
                value.to_lowercase().split(['(', ')']).nth(1).and_then(|it| it.parse::<u32>().ok());
            level.is_none_or(|level| level <= ZSTD_LEVEL_MAX)
        }
        _ if ["_size", "_bytes", "_limit", "_length"].iter().any(|it| name.ends_with(it)) => {
            number != Some(0.0)
        }
        _ => true,
    }
}
