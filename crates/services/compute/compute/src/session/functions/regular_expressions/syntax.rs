//! Parses PostgreSQL's advanced regular expressions.

use crate::error::Error;

/// Matching recurses once for each level of parentheses.
const DEPTH_MAX: usize = 32;

/// PostgreSQL's limit of the numbers in `{m,n}`.
const COUNT_MAX: usize = 255;

/// The characters of words, within brackets of the `regex` crate.
pub(super) const WORD: &str = r"\p{Alphabetic}\p{Nd}_";

const SPACE: &str = r"[\s--[\x85\xA0\x{2007}\x{202F}]]";

/// The classes of a UTF-8 locale, within brackets of the `regex` crate.
const CLASSES: [(&str, &str); 14] = [
    ("alnum", r"\p{Alphabetic}\p{Nd}"),
    ("alpha", r"\p{Alphabetic}[\p{Nd}--0-9]"),
    ("ascii", r"\x00-\x7F"),
    ("blank", r"\x20\t"),
    ("cntrl", r"\p{Cc}"),
    ("digit", "0-9"),
    ("graph", r"[^\s\p{Cc}\p{Cn}]\xA0\x{2007}\x{202F}"),
    ("lower", r"\p{Lowercase}"),
    ("print", r"[^\p{Cc}\p{Cn}\x{2028}\x{2029}]"),
    ("punct", r"[^\s\p{Cc}\p{Cn}\p{Alphabetic}\p{Nd}]\xA0\x{2007}\x{202F}"),
    ("space", SPACE),
    ("upper", r"\p{Uppercase}\p{Lt}"),
    ("word", WORD),
    ("xdigit", "0-9A-Fa-f"),
];

/// Which of several possible matches counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Preference {
    Longest,
    Shortest,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Assertion {
    TextStart,
    TextEnd,
    LineStart,
    LineEnd,
    WordStart,
    WordEnd,
    WordEdge,
    NoWordEdge,
}

#[derive(Debug)]
pub(super) enum Node {
    /// One character of the set with this index.
    Character(usize),
    Assertion(Assertion),
    LookAround {
        inner: Box<Node>,
        is_ahead: bool,
        is_negated: bool,
    },
    Sequence(Vec<Node>),
    Choice(Vec<Node>),
    Repeat(Box<Repeat>),
    /// Parentheses that capture, with their number from 1.
    Group(usize, Box<Node>),
}

#[derive(Debug)]
pub(super) struct Repeat {
    pub(super) inner: Node,
    pub(super) min: usize,
    pub(super) max: Option<usize>,
    /// `{m}` has none.
    pub(super) preference: Option<Preference>,
}

/// A parsed regular expression.
#[derive(Debug)]
pub(super) struct Tree {
    pub(super) root: Node,
    /// Each is a pattern of the `regex` crate for one character.
    pub(super) sets: Vec<String>,
    pub(super) groups: usize,
}

#[derive(Default)]
struct Options {
    ignores_case: bool,
    /// `.` and `[^a]` match no newline.
    stops_at_newline: bool,
    /// `^` and `$` match at newlines.
    anchors_at_newline: bool,
    ignores_spaces: bool,
    is_literal: bool,
}

impl Options {
    fn set(&mut self, flags: &str) -> Result<(), Error> {
        for flag in flags.chars() {
            match flag {
                'c' | 'i' => self.ignores_case = flag == 'i',
                't' | 'x' => self.ignores_spaces = flag == 'x',
                'm' | 'n' | 'p' | 's' | 'w' => {
                    self.stops_at_newline = matches!(flag, 'm' | 'n' | 'p');
                    self.anchors_at_newline = matches!(flag, 'm' | 'n' | 'w');
                }
                'q' => self.is_literal = true,
                _ => {
                    return Err(unsupported(
                        &format!("the flag {flag}"),
                        "use i, n, p, q, s, w or x",
                    ));
                }
            }
        }
        Ok(())
    }
}

/// What a backslash or an item in brackets stands for.
enum Item {
    Character(char),
    /// Within brackets of the `regex` crate.
    Class(String),
}

