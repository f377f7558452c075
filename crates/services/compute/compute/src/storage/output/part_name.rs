//! Recognizes the names that `COPY` gives its files, such as `day=2026-03-01/part-00000.parquet`.

use std::fmt;

/// How the files of an output are named. All files of a table must agree in this.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Layout {
    /// The columns that name directories, the outermost first.
    pub partitioned_by: Vec<String>,
    /// `parquet`, `csv` or `json`.
    pub format: String,
}

impl Layout {
    /// The layout that a name within an output shows. `None` if no `COPY` gives a file this name.
    pub(super) fn of_part(name: &str) -> Option<Self> {
        let mut components = name.split('/');
        let (stem, extensions) = components.next_back()?.strip_prefix("part-")?.split_once('.')?;
        let (number, run) = stem.split_once('-').unwrap_or((stem, ""));
        let format = extensions.split('.').next()?;
        let is_part = number.parse::<u32>().is_ok()
            && run.bytes().all(|digit| digit.is_ascii_hexdigit())
            && ["parquet", "csv", "json"].contains(&format);
        let columns = components.map(|directory| partition_column(directory).map(str::to_owned));
        let partitioned_by = columns.collect::<Option<_>>()?;
        is_part.then(|| Self { partitioned_by, format: format.to_owned() })
    }
}

impl fmt::Display for Layout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "STORED AS {}", self.format.to_uppercase())?;
        match &self.partitioned_by[..] {
            [] => f.write_str(" without partitions"),
            columns => write!(f, " PARTITIONED BY ({})", columns.join(", ")),
        }
    }
}

/// The column in the name of a directory such as `day=2026-03-01`.
pub(super) fn partition_column(directory: &str) -> Option<&str> {
    let (column, _value) = directory.split_once('=')?;
    (!column.is_empty() && !column.starts_with(['_', '.'])).then_some(column)
}

/// The columns of the partition that a directory is, the outermost first: `day` for `visits/day=2026-03-01`.
#[must_use]
pub fn partition_columns(directory: &str) -> Vec<&str> {
    let names = directory.trim_end_matches('/').rsplit('/');
    let mut columns: Vec<_> = names.map_while(partition_column).collect();
    columns.reverse();
    columns
}
