//! The key of a line, and the order of lines. Pure.
//!
//! Lines are ordered by their **sort key**, then by their bytes. The sort key is a byte string that
//! compares bytewise. Without options it is the key itself; with them it is built from the fields
//! that they select, followed by the key, so that lines with equal keys stay together.

use std::cmp::Ordering;
use std::str::FromStr;

use memchr::{memchr, memmem};

/// How lines divide into fields, and how many of them are the key.
#[derive(Clone, Debug)]
pub(super) struct Fields {
    /// Not empty.
    pub(super) separator: Vec<u8>,
    /// At least 1.
    pub(super) in_key: u32,
}

impl Fields {
    /// Returns the key of a line. A line with too few separators is all key.
    pub(super) fn key<'a>(&self, line: &'a [u8]) -> &'a [u8] {
        &line[..self.end_of(self.in_key, line)]
    }

    fn find_separator(&self, text: &[u8]) -> Option<usize> {
        match self.separator[..] {
            [byte] => memchr(byte, text),
            _ => memmem::find(text, &self.separator),
        }
    }

    /// Returns the offset of a field, counted from 1, or the length of a text without that field.
    fn start_of(&self, field: u32, text: &[u8]) -> usize {
        let next = |at: usize| Some(at + self.find_separator(&text[at..])? + self.separator.len());
        (1..field).try_fold(0, |at, _| next(at)).unwrap_or(text.len())
    }

    fn end_of(&self, field: u32, text: &[u8]) -> usize {
        let start = self.start_of(field, text);
        self.find_separator(&text[start..]).map_or(text.len(), |length| start + length)
    }

    /// Returns the bytes of `text` that `range` selects. They may be none.
    pub(super) fn select<'a>(&self, range: &KeyRange, text: &'a [u8]) -> &'a [u8] {
        let offset = |at: Position| self.start_of(at.field, text) + at.byte as usize;
        let start = offset(range.start) - 1;
        let end = match range.end {
            None if range.start.field <= self.in_key => self.end_of(self.in_key, text),
            None => text.len(),
            Some(Position { field, byte: 0 }) => self.end_of(field, text),
            Some(end) => offset(end).min(text.len()),
        };
        text.get(start..end).unwrap_or_default()
    }
}

/// A field and a byte in it, both from 1. Byte 0 is the end of the field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Position {
    field: u32,
    byte: u32,
}

/// An argument of `sort -k`: `FIELD[.BYTE][nr][,FIELD[.BYTE][nr]]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct KeyRange {
    start: Position,
    end: Option<Position>,
    is_numeric: bool,
    is_reverse: bool,
}

impl KeyRange {
    /// Returns the highest field that it names.
    pub(super) fn last_field(&self) -> u32 {
        self.end.unwrap_or(self.start).field
    }
}

impl FromStr for KeyRange {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const SYNTAX: &str =
            "write FIELD[.BYTE][,FIELD[.BYTE]], from 1, with n for numbers and r for reverse";
        let text = text.strip_prefix("-k").unwrap_or(text);
        let (start, end) = text.split_once(',').map_or((text, None), |(a, b)| (a, Some(b)));
        let start = position(start, 1).filter(|start| start.byte > 0).ok_or(SYNTAX)?;
        let end = end.map(|end| position(end, 0).ok_or(SYNTAX)).transpose()?;
        if end.is_some_and(|end| end.field < start.field) {
            return Err("it ends before it begins; name the lower field first");
        }
        Ok(Self { start, end, is_numeric: text.contains('n'), is_reverse: text.contains('r') })
    }
}

fn position(text: &str, byte_default: u32) -> Option<Position> {
    let text = text.trim_end_matches(['n', 'r']);
    let (field, byte) = match text.split_once('.') {
        Some((field, byte)) => (field, byte.parse().ok()?),
        None => (text, byte_default),
    };
    Some(Position { field: field.parse().ok().filter(|field| *field > 0)?, byte })
}