pub(super) fn parse(pattern: &str, flags: &str) -> Result<Tree, Error> {
    let mut parser = Parser { rest: pattern, ..Parser::default() };
    parser.options.set(flags)?;
    parser.read_prefix()?;
    let root = match parser.options.is_literal {
        true => {
            Node::Sequence(parser.rest.chars().map(|character| parser.literal(character)).collect())
        }
        false => parser.choice()?,
    };
    if !parser.options.is_literal && !parser.rest.is_empty() {
        return Err(invalid("its parentheses are not balanced"));
    }
    Ok(Tree { root, sets: parser.sets, groups: parser.groups })
}

fn invalid(reason: &str) -> Error {
    Error::invalid(format!("a regular expression is invalid: {reason}"))
}

fn unsupported(construct: &str, advice: &str) -> Error {
    Error::invalid(format!("{construct} of a regular expression is not supported: {advice}"))
}

fn escaped(character: char) -> String {
    format!(r"\x{{{:X}}}", u32::from(character))
}

#[derive(Default)]
struct Parser<'a> {
    rest: &'a str,
    options: Options,
    sets: Vec<String>,
    groups: usize,
    depth: usize,
    /// Parentheses capture nothing in there.
    is_looking_around: bool,
}

impl<'a> Parser<'a> {
    fn eat(&mut self, start: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(start) else { return false };
        self.rest = rest;
        true
    }

    fn next(&mut self) -> Option<char> {
        let character = self.rest.chars().next()?;
        self.rest = &self.rest[character.len_utf8()..];
        Some(character)
    }

