//! Formats rows like psql: centred headings, right-aligned numbers, and the number of rows.

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::util::display::ArrayFormatter;
use std::fmt::Alignment;
use synod_cli::output::pad;
use unicode_width::UnicodeWidthStr;

/// The cells received so far, as text.
#[derive(Debug, Default)]
pub(super) struct Table {
    rows: Vec<Vec<String>>,
}

impl Table {
    pub(super) fn take(&mut self, batch: &RecordBatch) -> Result<(), ArrowError> {
        let columns = batch.columns().iter().map(|array| synod_compute::numeric::formatter(array));
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        for row in 0..batch.num_rows() {
            let cell =
                |column: &ArrayFormatter<'_>| Ok(readable(&column.value(row).try_to_string()?));
            let cells = columns.iter().map(cell).collect::<Result<_, ArrowError>>()?;
            self.rows.push(cells);
        }
        Ok(())
    }

    pub(super) fn render(&self, schema: &Schema) -> String {
        let headings: Vec<String> =
            schema.fields().iter().map(|field| readable(field.name())).collect();
        let is_number: Vec<bool> =
            schema.fields().iter().map(|field| field.data_type().is_numeric()).collect();
        let widths = self.widths(&headings);
        let mut out = line(
            headings.iter().zip(&widths).map(|(text, width)| pad(text, *width, Alignment::Center)),
        );
        out += &widths.iter().map(|width| "-".repeat(width + 2)).collect::<Vec<_>>().join("+");
        out.push('\n');
        for row in &self.rows {
            let cells = row.iter().zip(&widths).zip(&is_number);
            out += &line(cells.map(|((text, width), is_number)| {
                pad(text, *width, if *is_number { Alignment::Right } else { Alignment::Left })
            }));
        }
        let plural = if self.rows.len() == 1 { "" } else { "s" };
        out + &format!("({} row{plural})\n", self.rows.len())
    }

    fn widths(&self, headings: &[String]) -> Vec<usize> {
        let width = |column: usize| {
            let cells = self.rows.iter().map(|row| row[column].width());
            cells.chain([headings[column].width()]).max().unwrap_or(0)
        };
        (0..headings.len()).map(width).collect()
    }
}

fn line(cells: impl Iterator<Item = String>) -> String {
    let cells: Vec<String> = cells.collect();
    format!(" {}", cells.join(" | ")).trim_end().to_owned() + "\n"
}

/// Escapes control characters, which could break the line or control the terminal.
fn readable(text: &str) -> String {
    let escaped = |one: char| {
        if one.is_control() { one.escape_default().to_string() } else { one.to_string() }
    };
    text.chars().map(escaped).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use datafusion::arrow::array::{ArrayRef, Int64Array, StringArray};
    use std::sync::Arc;

    #[test]
    fn rows_look_as_in_psql() {
        let ids: ArrayRef = Arc::new(Int64Array::from(vec![Some(1), None, Some(300)]));
        let names: ArrayRef = Arc::new(StringArray::from(vec!["a", "long name", "tab\there"]));
        let batch = RecordBatch::try_from_iter([("id", ids), ("name", names)]).unwrap();
        let mut table = Table::default();
        table.take(&batch).unwrap();
        let expected = " id  |   name\n-----+-----------\n   1 | a\n     | long name\n 300 | tab\\there\n(3 rows)\n";
        assert_eq!(table.render(&batch.schema()), expected);
    }

    #[test]
    fn one_row_is_no_rows() {
        let one: ArrayRef = Arc::new(Int64Array::from(vec![1]));
        let batch = RecordBatch::try_from_iter([("n", one)]).unwrap();
        let mut table = Table::default();
        assert_eq!(table.render(&batch.schema()), " n\n---\n(0 rows)\n");
        table.take(&batch).unwrap();
        assert_eq!(table.render(&batch.schema()), " n\n---\n 1\n(1 row)\n");
    }
}
