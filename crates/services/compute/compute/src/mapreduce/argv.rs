//! Splits command lines into arguments, without a shell.
//!
//! The rules are those of Hadoop Streaming: whitespace separates arguments, and text between `'` or
//! `"` keeps its spaces. Nothing is expanded, so a pipe or a variable is an ordinary argument.

use super::limits::ARGUMENTS_MAX;

/// Why a command line is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum CommandError {
    /// It names no program.
    #[error("the command is empty; name a program and its arguments")]
    Empty,
    /// A quote is not closed.
    #[error("the quote {0} is not closed; close it, or put it in quotes of the other kind")]
    OpenQuote(char),
    /// It has more than [`ARGUMENTS_MAX`] arguments.
    #[error("the command has more than {ARGUMENTS_MAX} arguments")]
    TooMany,
    /// It contains a zero byte, which is impossible in an argument.
    #[error("the command contains a zero byte, which no argument can")]
    ZeroByte,
}

/// Returns the arguments of a command line, the program first.
///
/// # Errors
///
/// [`CommandError`] if the command line is invalid.
pub(super) fn split_command(text: &str) -> Result<Vec<String>, CommandError> {
    if text.contains('\0') {
        return Err(CommandError::ZeroByte);
    }
    let arguments = split_arguments(text)?;
    match arguments.first() {
        None => Err(CommandError::Empty),
        Some(program) if program.is_empty() => Err(CommandError::Empty),
        Some(_) if arguments.len() > ARGUMENTS_MAX => Err(CommandError::TooMany),
        Some(_) => Ok(arguments),
    }
}

fn split_arguments(text: &str) -> Result<Vec<String>, CommandError> {
    let mut arguments = Vec::new();
    let mut current: Option<String> = None;
    let mut quote: Option<char> = None;
    for letter in text.chars() {
        match quote {
            Some(open) if letter == open => quote = None,
            Some(_) => current.get_or_insert_default().push(letter),
            None if letter == '\'' || letter == '"' => {
                quote = Some(letter);
                // Two quotes with nothing between them are an empty argument.
                current.get_or_insert_default();
            }
            None if letter.is_ascii_whitespace() => arguments.extend(current.take()),
            None => current.get_or_insert_default().push(letter),
        }
    }
    if let Some(open) = quote {
        return Err(CommandError::OpenQuote(open));
    }
    arguments.extend(current);
    Ok(arguments)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn split(text: &str) -> Vec<String> {
        split_command(text).unwrap()
    }

    #[test]
    fn arguments_stand_between_spaces() {
        assert_eq!(split("  cut -f 1\t-d\n, "), ["cut", "-f", "1", "-d", ","]);
    }

    #[test]
    fn quotes_keep_spaces_and_the_other_quote() {
        assert_eq!(split(r#"awk '{ print "a b" }'"#), ["awk", r#"{ print "a b" }"#]);
        assert_eq!(split(r#"echo "it's" x'y z'w ''"#), ["echo", "it's", "xy zw", ""]);
    }

    #[test]
    fn nothing_is_expanded() {
        assert_eq!(split(r"sed s/\t/$HOME/ | wc"), ["sed", r"s/\t/$HOME/", "|", "wc"]);
    }

    #[test]
    fn what_cannot_be_run_is_refused() {
        assert_eq!(split_command("  "), Err(CommandError::Empty));
        assert_eq!(split_command("'' x"), Err(CommandError::Empty));
        assert_eq!(split_command("awk 'x"), Err(CommandError::OpenQuote('\'')));
        assert_eq!(split_command("a\0b"), Err(CommandError::ZeroByte));
        assert_eq!(split_command(&"x ".repeat(1025)), Err(CommandError::TooMany));
    }

    proptest! {
        #[test]
        fn quoted_arguments_come_back_as_they_were(
            arguments in proptest::collection::vec("[^'\0]*", 0..8)
        ) {
            let text = arguments.iter().map(|a| format!(" '{a}'")).collect::<String>();
            let all = split_command(&format!("program{text}")).unwrap();
            prop_assert_eq!(&all[1..], &arguments[..]);
        }
    }
}
