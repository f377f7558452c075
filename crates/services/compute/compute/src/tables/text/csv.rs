//! The rows of a CSV file whose dialect is known.

mod detect;
mod header;
mod records;
mod sample;
mod survey;

use std::borrow::Cow;

use datafusion::arrow::array::new_null_array;
pub(super) use detect::detect;
use serde::{Deserialize, Serialize};
pub(super) use survey::Survey;

use self::records::{Records, Syntax};
use super::convert::check_nulls;
use super::read::{Place, Rows, Wanted};
use super::source::{Fault, Step};
use crate::tables::options::Options;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Dialect {
    syntax: Syntax,
    pub(super) has_header: bool,
    /// The values in a row.
    pub(super) columns: usize,
    /// The fields that a row may have. Those after `columns` are empty: the lines end with a delimiter.
    pub(super) fields: usize,
    /// Whether lines of nothing but delimiters are dropped. Spreadsheets save empty rows so.
    skips_empty_rows: bool,
}

impl Dialect {
    /// Appends the `columns` values of the next row to `cells`, and returns the offset of the row.
    fn next_row<'t>(
        &self,
        records: &mut Records<'t>,
        cells: &mut Vec<Cow<'t, str>>,
        options: &Options,
    ) -> Result<Option<usize>, Fault> {
        let before = cells.len();
        while let Some(at) = records.next(cells)? {
            let row = &cells[before..];
            if !(self.skips_empty_rows && is_empty_row(row)) {
                if self.fits(row, options) {
                    cells.resize(before + self.columns, Cow::Borrowed(""));
                    return Ok(Some(at));
                } else if !options.ignore_errors {
                    return Err(Fault::new(at, self.misfit(row.len())));
                }
            }
            cells.truncate(before);
        }
        Ok(None)
    }

    fn fits(&self, row: &[Cow<'_, str>], options: &Options) -> bool {
        match row.get(self.columns..) {
            Some(extra) => row.len() <= self.fields && extra.iter().all(|it| it.trim().is_empty()),
            None => options.null_padding,
        }
    }

    fn misfit(&self, fields: usize) -> String {
        let advice = if fields < self.columns {
            "null_padding => true fills such rows with NULL"
        } else {
            "put values that contain the delimiter in quotes"
        };
        format!(
            "the table has {} fields in a row, but this one has {fields} with delimiter => '{}': {advice}; \
             ignore_errors => true skips them, and skip => N skips lines above the table",
            self.columns,
            self.syntax.shown_delimiter()
        )
    }
}

/// A row of one empty field is `""`, which is how writers keep a NULL from becoming an empty line.
fn is_empty_row(row: &[Cow<'_, str>]) -> bool {
    row.len() > 1 && row.iter().all(|cell| cell.trim().is_empty())
}

pub(super) fn batch(
    text: &str,
    is_at_end: bool,
    dialect: &Dialect,
    places: &[Option<Place>],
    wanted: &Wanted,
) -> Step<Rows> {
    let mut records = Records::new(text, is_at_end, dialect.syntax);
    let (mut cells, mut starts, rows_max) =
        (Vec::new(), Vec::new(), wanted.rows_max(dialect.columns));
    while starts.len() < rows_max
        && let Some(at) = dialect.next_row(&mut records, &mut cells, &wanted.reading.options)?
    {
        starts.push(at);
    }
    if starts.is_empty() {
        return Ok((records.consumed(), None));
    }
    let mut columns = Vec::new();
    for (index, (field, place)) in wanted.fields.iter().zip(places).enumerate() {
        let values = match place {
            None => Ok(new_null_array(field.data_type(), starts.len())),
            Some(place) => {
                let texts = cells.iter().skip(place.field).step_by(dialect.columns);
                let texts =
                    texts.map(|it| Some(it.as_ref()).filter(|it| !wanted.spelling.is_null(it)));
                wanted.converter(index, place.notation).convert(texts, field.data_type())
            }
        };
        let values = values.and_then(|values| check_nulls(values, field));
        columns.push(values.map_err(|misfit| misfit.into_fault(field, &starts))?);
    }
    Ok((records.consumed(), Some(Rows { count: starts.len(), columns })))
}

/// Returns the length of the complete rows of a text, unless one is irregular in any way.
pub(super) fn regular_bytes(text: &str, dialect: &Dialect, options: &Options) -> Option<usize> {
    let (mut records, mut row) = (Records::new(text, false, dialect.syntax).strict(), Vec::new());
    while records.next(&mut row).ok()?.is_some() {
        dialect.fits(&row, options).then(|| row.clear())?;
    }
    Some(records.consumed())
}
