//! Writes commands that people copy into a shell.

/// The text as one word of a POSIX shell.
pub(crate) fn quote(text: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/._-".contains(letter);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn a_shell_reads_the_words_that_were_quoted() {
        let words = ["n1", "", "a b", "it's", "$(echo a)", "`echo a`", "a;b", "~", "*", "a\nb\\"];
        let script = format!("printf '%s|' {}", words.map(quote).join(" "));
        let printed = Command::new("sh").args(["-c", &script]).output().unwrap().stdout;
        assert_eq!(String::from_utf8(printed).unwrap(), words.join("|") + "|");
    }
}
