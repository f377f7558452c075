//! DataFusion's `regexp_match` omits the groups that took no part in the match, which shifts the later ones. Its `regexp_replace`
//! knows neither `\&` nor `\\`.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use datafusion::arrow::array::{
    ArrayRef, AsArray, ListBuilder, StringViewArray, StringViewBuilder,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::error::Result;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};
use regex::Regex;

use super::wrapper::{Implementation, value_like, wrap};
use crate::error::Error;

/// The most compiled patterns that a call keeps. Each row may have its own, and one may take megabytes.
const CACHED_PATTERNS_MAX: usize = 16;

pub(super) fn register(state: &mut SessionState) -> Result<()> {
    wrap(state, "regexp_match", Match)?;
    wrap(state, "regexp_replace", Replace)
}

#[derive(PartialEq, Eq, Hash, Debug)]
struct Match;

impl Implementation for Match {
    fn invoke(&self, inner: &ScalarUDF, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if call.return_type().is_null() {
            return inner.invoke_with_args(call);
        }
        let arguments = ColumnarValue::values_to_arrays(&call.args)?;
        let arguments = arguments.iter().map(as_texts).collect::<Result<Vec<_>>>()?;
        let mut flags = arguments.get(2).map(StringViewArray::iter);
        let mut patterns = Patterns::default();
        let mut matches = ListBuilder::new(StringViewBuilder::new());
        for (text, pattern) in arguments[0].iter().zip(&arguments[1]) {
            let flags = flags.as_mut().map_or(Some(""), |flags| flags.next().flatten());
            let (Some(text), Some(pattern), Some(flags)) = (text, pattern, flags) else {
                matches.append_null();
                continue;
            };
            matches.append_option(groups(patterns.compiled(pattern, flags)?, text));
        }
        value_like(cast(&matches.finish(), call.return_type())?, &call.args)
    }
}

/// The groups of the first match, or all of it if the pattern has no groups.
fn groups<'a>(pattern: &Regex, text: &'a str) -> Option<Vec<Option<&'a str>>> {
    let found = pattern.captures(text)?;
    let first = if found.len() > 1 { 1 } else { 0 };
    Some(found.iter().skip(first).map(|group| Some(group?.as_str())).collect())
}

/// Compiled patterns, by their text and their flags.
#[derive(Default)]
struct Patterns<'a>(HashMap<(&'a str, &'a str), Regex>);

impl<'a> Patterns<'a> {
    fn compiled(&mut self, pattern: &'a str, flags: &'a str) -> Result<&Regex> {
        if self.0.len() > CACHED_PATTERNS_MAX {
            self.0.clear();
        }
        Ok(match self.0.entry((pattern, flags)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => place.insert(compile(pattern, flags)?),
        })
    }
}

fn compile(pattern: &str, flags: &str) -> Result<Regex, Error> {
    if flags.contains('g') {
        return Err(Error::invalid(
            "regexp_match() with the flag g is not supported: it returns the first match",
        ));
    }
    let prefix = if flags.is_empty() { String::new() } else { format!("(?{flags})") };
    Regex::new(&(prefix + pattern))
        .map_err(|error| Error::invalid(format!("regexp_match() has an invalid pattern: {error}")))
}

#[derive(PartialEq, Eq, Hash, Debug)]
struct Replace;

impl Implementation for Replace {
    fn invoke(&self, inner: &ScalarUDF, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if let Some(written) = call.args.get_mut(2).filter(|value| value.data_type().is_string()) {
            let texts = as_texts(&written.to_array(1)?)?;
            let translated: StringViewArray =
                texts.iter().map(|text| text.map(translate_escapes)).collect();
            let translated = cast(&translated, &written.data_type())?;
            *written = value_like(translated, std::slice::from_ref(written))?;
        }
        inner.invoke_with_args(call)
    }
}

/// Spells `\&` and `\\` in a replacement as DataFusion understands them.
fn translate_escapes(replacement: &str) -> String {
    let parts = replacement.split(r"\\").map(|part| part.replace(r"\&", "${0}"));
    Vec::from_iter(parts).join(r"\")
}

fn as_texts(values: &ArrayRef) -> Result<StringViewArray> {
    Ok(cast(values, &DataType::Utf8View)?.as_string_view().clone())
}
