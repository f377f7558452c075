//! Java's properties files, in which Spark keeps its settings. Pure.

/// A name and a value.
pub(super) type Setting = (String, String);

/// The characters that Java takes for white space.
const BLANKS: [char; 3] = [' ', '\t', '\x0c'];

/// One line for each setting.
pub(super) fn format(settings: &[Setting]) -> String {
    let line = |(name, value): &Setting| format!("{} {}\n", escape(name, " =:"), escape(value, ""));
    settings.iter().map(line).collect()
}

fn escape(text: &str, special: &str) -> String {
    let escaped = |letter: char| match letter {
        '\n' => "\\n".to_owned(),
        '\r' => "\\r".to_owned(),
        _ if letter == '\\' || special.contains(letter) => format!("\\{letter}"),
        _ => letter.to_string(),
    };
    text.chars().map(escaped).collect()
}

/// The settings of a file, in their order, with values trimmed as Spark does.
pub(super) fn parse(text: &str) -> Vec<Setting> {
    let text = text.replace("\r\n", "\n");
    let mut lines = text.split(['\n', '\r']).map(|line| line.trim_start_matches(BLANKS));
    let mut settings = Vec::new();
    while let Some(first) = lines.find(|line| !line.is_empty() && !line.starts_with(['#', '!'])) {
        let mut line = first.to_owned();
        while line.chars().rev().take_while(|letter| *letter == '\\').count() % 2 == 1 {
            line.pop();
            line.push_str(lines.next().unwrap_or_default());
        }
        settings.push(split(&line));
    }
    settings
}

/// The name ends at the first blank, `=` or `:` that is not escaped.
fn split(line: &str) -> Setting {
    let mut is_escaped = false;
    let ends_name = |letter: char| {
        let ends = !is_escaped && (BLANKS.contains(&letter) || "=:".contains(letter));
        is_escaped = !is_escaped && letter == '\\';
        ends
    };
    let (name, rest) = line.split_at(line.find(ends_name).unwrap_or(line.len()));
    let rest = rest.trim_start_matches(BLANKS);
    (unescape(name), unescape(rest.strip_prefix(['=', ':']).unwrap_or(rest).trim()))
}

fn unescape(text: &str) -> String {
    let mut letters = text.chars();
    let next = || match letters.next()? {
        '\\' => Some(match letters.next()? {
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'f' => '\x0c',
            'u' => {
                let digits: String = letters.by_ref().take(4).collect();
                let code = u32::from_str_radix(&digits, 16).ok();
                code.and_then(char::from_u32).unwrap_or(char::REPLACEMENT_CHARACTER)
            }
            letter => letter,
        }),
        letter => Some(letter),
    };
    std::iter::from_fn(next).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_a_setting_is_read() {
        let text = "# a \\\n a 1\r\n! b\nb=2 \nc : x\\\n   y\n\nd\\ e:\\u0041\\\\\nf";
        let expected = [("a", "1"), ("b", "2"), ("c", "xy"), ("d e", "A\\"), ("f", "")];
        assert_eq!(parse(text), expected.map(|(name, value)| (name.into(), value.into())));
    }

    #[test]
    fn what_is_written_is_read_back() {
        let settings = [("a b=c:d".into(), "C:\\x\ny".into()), ("é".into(), "http://a:1".into())];
        assert_eq!(parse(&format(&settings)), settings);
    }
}
