//! Reads etcd's configuration file, YAML or JSON, as a list of flags. Pure.
//!
//! # Invariants
//! Text reaches its flag as it was typed: a name `no` or a token `12e3` does not become `false` or
//! `12000`.

use serde_json::{Number, Value};
use serde_saphyr::{DuplicateKeyPolicy, NonFiniteFloatPolicy, Spanned};
use std::collections::BTreeMap;

/// Flags whose value in the file is a number of nanoseconds.
const DURATIONS: &[&str] = &["watch-progress-notify-interval"];

/// The other flags whose value is a number, in any of YAML's forms. Helm writes `8.589934592e+09`.
const NUMBERS: &[&str] = &[
    "auth-token-ttl",
    "bcrypt-cost",
    "election-timeout",
    "heartbeat-interval",
    "max-request-bytes",
    "max-txn-ops",
    "quota-backend-bytes",
];

/// One document of a file; `None` if it is empty.
type Document = Option<BTreeMap<String, Spanned<Value>>>;

/// Returns the flags that the file sets, by their names on the command line.
///
/// # Errors
/// Returns a message that names the line or the key.
pub fn read(text: &str) -> Result<Vec<(String, String)>, String> {
    let text = indented_with_spaces(text);
    let mut flags = Vec::new();
    for (key, value) in parse(&text)?.into_iter().flatten().flatten() {
        // Go matches keys without regard to case.
        let key = key.to_lowercase();
        match &value.value {
            Value::Object(section) if key == "discovery-config" => {
                let is_set = section.values().any(|value| !value.is_null());
                let value = if is_set { value.value.to_string() } else { String::new() };
                flags.push(("discovery-endpoints".to_owned(), value));
            }
            Value::Object(section) => {
                let named = |(name, value): (&String, _)| {
                    (flag_of(&key, name.to_lowercase()), text_of(value))
                };
                flags.extend(section.iter().map(named));
            }
            _ => {
                let value = flag_value(key.trim_start_matches("experimental-"), &value, &text);
                flags.push((key, value));
            }
        }
    }
    // See `synod_text::decode_lossy`.
    match flags.iter().find(|(_, value)| value.contains(char::REPLACEMENT_CHARACTER)) {
        Some((name, _)) => Err(format!("the value of {name} is not UTF-8: save the file as UTF-8")),
        None => Ok(flags),
    }
}

fn parse(text: &str) -> Result<Vec<Document>, String> {
    let options = serde_saphyr::options! {
        // As in etcd.
        duplicate_keys: DuplicateKeyPolicy::LastWins,
        // Only the flag knows whether `no` is a switch's value.
        strict_booleans: true,
        non_finite_float_policy: NonFiniteFloatPolicy::AsString,
        // Neighbouring lines may have secrets.
        with_snippet: false,
    };
    serde_saphyr::from_str_multiple_with_options(text, options).map_err(|error| {
        format!("{error}; the file must be YAML or JSON, with lines such as `name: n1`")
    })
}

/// Replaces the tabs with which an editor has indented lines; YAML forbids them.
fn indented_with_spaces(text: &str) -> String {
    let expand = |line: &str| {
        let words = line.trim_start_matches([' ', '\t']);
        line[..line.len() - words.len()].replace('\t', "        ") + words + "\n"
    };
    text.lines().map(expand).collect()
}

/// Returns `value` as the flag `name` takes it. `file` is the text that it was parsed from.
fn flag_value(name: &str, value: &Spanned<Value>, file: &str) -> String {
    let is_duration = DURATIONS.contains(&name);
    let text = match &value.value {
        Value::Number(number) if is_duration || NUMBERS.contains(&name) => digits(number),
        Value::Number(_) | Value::Bool(_) => as_typed(value, file),
        // A hexadecimal token such as `12e345` is too large for a number.
        Value::String(text)
            if text.ends_with(".inf") && !as_typed(value, file).contains(".inf") =>
        {
            as_typed(value, file)
        }
        other => text_of(other),
    };
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_duration && is_number { text + "ns" } else { text }
}

fn as_typed(value: &Spanned<Value>, file: &str) -> String {
    let span = value.defined.span();
    let [offset, length] = [span.offset(), span.len()].map(|it| usize::try_from(it).unwrap_or(0));
    file.chars().skip(offset).take(length).collect()
}

/// Writes a number without an exponent, and without a fraction if that is zero.
fn digits(number: &Number) -> String {
    number
        .as_f64()
        .filter(|_| number.is_f64())
        .map_or_else(|| number.to_string(), |it| it.to_string())
}

