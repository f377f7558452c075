//! The patterns of `to_char` for numbers, as PostgreSQL reads them in the locale C.

use super::exact::{Exact, Rounding};
use crate::error::Error;

/// The most digits of a pattern: those of a `NUMERIC`, with room for padding.
const PATTERN_DIGITS_MAX: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    /// `9`, which may stay blank.
    Digit,
    /// `0`
    Zero,
    Point,
    Separator,
    /// `S`, which stands next to the digits.
    AttachedSign,
    /// `SG`
    Sign,
    /// `MI`
    Minus,
    /// `PL`
    Plus,
    /// `PR`
    Brackets,
    /// `FM`, which removes blanks and trailing zeros.
    FillMode,
    Text(char),
}

/// Each keyword comes before those with which it begins. `None` is not supported.
const KEYWORDS: [(&str, Option<Part>); 20] = [
    ("9", Some(Part::Digit)),
    ("0", Some(Part::Zero)),
    (".", Some(Part::Point)),
    ("D", Some(Part::Point)),
    (",", Some(Part::Separator)),
    ("G", Some(Part::Separator)),
    ("SG", Some(Part::Sign)),
    ("SP", None),
    ("S", Some(Part::AttachedSign)),
    ("MI", Some(Part::Minus)),
    ("PL", Some(Part::Plus)),
    ("PR", Some(Part::Brackets)),
    ("FM", Some(Part::FillMode)),
    // The symbol of the currency.
    ("L", Some(Part::Text(' '))),
    ("B", None),
    ("C", None),
    ("E", None),
    ("RN", None),
    ("TH", None),
    ("V", None),
];

/// How to print a number.
pub(crate) struct Pattern {
    parts: Vec<Part>,
    /// The digits before the decimal point.
    whole: Vec<Part>,
    /// The digits behind it.
    fraction: Vec<Part>,
}