/// The order of the lines that a reducer reads.
#[derive(Clone, Debug)]
pub(super) struct Order {
    pub(super) fields: Fields,
    pub(super) ranges: Vec<KeyRange>,
}

impl Order {
    /// Returns whether sort keys are built. Otherwise they are the beginning of their line.
    pub(super) fn builds_keys(&self) -> bool {
        !self.ranges.is_empty()
    }

    /// Appends the sort key of a line to `built`.
    pub(super) fn build_key(&self, line: &[u8], built: &mut Vec<u8>) {
        for range in &self.ranges {
            let (start, text) = (built.len(), self.fields.select(range, line));
            if range.is_numeric {
                put_number(text, built);
            } else {
                put_text(text, built);
            }
            if range.is_reverse {
                invert(&mut built[start..]);
            }
        }
        built.extend_from_slice(self.fields.key(line));
    }

    /// Compares two lines. It allocates, so it is not meant for every line.
    pub(super) fn compare(&self, a: &[u8], b: &[u8]) -> Ordering {
        let key = |line| {
            let mut built = Vec::new();
            self.build_key(line, &mut built);
            built
        };
        (key(a), a).cmp(&(key(b), b))
    }
}

/// Ends the text with a zero byte. A line has no `\n`, so the bytes below that move up by one.
fn put_text(text: &[u8], built: &mut Vec<u8>) {
    built.extend(text.iter().map(|&byte| byte + u8::from(byte < b'\n')));
    built.push(0);
}

/// Encodes the decimal number at the beginning of a text, of any length, as sign, number of whole
/// digits, and digits. A text without a number counts as zero, as for `sort -n`.
fn put_number(text: &[u8], built: &mut Vec<u8>) {
    const NEGATIVE: u8 = 0;
    const ZERO: u8 = 1;
    const POSITIVE: u8 = 2;
    let (_, text) = split_while(text, |byte| matches!(byte, b' ' | b'\t'));
    let unsigned = text.strip_prefix(b"-");
    let (_, text) = split_while(unsigned.unwrap_or(text), |byte| *byte == b'0');
    let (whole, rest) = split_while(text, u8::is_ascii_digit);
    let (fraction, _) = split_while(rest.strip_prefix(b".").unwrap_or(&[]), u8::is_ascii_digit);
    let fraction = &fraction[..fraction.iter().rposition(|it| *it != b'0').map_or(0, |at| at + 1)];
    if whole.is_empty() && fraction.is_empty() {
        return built.push(ZERO);
    }
    built.push(if unsigned.is_some() { NEGATIVE } else { POSITIVE });
    let magnitude = built.len();
    built.push(u8::try_from(whole.len()).unwrap_or(u8::MAX));
    if whole.len() >= u8::MAX.into() {
        built.extend_from_slice(&whole.len().to_be_bytes());
    }
    built.extend_from_slice(whole);
    put_text(fraction, built);
    if unsigned.is_some() {
        invert(&mut built[magnitude..]);
    }
}

fn split_while(text: &[u8], matches: impl Fn(&u8) -> bool) -> (&[u8], &[u8]) {
    text.split_at(text.iter().take_while(|byte| matches(byte)).count())
}

/// Reverses the order of encodings of which none is the beginning of another.
fn invert(bytes: &mut [u8]) {
    bytes.iter_mut().for_each(|byte| *byte = !*byte);
}

/// The first bytes of a string as a number that compares as they do.
///
/// Seven bytes hold the text, and the last its length up to 8. Strings with equal prefixes are
/// therefore equal, unless [`Prefix::has_rest`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Prefix(u64);

impl Prefix {
    /// The number of bytes of a string that its prefix covers.
    pub(super) const BYTES: usize = 7;

