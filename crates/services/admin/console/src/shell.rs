//! Commands that people copy into a shell.

use synod_text::{is_hidden, quote};

/// Joins words so that a shell passes each on as it is. The line has no character that cannot be seen.
pub(crate) fn line(words: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    words.into_iter().map(|word| quote(word.as_ref())).collect::<Vec<_>>().join(" ")
}

/// The last words of a command that name something, which is never taken for a flag.
pub(crate) fn name(name: &str) -> Vec<String> {
    let end_of_flags = name.starts_with('-').then(|| "--".to_owned());
    end_of_flags.into_iter().chain([name.to_owned()]).collect()
}

/// The same for a key, which may be any bytes.
pub(crate) fn key(key: &[u8]) -> Vec<String> {
    // For `synod lock`, what follows `--` is a command.
    match std::str::from_utf8(key) {
        Ok(text) if !text.starts_with('-') && !text.chars().any(is_hidden) => name(text),
        _ => vec!["--hex".to_owned(), hex::encode(key)],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::process::Command;

    #[test]
    fn a_key_is_never_a_flag() {
        assert_eq!(line(key(b"a/b")), "a/b");
        assert_eq!(line(key(b"--all")), "--hex 2d2d616c6c");
        assert_eq!(line(key(b"a\n\xff")), "--hex 610aff");
        assert_eq!(line(name("--all")), "-- --all");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        #[ignore = "slow set: needs bash"]
        fn a_shell_gets_the_words_back(
            words in prop::collection::vec("[ -~\n\t\u{1b}\u{202e}é]{0,12}", 1..30),
        ) {
            let line = line(&words);
            prop_assert!(!line.chars().any(is_hidden));
            let directory = std::env::temp_dir();
            let script = format!("printf '%s\\0' {line}");
            let ran = Command::new("bash").args(["-r", "-c", &script]).current_dir(directory).output();
            prop_assert_eq!(ran?.stdout, (words.join("\0") + "\0").into_bytes());
        }
    }
}
