//! The calls that make texts of other values.

use std::mem::take;

use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{BinaryExpr, Expr, lit};

use crate::error::Error;
use crate::session::corrections::rewriter::Rewriter;
use crate::session::corrections::times::text_of;
use crate::session::functions::{
    Function, REGEXP_REPLACE, element_type, has_own_text, with_element_type,
};

/// The functions of texts to which DataFusion also passes timestamps.
const CASTING_TO_TEXT: [&str; 12] = [
    "character_length",
    "find_in_set",
    "left",
    "levenshtein",
    "lpad",
    "overlay",
    "reverse",
    "right",
    "rpad",
    "string_agg",
    "substr_index",
    "translate",
];

impl Rewriter<'_> {
    /// A timestamp may have been read from a text with another form, which such a call would not see.
    pub(super) fn check_texts(&self, function: &str, arguments: &[Expr]) -> Result<(), Error> {
        let Some(first) = arguments.first().filter(|_| CASTING_TO_TEXT.contains(&function)) else {
            return Ok(());
        };
        match self.type_of(first) {
            DataType::Timestamp(..) => Err(Error::invalid(format!(
                "{function}() of a timestamp is not supported: use to_char or a cast to text; to read a file's column as text, write read_json(..., types => 'COLUMN VARCHAR')"
            ))),
            bytes if bytes.is_binary() && function == "string_agg" => Err(Error::invalid(
                "string_agg() of bytes is not supported: use encode() or convert_from() first",
            )),
            _ => Ok(()),
        }
    }

    /// In `||`, a quoted literal beside bytes stands for bytes. Beside any other text, the bytes are printed.
    pub(super) fn join_bytes_and_text(&self, joined: &mut BinaryExpr) -> Result<()> {
        let (bytes, text) = match self.type_of(&joined.right) {
            found if found.is_binary() => (&mut joined.right, &mut joined.left),
            _ if matches!(&*joined.left, Expr::BinaryExpr(chain) if !self.type_of(&chain.right).is_binary()) =>
            {
                return Ok(());
            }
            _ => (&mut joined.left, &mut joined.right),
        };
        if !self.type_of(bytes).is_binary() || !self.type_of(text).is_string() {
            return Ok(());
        }
        if text_of(text).is_some() {
            **text = self.call(Function::Convert, [take(text)], &DataType::Binary)?;
        } else {
            **bytes = self.call(Function::Convert, [take(bytes)], &DataType::Utf8)?;
        }
        Ok(())
    }

    /// Returns what replaces a call, or only changes its arguments.
    pub(super) fn replace_text_call(&self, call: &mut ScalarFunction) -> Result<Option<Expr>> {
        match (call.func.name(), &mut call.args[..]) {
            ("encode", [_, format]) if text_of(format) == Some("base64") => {
                *format = lit("base64pad");
                let line = call.func.call(take(&mut call.args));
                return Ok(Some(REGEXP_REPLACE.call([
                    line,
                    lit("[^=]{76}"),
                    lit("\\&\n"),
                    lit("g"),
                ])));
            }
            ("decode", [text, format])
                if text_of(format) == Some("base64") && self.type_of(text).is_string() =>
            {
                *format = lit("base64pad");
                *text = REGEXP_REPLACE.call([take(text), lit("[ \t\r\n]+"), lit(""), lit("g")]);
            }
            ("array_to_string", [array, ..]) => {
                let found = self.type_of(array);
                if found.is_list() && needs_printing(element_type(&found)) {
                    let texts = with_element_type(&found, DataType::Utf8);
                    *array = self.call(Function::Print, [take(array)], &texts)?;
                }
            }
            ("concat" | "concat_ws", values) => {
                for value in values.iter_mut().filter(|value| needs_printing(&self.type_of(value)))
                {
                    *value = self.call(Function::Print, [take(value)], &DataType::Utf8)?;
                }
            }
            _ => {}
        }
        Ok(None)
    }
}

fn needs_printing(data_type: &DataType) -> bool {
    *data_type == DataType::Boolean || data_type.is_decimal() || has_own_text(data_type)
}