/// Returns the flag of `name` in a section of the file.
fn flag_of(section: &str, name: String) -> String {
    let prefix = match section {
        "client-transport-security" => "",
        "peer-transport-security" => "peer-",
        "socket-options" => "socket-",
        _ => return format!("{section}.{name}"),
    };
    match name.as_str() {
        "allowed-cn" | "allowed-hostname" | "crl-file" if prefix.is_empty() => {
            format!("client-{}", name.replace("allowed", "cert-allowed"))
        }
        _ => format!("{prefix}{}", name.replace("allowed", "cert-allowed")),
    }
}

fn text_of(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        // Text in a block (`|` or `>`) ends with its last line's end.
        Value::String(text) => text.trim_end_matches('\n').to_owned(),
        Value::Array(items) => items.iter().map(text_of).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_of_the_file_become_flags() {
        let text = "name: n1\nwal-dir:\nmax-txn-ops: 200\nlog-outputs: [stderr]\n\
                    experimental-watch-progress-notify-interval: 5000000000\n\
                    client-transport-security:\n  cert-file: c\n  client-cert-auth: true\n  \
                    allowed-hostname: [a, b]\n\
                    peer-transport-security:\n  auto-tls: true\n  allowed-cn: [n1]\n\
                    discovery-config:\n  token: t\n";
        let flags = read(text).unwrap();
        let expected = [
            ("name", "n1"),
            ("wal-dir", ""),
            ("max-txn-ops", "200"),
            ("log-outputs", "stderr"),
            ("experimental-watch-progress-notify-interval", "5000000000ns"),
            ("cert-file", "c"),
            ("client-cert-auth", "true"),
            ("client-cert-allowed-hostname", "a,b"),
            ("peer-auto-tls", "true"),
            ("peer-cert-allowed-cn", "n1"),
            ("discovery-endpoints", r#"{"token":"t"}"#),
        ];
        for (name, value) in expected {
            assert!(flags.contains(&(name.to_owned(), value.to_owned())), "{name}: {flags:?}");
        }
        assert_eq!(flags.len(), expected.len());
    }

    fn value(text: &str, name: &str) -> String {
        let flags = read(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        flags.into_iter().rfind(|(flag, _)| flag == name).expect(text).1
    }

    #[test]
    fn text_stays_as_it_was_typed() {
        for typed in ["no", "off", "True", "007", "767704", "12e3", "1e999", "0x1F", "1.10", "1_0"]
        {
            assert_eq!(value(&format!("# é\nname: {typed} # a\n"), "name"), typed);
            assert_eq!(value(&format!("a: &a {typed}\nname: *a\n"), "name"), typed);
        }
    }

    #[test]
    fn numbers_have_all_forms_of_yaml() {
        for typed in
            ["8589934592", "8.589934592e+09", "8_589_934_592", "0x200000000", "'8589934592'"]
        {
            let text = format!("quota-backend-bytes: {typed}");
            assert_eq!(value(&text, "quota-backend-bytes"), "8589934592", "{typed}");
        }
    }

    #[test]
    fn every_way_to_write_a_value_gives_the_same_flag() {
        for text in [
            "peer-transport-security: {allowed-cn: [a, b]}",
            "peer-transport-security:\n  allowed-cn: [\n    a,\n    'b',\n]\n",
            "peer-transport-security:\n\tallowed-cn:\n\t- a\n\t- b\n",
            "peer-transport-security:\n  allowed-cn: >\n    a,b\n",
            "peer-transport-security:\n  allowed-cn: \"a,\\\n    b\"\n",
            "Peer-Transport-Security:\n  Allowed-CN: a,b\n",
            "x: &x\n  allowed-cn: a,b\npeer-transport-security:\n  <<: *x\n",
            "peer-transport-security:\n  allowed-cn: c\n  allowed-cn: a,b\n",
            "%YAML 1.1\n---\nname: a\n---\npeer-transport-security: {allowed-cn: 'a,b'}\n---\n",
            "{\n\t\"peer-transport-security\":{\"allowed-cn\":\t[\"a\",\"b\"]}\n}",
        ] {
            assert_eq!(value(text, "peer-cert-allowed-cn"), "a,b", "{text}");
        }
        assert_eq!(value("cipher-suites: [\n  A,\n  B\n]\n", "cipher-suites"), "A,B");
        assert_eq!(read("# nothing\n"), Ok(Vec::new()));
    }

    #[test]
    fn what_is_not_understood_is_an_error_with_its_line() {
        for text in ["ETCD_NAME=a", "a: 1\n   b: 2\nc", "a: 'b", "a: [b", "a: *b", "- a"] {
            let error = read(text).expect_err(text);
            assert!(error.contains("line "), "{text}: {error}");
        }
        assert!(read("# \u{fffd}\nname: a").is_ok());
        assert!(read("name: \u{fffd}").unwrap_err().contains("name is not UTF-8"));
    }
}
