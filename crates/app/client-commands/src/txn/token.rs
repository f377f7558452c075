//! Splits a condition or an operation into words and signs.

use synod_cli::problem::Problem;

/// A token.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Token {
    /// A word. If it was quoted, it is never an option or a keyword.
    Word {
        /// The word, without quotes and escapes.
        bytes: Vec<u8>,
        /// Whether it was quoted.
        quoted: bool,
    },
    /// One of `( ) = != < >`.
    Sign(&'static str),
}

const SIGNS: [&str; 6] = ["(", ")", "!=", "=", "<", ">"];

/// Splits `text` into tokens. `signs` tells whether signs end an unquoted word, as in conditions;
/// in operations, values may contain them.
pub(super) fn tokens(text: &str, signs: bool) -> Result<Vec<Token>, Problem> {
    let mut tokens = Vec::new();
    // The argument may be a file's content, as in `--then "$(cat file)"`.
    let mut rest = text.trim_start_matches('\u{feff}').trim_start();
    while !rest.is_empty() {
        let sign = SIGNS.into_iter().find(|sign| signs && rest.starts_with(sign));
        if let Some(sign) = sign {
            tokens.push(Token::Sign(sign));
            rest = &rest[sign.len()..];
        } else if let Some(inner) = rest.strip_prefix('"') {
            let (bytes, after) = quoted(inner).map_err(|why| syntax_error(text, why))?;
            tokens.push(Token::Word { bytes, quoted: true });
            rest = after;
        } else {
            let ends = |c: char| c.is_whitespace() || (signs && "()=!<>".contains(c));
            let length = rest.find(ends).unwrap_or(rest.len());
            if length == 0 {
                return Err(syntax_error(text, "`!` is not a comparison; use `!=`"));
            }
            let bytes = rest.as_bytes()[..length].to_vec();
            tokens.push(Token::Word { bytes, quoted: false });
            rest = &rest[length..];
        }
        rest = rest.trim_start();
    }
    Ok(tokens)
}

/// Returns a usage error about `text`.
pub(super) fn syntax_error(text: &str, why: &str) -> Problem {
    Problem::Usage(format!("`{text}`: {why}; see `synod txn --help`"))
}

/// Parses a quoted word after its opening quote. Returns its bytes, and the text after the closing
/// quote.
fn quoted(text: &str) -> Result<(Vec<u8>, &str), &'static str> {
    let mut bytes = Vec::new();
    let mut rest = text;
    loop {
        let stop = rest.find(['"', '\\']).ok_or("a quote is not closed")?;
        bytes.extend_from_slice(&rest.as_bytes()[..stop]);
        if rest[stop..].starts_with('"') {
            return Ok((bytes, &rest[stop + 1..]));
        }
        let (byte, after) = escaped(&rest[stop + 1..])?;
        bytes.push(byte);
        rest = after;
    }
}

/// Parses an escape after its backslash. Returns its byte, and the text that follows.
fn escaped(text: &str) -> Result<(u8, &str), &'static str> {
    let simple = match text.as_bytes().first() {
        Some(b'n') => Some(b'\n'),
        Some(b't') => Some(b'\t'),
        Some(&byte @ (b'"' | b'\\')) => Some(byte),
        _ => None,
    };
    if let Some(byte) = simple {
        return Ok((byte, &text[1..]));
    }
    let digits = text.strip_prefix('x').and_then(|text| text.get(..2));
    let byte = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
    byte.map(|byte| (byte, &text[3..])).ok_or("the escapes are \\\" \\\\ \\n \\t \\xNN")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_marks_of_an_editor_are_no_part_of_a_word() {
        assert_eq!(tokens("\u{feff}put a 1\r", false), tokens("put a 1", false));
    }
}