impl Pattern {
    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
        let refuse = |what: &str| {
            Error::invalid(format!(
                "to_char() of a number with {what} is not supported: write a pattern such as 'FM999,990.00', and other text in \
                 double quotes"
            ))
        };
        let parts = parts_of(text).map_err(refuse)?;
        let is_digit = |part: &&Part| matches!(part, Part::Digit | Part::Zero);
        let mut sides = parts.split(|part| *part == Part::Point);
        let mut digits =
            || Vec::from_iter(sides.next().unwrap_or(&[]).iter().filter(is_digit).copied());
        let (whole, fraction) = (digits(), digits());
        if sides.next().is_some() {
            return Err(refuse("two decimal points"));
        }
        if !(1..=PATTERN_DIGITS_MAX).contains(&whole.len()) || fraction.len() > PATTERN_DIGITS_MAX {
            return Err(refuse("no 9 or 0 before the decimal point, or hundreds of them"));
        }
        let pattern = Self { parts, whole, fraction };
        if pattern.has(Part::Point) && pattern.fraction.is_empty() || !pattern.has_plain_sign() {
            return Err(refuse("a decimal point at the end, or a sign in this place"));
        }
        Ok(pattern)
    }

    /// Whether it has at most one sign, before or behind all digits.
    fn has_plain_sign(&self) -> bool {
        use Part::{AttachedSign, Brackets, Minus, Plus, Sign};
        let is_sign = |part: &Part| matches!(part, AttachedSign | Sign | Minus | Plus | Brackets);
        let Some(at) = self.parts.iter().position(is_sign) else { return true };
        let is_first = !self.parts[..at].iter().any(is_number);
        let is_last = !self.parts[at..].iter().any(is_number);
        let is_alone = !self.parts[at + 1..].iter().any(is_sign);
        is_alone && (is_last || is_first && self.parts[at] != Brackets)
    }

    fn has(&self, part: Part) -> bool {
        self.parts.contains(&part)
    }

    pub(crate) fn exact(&self, number: &Exact) -> String {
        let rounded = number.rounded(self.fraction.len().cast_signed(), Rounding::Nearest);
        self.print(&rounded.to_string())
    }

    /// Prints a float, of which only so many digits are significant.
    pub(crate) fn float(&self, number: f64, digits: u32) -> Result<String, Error> {
        let whole = format!("{:.0}", number.abs()).len();
        let places = self.fraction.len();
        if !number.is_finite() || places > 0 && whole + places > digits as usize {
            return Err(Error::invalid(format!(
                "to_char() of a float with more than {digits} digits, or without any, is not supported: cast it to NUMERIC"
            )));
        }
        Ok(self.print(&format!("{number:.places$}")))
    }

    /// Takes a number's text with the pattern's decimal places.
    fn print(&self, number: &str) -> String {
        let is_negative = number.starts_with('-');
        let blank = if self.has(Part::FillMode) { "" } else { " " };
        let cells = self.cells(number.trim_start_matches('-'));
        let first = cells.iter().position(Option::is_some);
        let last = cells.iter().rposition(Option::is_some);
        let (before, behind) = self.attached_signs(is_negative, blank);
        let mut out = String::new();
        let mut position = 0;
        for part in &self.parts {
            match (part, is_negative) {
                (Part::Digit | Part::Zero | Part::Point, _) => {
                    out.push_str(if Some(position) == first { before } else { "" });
                    match cells[position] {
                        Some(cell) => out.push(cell),
                        None => out.push_str(blank),
                    }
                    out.push_str(if Some(position) == last { behind } else { "" });
                    position += 1;
                }
                (Part::Separator, _) => {
                    let previous = cells[..position].last().copied().flatten();
                    out.push_str(if previous.is_some_and(|it| it != '.') { "," } else { blank });
                }
                (Part::Minus | Part::Sign, true) => out.push('-'),
                (Part::Plus | Part::Sign, false) => out.push('+'),
                (Part::Minus | Part::Plus, _) => out.push_str(blank),
                (Part::Text(letter), _) => out.push(*letter),
                (Part::AttachedSign | Part::Brackets | Part::FillMode, _) => {}
            }
        }
        out
    }

    /// What stands directly before the first digit, and behind the last.
    fn attached_signs(&self, is_negative: bool, blank: &'static str) -> (&str, &str) {
        let sign = if is_negative { "-" } else { "+" };
        let mut before_digits = self.parts.iter().take_while(|part| !is_number(part));
        match is_negative {
            _ if before_digits.any(|part| *part == Part::AttachedSign) => (sign, ""),
            _ if self.has(Part::AttachedSign) => ("", sign),
            _ if self.has(Part::Minus) || self.has(Part::Sign) => ("", ""),
            true if self.has(Part::Brackets) => ("<", ">"),
            false if self.has(Part::Brackets) => (blank, blank),
            true => ("-", ""),
            false => (blank, ""),
        }
    }

    /// What each digit and the decimal point show. `None` is blank.
    fn cells(&self, number: &str) -> Vec<Option<char>> {
        let (mut whole, mut fraction) = number.split_once('.').unwrap_or((number, ""));
        let point = self.has(Part::Point).then_some(Some('.'));
        if whole.len() > self.whole.len() {
            let marks = |digits: &[Part]| vec![Some('#'); digits.len()];
            return marks(&self.whole)
                .into_iter()
                .chain(point)
                .chain(marks(&self.fraction))
                .collect();
        }
        if self.has(Part::FillMode) {
            let zeros = self.fraction.iter().rposition(|part| *part == Part::Zero);
            let needed = fraction.trim_end_matches('0').len();
            fraction = &fraction[..needed.max(zeros.map_or(0, |last| last + 1))];
        }
        if whole == "0" && !fraction.is_empty() {
            whole = "";
        }
        let first_zero = self.whole.iter().position(|part| *part == Part::Zero);
        let padding = (0..self.whole.len() - whole.len())
            .map(|position| first_zero.filter(|first| *first <= position).map(|_| '0'));
        let mut cells = Vec::from_iter(padding);
        cells.extend(whole.chars().map(Some));
        cells.extend(point);
        cells.extend((0..self.fraction.len()).map(|place| fraction.chars().nth(place)));
        cells
    }
}

fn is_number(part: &Part) -> bool {
    matches!(part, Part::Digit | Part::Zero | Part::Point)
}

/// The error is the keyword that is not supported.
fn parts_of(mut text: &str) -> Result<Vec<Part>, &'static str> {
    let mut parts = Vec::new();
    let mut is_quoted = false;
    while let Some(letter) = text.chars().next() {
        let begins = |word: &str| text.starts_with(word) || text.starts_with(&word.to_lowercase());
        if let Some((word, part)) = KEYWORDS.iter().find(|(word, _)| !is_quoted && begins(word)) {
            parts.push(part.ok_or(*word)?);
            text = &text[word.len()..];
            continue;
        }
        text = &text[letter.len_utf8()..];
        match (letter, text.chars().next()) {
            ('"', _) => is_quoted = !is_quoted,
            ('\\', Some(escaped)) if is_quoted || escaped == '"' => {
                parts.push(Part::Text(escaped));
                text = &text[escaped.len_utf8()..];
            }
            _ => parts.push(Part::Text(letter)),
        }
    }
    Ok(parts)
}