    /// Takes the text up to `end`, and drops that.
    fn until(&mut self, end: &str) -> Result<&'a str, Error> {
        let (taken, rest) =
            self.rest.split_once(end).ok_or_else(|| invalid(&format!("it lacks a {end}")))?;
        self.rest = rest;
        Ok(taken)
    }

    /// Reads `***=`, `***:` and flags such as `(?i)`.
    fn read_prefix(&mut self) -> Result<(), Error> {
        if self.options.is_literal || self.eat("***=") {
            self.options.is_literal = true;
            return Ok(());
        }
        self.eat("***:");
        let flags = self.rest.strip_prefix("(?");
        if let Some(flags) = flags.filter(|flags| flags.starts_with(char::is_alphabetic)) {
            self.rest = flags;
            let flags = self.until(")")?;
            self.options.set(flags)?;
        }
        Ok(())
    }

    fn skip_comments(&mut self) -> Result<(), Error> {
        loop {
            if self.options.ignores_spaces {
                self.rest = self.rest.trim_start();
            }
            if self.eat("(?#") {
                self.until(")")?;
            } else if self.options.ignores_spaces && self.eat("#") {
                self.rest = self.rest.split_once('\n').map_or("", |(_, rest)| rest);
            } else {
                return Ok(());
            }
        }
    }

    fn choice(&mut self) -> Result<Node, Error> {
        let mut branches = vec![self.sequence()?];
        while self.eat("|") {
            branches.push(self.sequence()?);
        }
        Ok(if branches.len() == 1 { branches.remove(0) } else { Node::Choice(branches) })
    }

    fn sequence(&mut self) -> Result<Node, Error> {
        let mut items = Vec::new();
        loop {
            self.skip_comments()?;
            if self.rest.is_empty() || self.rest.starts_with(['|', ')']) {
                return Ok(Node::Sequence(items));
            }
            items.push(match self.atom()? {
                constraint @ (Node::Assertion(_) | Node::LookAround { .. }) => constraint,
                atom => self.quantified(atom)?,
            });
        }
    }

    fn starts_with_bound(&self) -> bool {
        let inside = self.rest.strip_prefix('{');
        inside.is_some_and(|inside| inside.starts_with(|first: char| first.is_ascii_digit()))
    }

    fn quantified(&mut self, inner: Node) -> Result<Node, Error> {
        self.skip_comments()?;
        let (min, max, has_choice) = if self.eat("*") {
            (0, None, true)
        } else if self.eat("+") {
            (1, None, true)
        } else if self.eat("?") {
            (0, Some(1), true)
        } else if self.starts_with_bound() {
            bound(&self.until("}")?[1..])?
        } else {
            return Ok(inner);
        };
        let preference = if self.eat("?") { Preference::Shortest } else { Preference::Longest };
        let preference = has_choice.then_some(preference);
        Ok(Node::Repeat(Box::new(Repeat { inner, min, max, preference })))
    }

    fn atom(&mut self) -> Result<Node, Error> {
        if let Some(assertion) = self.assertion() {
            return Ok(Node::Assertion(assertion));
        }
        if self.starts_with_bound() || self.rest.starts_with(['*', '+', '?']) {
            return Err(invalid("a quantifier has nothing to repeat"));
        }
        Ok(match self.next() {
            Some('(') => self.parenthesized()?,
            Some('[') => self.bracketed()?,
            Some('.') if self.options.stops_at_newline => self.set(r"[^\n]"),
            Some('.') => self.set("(?s:.)"),
            Some('\\') => match self.escape()? {
                Item::Character(character) => self.literal(character),
                Item::Class(class) => self.set(&format!("[{class}]")),
            },
            Some(character) => self.literal(character),
            None => Node::Sequence(Vec::new()),
        })
    }

    fn assertion(&mut self) -> Option<Assertion> {
        use Assertion::{
            LineEnd, LineStart, NoWordEdge, TextEnd, TextStart, WordEdge, WordEnd, WordStart,
        };
        let has_lines = self.options.anchors_at_newline;
        let spellings = [
            ("^", if has_lines { LineStart } else { TextStart }),
            ("$", if has_lines { LineEnd } else { TextEnd }),
            (r"\A", TextStart),
            (r"\Z", TextEnd),
            (r"\m", WordStart),
            ("[[:<:]]", WordStart),
            (r"\M", WordEnd),
            ("[[:>:]]", WordEnd),
            (r"\y", WordEdge),
            (r"\Y", NoWordEdge),
        ];
        spellings
            .into_iter()
            .find(|(spelling, _)| self.eat(spelling))
            .map(|(_, assertion)| assertion)
    }

    fn parenthesized(&mut self) -> Result<Node, Error> {
        let looks =
            [("?=", true, false), ("?!", true, true), ("?<=", false, false), ("?<!", false, true)];
        if let Some((_, is_ahead, is_negated)) =
            looks.into_iter().find(|(start, ..)| self.eat(start))
        {
            let outer = std::mem::replace(&mut self.is_looking_around, true);
            let inner = self.enclosed()?.into();
            self.is_looking_around = outer;
            return Ok(Node::LookAround { inner, is_ahead, is_negated });
        }
        if self.eat("?:") || self.is_looking_around {
            return self.enclosed();
        }
        self.groups += 1;
        let number = self.groups;
        Ok(Node::Group(number, self.enclosed()?.into()))
    }

    fn enclosed(&mut self) -> Result<Node, Error> {
        if self.depth == DEPTH_MAX {
            let text = format!(
                "a regular expression nests more than {DEPTH_MAX} parentheses, which is the limit"
            );
            return Err(Error::invalid(text));
        }
        self.depth += 1;
        let inner = self.choice()?;
        self.depth -= 1;
        if self.eat(")") { Ok(inner) } else { Err(invalid("its parentheses are not balanced")) }
    }

    fn bracketed(&mut self) -> Result<Node, Error> {
        let mut set = match self.eat("^") {
            true if self.options.stops_at_newline => r"[^\n".to_owned(),
            true => "[^".to_owned(),
            false => "[".to_owned(),
        };
        // A bracket that comes first is an item.
        set += &self.range()?;
        while !self.eat("]") {
            set += &self.range()?;
        }
        Ok(self.set(&(set + "]")))
    }

    fn range(&mut self) -> Result<String, Error> {
        let first = self.item()?;
        let is_range = !self.rest.starts_with("-]") && self.eat("-");
        let last = if is_range { Some(self.item()?) } else { None };
        match (first, last) {
            (Item::Class(class), None) => Ok(class),
            (Item::Character(only), None) => Ok(escaped(only)),
            (Item::Character(first), Some(Item::Character(last))) if first <= last => {
                Ok(format!("{}-{}", escaped(first), escaped(last)))
            }
            _ => Err(invalid("a range in brackets needs two characters in order")),
        }
    }

    fn item(&mut self) -> Result<Item, Error> {
        if self.eat("[:") {
            let name = match self.until(":]")? {
                "lower" | "upper" if self.options.ignores_case => "alpha",
                name => name,
            };
            let class = CLASSES.iter().find(|(known, _)| *known == name);
            let (_, class) =
                class.ok_or_else(|| invalid(&format!("there is no class {name:.20}")))?;
            return Ok(Item::Class((*class).to_owned()));
        }
        if self.eat("[.") || self.eat("[=") {
            return Err(unsupported("[. .] or [= =]", "write the character itself"));
        }
        match self.next() {
            Some('\\') => self.escape(),
            Some(character) => Ok(Item::Character(character)),
            None => Err(invalid("it lacks a ]")),
        }
    }

    /// Reads what follows a backslash.
    fn escape(&mut self) -> Result<Item, Error> {
        let letter = self.next().ok_or_else(|| invalid("it ends with a backslash"))?;
        let character = match letter {
            'd' => return Ok(Item::Class("0-9".to_owned())),
            's' => return Ok(Item::Class(SPACE.to_owned())),
            'w' => return Ok(Item::Class(WORD.to_owned())),
            'D' => return Ok(Item::Class("[^0-9]".to_owned())),
            'S' => return Ok(Item::Class(format!("[^{SPACE}]"))),
            'W' => return Ok(Item::Class(format!("[^{WORD}]"))),
            '1'..='9' => {
                return Err(unsupported(
                    "a back reference",
                    "compare the groups of regexp_match()",
                ));
            }
            'a' => Some('\x07'),
            'b' => Some('\x08'),
            'B' => Some('\\'),
            'c' => self.next().and_then(|control| char::from_u32(u32::from(control) & 0x1F)),
            'e' => Some('\x1B'),
            'f' => Some('\x0C'),
            'n' => Some('\n'),
            'r' => Some('\r'),
            't' => Some('\t'),
            'v' => Some('\x0B'),
            'u' => self.code(16, 4, 4),
            'U' => self.code(16, 8, 8),
            'x' => self.code(16, 1, COUNT_MAX),
            '0' => self.code(8, 0, 2),
            other => Some(other).filter(|other| !other.is_ascii_alphanumeric()),
        };
        character
            .map(Item::Character)
            .ok_or_else(|| invalid(&format!(r"\{letter} is no escape here")))
    }

    /// Reads the number of a character.
    fn code(&mut self, radix: u32, digits_min: usize, digits_max: usize) -> Option<char> {
        let count =
            self.rest.chars().take(digits_max).take_while(|digit| digit.is_digit(radix)).count();
        let (digits, rest) = self.rest.split_at(count);
        self.rest = rest;
        let code = u32::from_str_radix(&format!("0{digits}"), radix).ok()?;
        char::from_u32(code).filter(|_| count >= digits_min)
    }

    fn literal(&mut self, character: char) -> Node {
        self.set(&escaped(character))
    }

    fn set(&mut self, set: &str) -> Node {
        self.sets.push(if self.options.ignores_case {
            format!("(?i:{set})")
        } else {
            set.to_owned()
        });
        Node::Character(self.sets.len() - 1)
    }
}

