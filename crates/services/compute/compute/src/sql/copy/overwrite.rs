//! The option `overwrite` of a `COPY`.

use datafusion::arrow::datatypes::Schema;

use super::sink::Sink;
use super::target::Target;
use crate::error::Error;
use crate::storage::{Extent, Layout, OutputKind, Overwrite, partition_columns};

/// Reads the option's value. Other systems disagree on what `true` means for partitions, and a wrong guess deletes a table.
pub(super) fn extent(value: &str, is_partitioned: bool) -> Result<Option<Extent>, Error> {
    match (value.to_lowercase().as_str(), is_partitioned) {
        ("false", _) => Ok(None),
        ("true", false) => Ok(Some(Extent::Unpartitioned)),
        ("all", _) => Ok(Some(Extent::All)),
        ("partitions", true) => Ok(Some(Extent::Partitions)),
        ("true", true) => Err(Error::invalid(
            "with PARTITIONED BY, say what is replaced: OPTIONS (overwrite partitions) replaces only the \
             partitions that the query has rows for, and OPTIONS (overwrite all) deletes the others too",
        )),
        ("partitions", false) => Err(Error::invalid(
            "overwrite partitions needs PARTITIONED BY: add that, or name one partition as the output and \
             write OPTIONS (overwrite true)",
        )),
        _ => Err(Error::invalid("the option overwrite is true, false, partitions or all")),
    }
}

/// How rows with this schema replace the output at a URL; `None` if they do not.
pub(super) fn of(
    url: &str,
    target: &Target,
    sink: &Sink,
    schema: &Schema,
) -> Result<Option<Overwrite>, Error> {
    let Some(extent) = target.overwrite else { return Ok(None) };
    let name = |column: &usize| schema.field(*column).name().clone();
    let is_in_url = |name: &String| {
        partition_columns(url).iter().any(|column| column.eq_ignore_ascii_case(name))
    };
    // Queries would take the column from the files, and find NULL in those of other partitions.
    if let Some(column) = sink.file_columns.iter().map(name).find(is_in_url)
        && target.kind == OutputKind::Directory
        && !target.keeps_partition_columns
    {
        return Err(Error::invalid(format!(
            "the name of the partition gives {column} its value: leave that column out of the query, or name the \
             table as the output and write PARTITIONED BY ({column}) OPTIONS (overwrite partitions)"
        )));
    }
    let partitioned_by = sink.partition_columns.iter().map(name).collect();
    let layout = Layout { partitioned_by, format: target.format.kind().name().to_owned() };
    Ok(Some(Overwrite { extent, layout }))
}
