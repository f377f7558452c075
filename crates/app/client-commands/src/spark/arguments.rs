//! The command line of spark-submit: its options, then the application and its arguments. Pure.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

/// The options of spark-submit that take no value.
const SWITCHES: [&str; 8] = [
    "--help",
    "-h",
    "--load-spark-defaults",
    "--supervise",
    "--usage-error",
    "--verbose",
    "-v",
    "--version",
];

/// The arguments as the user gave them.
pub(super) struct Arguments<'a> {
    words: &'a [OsString],
    /// Names and values; a switch has an empty value.
    options: Vec<(&'a OsStr, &'a OsStr)>,
    /// The number of words that the complete options take.
    options_end: usize,
}

impl<'a> Arguments<'a> {
    /// Accepts anything: Spark reports what is wrong.
    pub(super) fn parse(words: &'a [OsString]) -> Self {
        let (mut options, mut rest) = (Vec::new(), words);
        while let Some((option, length)) = first_option(rest) {
            options.push(option);
            rest = &rest[length..];
        }
        Self { words, options, options_end: words.len() - rest.len() }
    }

    /// Each value of an option.
    pub(super) fn values(&self, name: &str) -> impl Iterator<Item = &'a OsStr> {
        self.options.iter().filter(move |(given, _)| *given == name).map(|(_, value)| *value)
    }

    /// The value that counts, which is the last.
    pub(super) fn value(&self, name: &str) -> Option<&'a OsStr> {
        self.values(name).last()
    }

    /// The settings of `--conf`, in their order.
    pub(super) fn settings(&self) -> impl Iterator<Item = (String, String)> {
        let given = self.options.iter().filter(|(name, _)| *name == "--conf" || *name == "-c");
        given.filter_map(|(_, setting)| {
            let (name, value) = setting.to_str()?.split_once('=')?;
            Some((name.to_owned(), value.to_owned()))
        })
    }

    /// All words, with more options after the user's.
    pub(super) fn with_options(&self, more: Vec<OsString>) -> Vec<OsString> {
        let (options, application) = self.words.split_at(self.options_end);
        [options, &more, application].concat()
    }
}

/// The option that the words begin with, and how many of them it takes.
fn first_option(words: &[OsString]) -> Option<((&OsStr, &OsStr), usize)> {
    let word = words.first().filter(|word| word.as_bytes().starts_with(b"-"))?;
    let bytes = word.as_bytes();
    if let Some(at) = bytes.iter().position(|byte| *byte == b'=') {
        return Some(((OsStr::from_bytes(&bytes[..at]), OsStr::from_bytes(&bytes[at + 1..])), 1));
    }
    if SWITCHES.iter().any(|switch| word == switch) {
        return Some(((word, OsStr::new("")), 1));
    }
    Some(((word, words.get(1)?), 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn the_options_end_at_the_application() {
        let given =
            words("-v --master=a --master b -c x=1=2 --conf=y=3 job.py --master c --conf z=4");
        let arguments = Arguments::parse(&given);
        assert_eq!(arguments.value("--master"), Some("b".as_ref()));
        let settings: Vec<_> = arguments.settings().collect();
        assert_eq!(settings, [("x".into(), "1=2".into()), ("y".into(), "3".into())]);
        let extended = arguments.with_options(words("--files f"));
        assert_eq!(extended[6..9], words("--conf=y=3 --files f"));
        assert_eq!(extended[9..], given[7..]);
    }

    #[test]
    fn an_option_without_its_value_does_not_take_an_added_one() {
        let given = words("--verbose --name");
        let extended = Arguments::parse(&given).with_options(words("--files f"));
        assert_eq!(extended, words("--verbose --files f --name"));
    }
}
