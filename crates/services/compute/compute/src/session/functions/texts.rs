//! Letter case as in a UTF-8 locale, and the texts of other values.
//!
//! A locale maps each character to one other, whatever stands beside it. DataFusion turns `ß` into `SS`, and a last `Σ` into `ς`.

use datafusion::arrow::array::{Array, ArrayRef, AsArray, LargeStringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::execution::{FunctionRegistry, SessionState};
use datafusion::functions::string;
use datafusion::logical_expr::{ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF};
use datafusion_pg_catalog::pg_catalog::quote_ident_udf::create_quote_ident_udf;

use super::Call;
use super::builtin::Parameter::{Bytes, Text};
use super::builtin::{self, Builtin};
use super::conversion::strictly;
use super::lists::{element_type, map_elements};
use super::wrapper::{Implementation, value_like, wrap, wrapped};
use crate::error::Error;
use crate::{json, numeric, text};

static CONVERT_FROM: Builtin = Builtin {
    names: &["convert_from"],
    overloads: &[(&[Bytes, Text], 2)],
    result: |_| DataType::Utf8,
    kernel: in_encoding,
};

static CONVERT_TO: Builtin = Builtin {
    names: &["convert_to"],
    overloads: &[(&[Text, Text], 2)],
    result: |_| DataType::Binary,
    kernel: in_encoding,
};

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    wrap(state, "initcap", Case::Title)?;
    wrap(state, "lower", Case::Lower)?;
    wrap(state, "upper", Case::Upper)?;
    state.register_udf(create_quote_ident_udf().into())?;
    wrap(state, "quote_ident", QuoteName)?;
    builtin::register(state, &[&CONVERT_FROM, &CONVERT_TO])
}

pub(in crate::session) fn lower(text: Expr) -> Expr {
    wrapped(string::lower(), Case::Lower).call(vec![text])
}

/// The library quotes keywords, but not every name with a capital or another letter.
#[derive(PartialEq, Eq, Hash, Debug)]
struct QuoteName;

impl Implementation for QuoteName {
    fn invoke(&self, inner: &ScalarUDF, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let names = cast(&call.args[0].to_array(1)?, &DataType::Utf8View)?;
        let results = inner.invoke_with_args(call.clone())?.to_array(names.len())?;
        let results = cast(&results, &DataType::Utf8View)?;
        let quote = |(name, result): (Option<&str>, Option<&str>)| {
            let name = name?;
            let is_plain = name.starts_with(|first: char| !first.is_ascii_digit())
                && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
            if is_plain {
                Some(result?.to_owned())
            } else {
                Some(format!("\"{}\"", name.replace('"', "\"\"")))
            }
        };
        let quoted: LargeStringArray =
            names.as_string_view().iter().zip(results.as_string_view()).map(quote).collect();
        value_like(strictly(&quoted, call.return_type())?, &call.args)
    }
}

/// Prints values as `concat` does. If the result is a list, it prints the elements.
pub(super) fn print(call: &Call) -> Result<ArrayRef> {
    check_has_text(call.arguments[0].values.data_type())?;
    let printed =
        |values: &ArrayRef| strictly(&text::printed(values, &call.zone)?, &DataType::Utf8);
    let values = &json::plain_text(&call.arguments[0].values)?;
    if call.result.is_list() { map_elements(values, &printed) } else { printed(values) }
}

pub(super) fn check_has_text(data_type: &DataType) -> Result<(), Error> {
    match element_type(data_type) {
        DataType::Struct(fields) => {
            fields.iter().try_for_each(|field| check_has_text(field.data_type()))
        }
        element => numeric::check_has_text(element),
    }
}

/// Texts are in UTF-8, so Arrow's cast of the result does the work.
fn in_encoding(call: &Call) -> Result<ArrayRef> {
    let is_utf8 = |name: &str| name.replace('-', "").eq_ignore_ascii_case("utf8");
    if !call.arguments[1].is_constant
        || !call.texts(1)?.iter().all(|name| name.is_some_and(is_utf8))
    {
        let text = "a conversion with another encoding than the constant 'UTF8' is not supported";
        return Err(Error::invalid(text).into());
    }
    Ok(call.arguments[0].values.clone())
}

#[derive(PartialEq, Eq, Hash, Debug)]
enum Case {
    Lower,
    Upper,
    Title,
}

impl Implementation for Case {
    fn invoke(&self, inner: &ScalarUDF, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let values = call.args[0].to_array(1)?;
        if is_ascii(&values) {
            return inner.invoke_with_args(call);
        }
        let texts = cast(&values, &DataType::Utf8View)?;
        let texts = texts.as_string_view().iter();
        let changed: LargeStringArray = texts.map(|text| Some(self.apply(text?))).collect();
        value_like(strictly(&changed, call.return_type())?, &call.args)
    }
}

impl Case {
    fn apply(&self, text: &str) -> String {
        let mut is_in_word = false;
        let changed = text.chars().map(|character| {
            let is_upper = *self == Self::Upper || *self == Self::Title && !is_in_word;
            is_in_word = character.is_alphabetic() || character.is_ascii_digit();
            if is_upper { to_upper(character) } else { to_lower(character) }
        });
        changed.collect()
    }
}

fn is_ascii(values: &ArrayRef) -> bool {
    match values.data_type() {
        DataType::Utf8 => values.as_string::<i32>().is_ascii(),
        DataType::LargeUtf8 => values.as_string::<i64>().is_ascii(),
        DataType::Utf8View => values.as_string_view().is_ascii(),
        DataType::Dictionary(..) => is_ascii(values.as_any_dictionary().values()),
        _ => true,
    }
}

fn to_lower(character: char) -> char {
    character.to_lowercase().next().unwrap_or(character)
}

fn to_upper(character: char) -> char {
    let mut upper = character.to_uppercase();
    let distance = match (upper.len(), u32::from(character)) {
        (1, _) => return upper.next().unwrap_or(character),
        // Greek letters with an iota below them.
        (_, 0x1F80..=0x1F87 | 0x1F90..=0x1F97 | 0x1FA0..=0x1FA7) => 8,
        (_, 0x1FB3 | 0x1FC3 | 0x1FF3) => 9,
        _ => 0,
    };
    char::from_u32(u32::from(character) + distance).unwrap_or(character)
}