    pub(super) fn of(text: &[u8]) -> Self {
        if let Some(first) = text.first_chunk() {
            return Self(u64::from_be_bytes(*first) & !0xff | 8);
        }
        let bytes = text.iter().zip((0..8).rev()).map(|(byte, at)| u64::from(*byte) << (8 * at));
        Self(bytes.fold(text.len() as u64, |all, byte| all | byte))
    }

    /// Returns whether the string is longer than its prefix.
    pub(super) fn has_rest(self) -> bool {
        self.0 & 0xff == 8
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use proptest::prelude::*;

    pub(in crate::mapreduce) fn order(separator: &str, in_key: u32, ranges: &[&str]) -> Order {
        let ranges = ranges.iter().map(|range| range.parse().unwrap()).collect();
        Order { fields: Fields { separator: separator.into(), in_key }, ranges }
    }

    fn assert_ascending(order: &Order, lines: &[&str]) {
        for (at, a) in lines.iter().enumerate() {
            for b in &lines[at + 1..] {
                assert!(order.compare(a.as_bytes(), b.as_bytes()).is_lt(), "{a:?} < {b:?}");
            }
        }
    }

    #[test]
    fn the_key_ends_at_the_nth_separator_or_with_the_line() {
        let fields = order("::", 2, &[]).fields;
        for (line, key) in
            [("a::b::c::d", "a::b"), ("a::b", "a::b"), ("a:b", "a:b"), ("::::", "::")]
        {
            assert_eq!(fields.key(line.as_bytes()), key.as_bytes());
        }
    }

    #[test]
    fn a_range_selects_fields_and_bytes() {
        let cases = [
            ("2,2", "cde"),
            ("-k1,2", "ab.cde"),
            ("2.2,2", "de"),
            ("1.2,2.1", "b.c"),
            ("2", "cde"),
            ("3", "f.g"),
            ("4,9", "g"),
            ("5,5", ""),
            ("1.99,1", ""),
        ];
        for (range, expected) in cases {
            let Order { fields, ranges } = order(".", 2, &[range]);
            assert_eq!(fields.select(&ranges[0], b"ab.cde.f.g"), expected.as_bytes(), "{range}");
        }
    }

    #[test]
    fn a_wrong_range_is_refused() {
        for text in
            ["", "0", "1.0", "2,1", "1,", "1,2,3", "1g", "n", "1n.2", "1 -k2", "99999999999"]
        {
            assert!(text.parse::<KeyRange>().is_err(), "{text}");
        }
    }

    #[test]
    fn keys_come_before_values_and_missing_values_first() {
        assert_ascending(&order(",", 1, &[]), &["", "a", "a,", "a,1", "a b,0", "b"]);
    }

    #[test]
    fn numbers_compare_by_value() {
        let (long, longer) = ("9".repeat(255), "1".repeat(300));
        let lines = [
            "-10", "-9.5", "-9", "-.5", "x", "0.05", ".5", "0.51", " 2", "09", "10", &long, &longer,
        ];
        assert_ascending(&order("\t", 1, &["1n"]), &lines);
        let reversed: Vec<&str> = lines.into_iter().rev().collect();
        assert_ascending(&order("\t", 1, &["1,1nr"]), &reversed);
        let equal_numbers = ["-0,a", "0.00,b", ",c", "1.50,d", "01.5,e"];
        assert_ascending(&order(",", 1, &["1,1n", "2,2"]), &equal_numbers);
    }

    #[test]
    fn a_reversed_text_sorts_after_its_extensions() {
        assert_ascending(&order(",", 1, &["1,1r", "2"]), &["b", "ab,1", "a\0", "a,1", "a,2", ""]);
    }

    proptest! {
        #[test]
        fn prefixes_compare_as_their_strings(a in "[\0a]{0,10}", b in "[\0a]{0,10}") {
            let (first, second) = (Prefix::of(a.as_bytes()), Prefix::of(b.as_bytes()));
            if first != second || !first.has_rest() {
                prop_assert_eq!(first.cmp(&second), a.cmp(&b));
            }
        }
    }
}
