//! Keeps the text of CSV results from being run or converted by a spreadsheet.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;

/// Without it, Excel does not read a file as UTF-8.
pub const BYTE_ORDER_MARK: &str = "\u{feff}";

/// Whether a spreadsheet would run a value or the name of a column.
#[must_use]
pub fn has_formula(rows: &RecordBatch) -> bool {
    rows.schema_ref().fields().iter().any(|it| is_formula(it.name()))
        || rows.columns().iter().filter_map(texts).any(|it| it.iter().flatten().any(is_formula))
}

/// Puts an apostrophe before each text that a spreadsheet would not keep as text.
///
/// # Errors
/// The rows have no columns.
pub fn as_text(rows: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let columns = rows.columns().iter().map(|column| match texts(column) {
        Some(texts) => Arc::new(StringArray::from_iter(texts.iter().map(|it| it.map(marked)))),
        None => column.clone(),
    });
    RecordBatch::try_from_iter(
        rows.schema_ref().fields().iter().map(|it| marked(it.name())).zip(columns),
    )
}

fn texts(column: &ArrayRef) -> Option<StringArray> {
    let values = if let DataType::Dictionary(_, values) = column.data_type() {
        values
    } else {
        column.data_type()
    };
    values.is_string().then(|| Some(cast(column, &DataType::Utf8).ok()?.as_string().clone()))?
}

fn is_formula(text: &str) -> bool {
    let rest = text.trim_start().strip_prefix(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    rest.is_some_and(|it| !it.is_empty()) && !text.trim().parse().is_ok_and(f64::is_finite)
}

fn marked(text: &str) -> Cow<'_, str> {
    const MONTHS: &str =
        " january february march april may june july august september october november december";
    // Such as 007, 1e5, 3/4, 5 pm and SEPT2.
    let is_of_number = |word: &str| {
        ["", "e", "t", "z", "am", "pm"].contains(&word)
            || word.len() >= 3 && MONTHS.contains(&format!(" {word}"))
    };
    let lower = text.trim().to_lowercase();
    let is_number = lower.contains(|it: char| it.is_ascii_digit())
        && lower.split(|it: char| !it.is_alphabetic()).all(is_of_number);
    let is_changed = is_formula(text)
        || is_number
        || ["true", "false"].contains(&&*lower)
        || text.starts_with(['\'', '\t', '\r']);
    if is_changed { format!("'{text}").into() } else { text.into() }
}

#[test]
fn only_text_that_would_change_is_marked() {
    for text in
        ["=1+1", " @SUM(A1)", "-2+3", "+4930123", "007", "1e5", "3/4", "SEPT2", "TRUE", "'a"]
    {
        assert_eq!(marked(text), format!("'{text}"));
    }
    for text in ["", "-", "a=b", "May", "12 Main Street", "ann@example.org"] {
        assert_eq!(marked(text), text);
    }
    assert!(is_formula("-2+3") && !is_formula("-2.5"));
}
