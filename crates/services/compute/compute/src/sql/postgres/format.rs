//! Expands `format(template, values...)` into a concatenation, which every node can compute.

use std::collections::BTreeSet;

use datafusion::sql::sqlparser::ast::{Expr, Value};

use crate::error::Error;

/// The expression for each kind of specifier, in which `$1` is the value. `concat` skips NULL.
///
/// `concat_ws` prints a boolean as `t`, which a cast does not, and its separator tells an empty text from NULL.
const SPECIFIERS: [(char, &str); 3] = [
    ('s', "$1"),
    ('I', "quote_ident(substr(nullif(concat_ws('x', '', $1), ''), 2))"),
    (
        'L',
        r"coalesce(regexp_replace('''' || regexp_replace(substr(nullif(concat_ws('x', '', $1), ''), 2), '[''\\]', '\&\&', 'g') || '''', '(?s)^.*\\', 'E\&'), 'NULL')",
    ),
];

/// The text of a value that a template uses more than once, in bytes. Each use is a copy, so nested calls would grow exponentially.
const REPEATED_BYTES_MAX: usize = 128;

/// Returns the arguments of `concat`. `expand` puts a value into one of [`SPECIFIERS`].
pub(super) fn parts(
    arguments: &[Expr],
    mut expand: impl FnMut(&str, Expr) -> Expr,
) -> Result<Vec<Expr>, Error> {
    let Some((Expr::Value(template), values)) = arguments.split_first() else {
        return Err(unsupported());
    };
    let template = template.value.clone().into_string().ok_or_else(unsupported)?;
    let text = |text: &str| Expr::value(Value::SingleQuotedString(text.to_owned()));
    let mut parts = Vec::new();
    let mut rest = template.as_str();
    let mut next_value = 0;
    let mut used = BTreeSet::new();
    while let Some((before, specifier)) = rest.split_once('%') {
        parts.push(text(before));
        if let Some(after) = specifier.strip_prefix('%') {
            parts.push(text("%"));
            rest = after;
            continue;
        }
        let (position, kind) = split_position(specifier);
        let expansion = SPECIFIERS.iter().find(|(letter, _)| kind.starts_with(*letter));
        let (_, expansion) = expansion.ok_or_else(unsupported)?;
        let index = position.map_or(next_value, |position| position - 1);
        let value = values.get(index).ok_or_else(|| {
            Error::invalid("format() has too few arguments: give one for each % in its template")
        })?;
        if !used.insert(index) && value.to_string().len() > REPEATED_BYTES_MAX {
            return Err(Error::invalid(
                "format() that repeats a long expression is not supported: compute it in a subquery",
            ));
        }
        parts.push(expand(expansion, value.clone()));
        next_value = index + 1;
        rest = &kind[1..];
    }
    parts.push(text(rest));
    Ok(parts)
}

/// Splits the `2$` from `2$s`. Positions count from 1.
fn split_position(specifier: &str) -> (Option<usize>, &str) {
    let split = specifier.split_once('$').and_then(|(digits, kind)| {
        let position = digits.parse().ok().filter(|position| *position > 0)?;
        Some((Some(position), kind))
    });
    split.unwrap_or((None, specifier))
}

fn unsupported() -> Error {
    Error::invalid(
        "this use of format() is not supported: its template must be a literal with %s, %I, %L and %%, without widths",
    )
}
