//! Words of commands that people copy into a shell.

use std::ops::RangeInclusive;

/// Characters that count as printable, but draw nothing: a joiner, fillers, the empty Braille pattern and variation selectors.
const BLANKS: [RangeInclusive<char>; 7] = [
    '\u{34f}'..='\u{34f}',
    '\u{115f}'..='\u{1160}',
    '\u{2800}'..='\u{2800}',
    '\u{3164}'..='\u{3164}',
    '\u{fe00}'..='\u{fe0f}',
    '\u{ffa0}'..='\u{ffa0}',
    '\u{e0100}'..='\u{e01ef}',
];

/// The text as one word of a shell, without characters that cannot be seen. Those need bash, zsh or a shell of POSIX 2024.
#[must_use]
pub fn quote(word: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_./:,=".contains(it);
    // In zsh, `=` begins an expansion.
    if !word.is_empty() && !word.starts_with('=') && word.chars().all(is_plain) {
        return word.to_owned();
    }
    let mut quoted = String::from("'");
    for character in word.chars() {
        match character {
            // In fish, a backslash escapes within quotes, too.
            '\'' | '\\' => quoted.extend(['\'', '\\', character, '\'']),
            _ if is_hidden(character) => {
                let bytes = character.to_string().into_bytes();
                let escapes: String = bytes.iter().map(|byte| format!("\\x{byte:02x}")).collect();
                quoted.push_str(&format!("'$'{escapes}''"));
            }
            _ => quoted.push(character),
        }
    }
    quoted + "'"
}

/// Whether a character cannot be seen, or changes how those around it look.
#[must_use]
pub fn is_hidden(character: char) -> bool {
    // After a letter, an accent is not escaped.
    character.is_control()
        || BLANKS.iter().any(|blanks| blanks.contains(&character))
        || (!character.is_ascii() && format!("a{character}").escape_debug().count() > 2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn a_shell_reads_the_words_that_were_quoted() {
        let words = ["n1", "", "a b", "it's", "$(echo a)", "`echo a`", "a;b", "~", "*", "a\\"];
        let script = format!("printf '%s|' {}", words.map(quote).join(" "));
        let printed = Command::new("/bin/sh").args(["-c", &script]).output().unwrap().stdout;
        assert_eq!(String::from_utf8(printed).unwrap(), words.join("|") + "|");
    }
}