/// Reads `m`, `m,` or `m,n`. The last result says whether it has a comma.
fn bound(text: &str) -> Result<(usize, Option<usize>, bool), Error> {
    let wrong = || invalid(&format!("{{{text:.20}}} needs numbers in order, up to {COUNT_MAX}"));
    let count =
        |digits: &str| digits.parse().ok().filter(|count| *count <= COUNT_MAX).ok_or_else(wrong);
    match text.split_once(',') {
        None => Ok((count(text)?, Some(count(text)?), false)),
        Some((min, "")) => Ok((count(min)?, None, true)),
        Some((min, max)) if count(min)? <= count(max)? => {
            Ok((count(min)?, Some(count(max)?), true))
        }
        Some(_) => Err(wrong()),
    }
}

impl Node {
    /// That of the first part that has one.
    pub(super) fn preference(&self) -> Option<Preference> {
        match self {
            Self::Character(_) | Self::Assertion(_) | Self::LookAround { .. } => None,
            Self::Sequence(items) => items.iter().find_map(Self::preference),
            Self::Choice(_) => Some(Preference::Longest),
            Self::Repeat(repeat) if repeat.max == Some(0) => None,
            Self::Repeat(repeat) => repeat.preference.or_else(|| repeat.inner.preference()),
            Self::Group(_, inner) => inner.preference(),
        }
    }

    /// Whether it or a node within it passes a test.
    pub(super) fn has(&self, test: &impl Fn(&Self) -> bool) -> bool {
        test(self)
            || match self {
                Self::Character(_) | Self::Assertion(_) | Self::LookAround { .. } => false,
                Self::Sequence(nodes) | Self::Choice(nodes) => {
                    nodes.iter().any(|node| node.has(test))
                }
                Self::Repeat(repeat) => repeat.inner.has(test),
                Self::Group(_, inner) => inner.has(test),
            }
    }
}
