//! Parses RE2's syntax. Characters beyond ASCII are accepted, and match nothing.

/// The deepest nesting of parentheses. Parsing and compiling recurse.
const DEPTH_MAX: usize = 64;
/// The largest `n` in `x{n}`, as in RE2.
const REPEATS_MAX: usize = 1000;

type Parsed<T> = Result<T, &'static str>;

/// A set of ASCII characters.
#[derive(Clone, Copy, Debug)]
pub(super) struct Characters(u128);

impl Characters {
    fn matching(test: impl Fn(&u8) -> bool) -> Self {
        Self((0..128).filter(test).fold(0, |set, byte| set | (1 << byte)))
    }

    fn between(first: char, last: char) -> Self {
        Self::matching(|byte| (first..=last).contains(&char::from(*byte)))
    }

    pub(super) fn contains(self, byte: u8) -> bool {
        byte.is_ascii() && self.0 & (1 << byte) != 0
    }

    fn negated_if(self, is_negated: bool) -> Self {
        if is_negated { Self(!self.0) } else { self }
    }

    /// A class of POSIX or of Unicode.
    fn named(name: &str) -> Parsed<Self> {
        let test: fn(&u8) -> bool = match name {
            "alnum" => u8::is_ascii_alphanumeric,
            "alpha" | "L" | "Latin" => u8::is_ascii_alphabetic,
            "ascii" | "Any" => u8::is_ascii,
            "blank" | "space" => u8::is_ascii_whitespace,
            "cntrl" => u8::is_ascii_control,
            "digit" | "N" | "Nd" => u8::is_ascii_digit,
            "graph" | "print" => u8::is_ascii_graphic,
            "lower" | "Ll" => u8::is_ascii_lowercase,
            "punct" | "P" => u8::is_ascii_punctuation,
            "upper" | "Lu" => u8::is_ascii_uppercase,
            "word" => is_word,
            "xdigit" => u8::is_ascii_hexdigit,
            _ => return Err("it names an unknown class of characters"),
        };
        Ok(Self::matching(test))
    }
}

fn is_word(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || *byte == b'_'
}

/// A condition on a place in a name.
#[derive(Clone, Copy, Debug)]
pub(super) enum Anchor {
    Start,
    End,
    WordBoundary,
    NoWordBoundary,
}

impl Anchor {
    pub(super) fn holds(self, name: &[u8], at: usize) -> bool {
        let is_boundary =
            name[..at].last().is_some_and(is_word) != name.get(at).is_some_and(is_word);
        match self {
            Self::Start => at == 0,
            Self::End => at == name.len(),
            Self::WordBoundary => is_boundary,
            Self::NoWordBoundary => !is_boundary,
        }
    }
}

#[derive(Debug)]
pub(super) enum Expression {
    Characters(Characters),
    Anchor(Anchor),
    Sequence(Vec<Self>),
    Choice(Vec<Self>),
    Repeat { body: Box<Self>, least: usize, most: Option<usize> },
}

impl Expression {
    /// At least the number of its states, and of the steps that compile it.
    pub(super) fn size(&self) -> usize {
        match self {
            Self::Characters(_) | Self::Anchor(_) => 1,
            Self::Sequence(parts) | Self::Choice(parts) => {
                parts.iter().map(Self::size).fold(parts.len() + 1, usize::saturating_add)
            }
            Self::Repeat { body, least, most } => {
                body.size().saturating_add(1).saturating_mul(most.unwrap_or(least + 1))
            }
        }
    }
}

pub(super) fn parse(text: &str) -> Parsed<Expression> {
    let mut parser = Parser { rest: text, ignores_case: false, depth: 0 };
    let expression = parser.choice()?;
    if parser.rest.is_empty() { Ok(expression) } else { Err("a `)` has no `(`") }
}

struct Parser<'a> {
    rest: &'a str,
    ignores_case: bool,
    depth: usize,
}

impl<'a> Parser<'a> {
    fn skip(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix) else { return false };
        self.rest = rest;
        true
    }

    fn character(&mut self) -> Parsed<char> {
        let character = self.rest.chars().next().ok_or("it ends too early")?;
        self.rest = &self.rest[character.len_utf8()..];
        Ok(character)
    }

    /// Takes the text up to `end`, and skips that.
    fn until(&mut self, end: &str) -> Parsed<&'a str> {
        let (taken, rest) = self.rest.split_once(end).ok_or("a bracket is not closed")?;
        self.rest = rest;
        Ok(taken)
    }

    fn choice(&mut self) -> Parsed<Expression> {
        let mut options = vec![self.sequence()?];
        while self.skip("|") {
            options.push(self.sequence()?);
        }
        Ok(Expression::Choice(options))
    }

    fn sequence(&mut self) -> Parsed<Expression> {
        let mut parts = Vec::new();
        while !self.rest.is_empty() && !self.rest.starts_with(['|', ')']) {
            if self.repetition()?.is_some() {
                return Err("a repetition follows nothing that it could repeat");
            }
            if self.skip("\\Q") {
                let quoted = self.until("\\E").unwrap_or_else(|_| std::mem::take(&mut self.rest));
                parts.extend(quoted.chars().map(|character| self.literal(character)));
            } else {
                parts.push(self.atom()?);
            }
            if let Some((least, most)) = self.repetition()? {
                let body = Box::new(parts.pop().ok_or("a repetition follows an empty quotation")?);
                parts.push(Expression::Repeat { body, least, most });
                // Whether it is greedy does not change which names match.
                self.skip("?");
            }
        }
        Ok(Expression::Sequence(parts))
    }

    /// The minimum and maximum count, if a quantifier such as `*` or `{2,5}` follows.
    fn repetition(&mut self) -> Parsed<Option<(usize, Option<usize>)>> {
        for (operator, counts) in [("*", (0, None)), ("+", (1, None)), ("?", (0, Some(1)))] {
            if self.skip(operator) {
                return Ok(Some(counts));
            }
        }
        let Some((least, most)) = self.counts() else { return Ok(None) };
        if !(least..=REPEATS_MAX).contains(&most.unwrap_or(least)) {
            return Err("the counts of a repetition must ascend, up to 1000");
        }
        self.until("}")?;
        Ok(Some((least, most)))
    }

    /// Looks for `{N}`, `{N,}` or `{N,M}`. Any other brace is a literal.
    fn counts(&self) -> Option<(usize, Option<usize>)> {
        let (counts, _) = self.rest.strip_prefix('{')?.split_once('}')?;
        let (least, most) = counts.split_once(',').unwrap_or((counts, counts));
        let most = if most.is_empty() { None } else { Some(most.parse().ok()?) };
        Some((least.parse().ok()?, most))
    }

    fn atom(&mut self) -> Parsed<Expression> {
        let anchors = [
            ("^", Anchor::Start),
            ("\\A", Anchor::Start),
            ("$", Anchor::End),
            ("\\z", Anchor::End),
            ("\\b", Anchor::WordBoundary),
            ("\\B", Anchor::NoWordBoundary),
        ];
        if let Some((_, anchor)) = anchors.into_iter().find(|(text, _)| self.skip(text)) {
            return Ok(Expression::Anchor(anchor));
        }
        if self.skip("(") {
            return self.group();
        }
        if self.skip("[") {
            return self.class().map(Expression::Characters);
        }
        if self.skip(".") {
            return Ok(Expression::Characters(Characters(u128::MAX)));
        }
        if let Some(characters) = self.escaped_class()? {
            return Ok(Expression::Characters(characters));
        }
        let character = self.escaped_character()?;
        Ok(self.literal(character))
    }

    fn literal(&self, character: char) -> Expression {
        Expression::Characters(self.folded(Characters::between(character, character)))
    }

    /// Adds the other case of each letter, if case is ignored.
    fn folded(&self, characters: Characters) -> Characters {
        if !self.ignores_case {
            return characters;
        }
        Characters::matching(|byte| {
            characters.contains(byte.to_ascii_lowercase())
                || characters.contains(byte.to_ascii_uppercase())
        })
    }

    /// What follows a `(`.
    fn group(&mut self) -> Parsed<Expression> {
        let ignored_case = self.ignores_case;
        let looks_behind = self.rest.starts_with("?<=") || self.rest.starts_with("?<!");
        if !looks_behind && (self.skip("?P<") || self.skip("?<")) {
            self.until(">")?;
        } else if self.skip("?") && self.flags()? == ')' {
            // These flags hold until the end of the enclosing group.
            return Ok(Expression::Sequence(Vec::new()));
        }
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err("its parentheses are nested too deeply");
        }
        let expression = self.choice()?;
        self.depth -= 1;
        self.ignores_case = ignored_case;
        if self.skip(")") { Ok(expression) } else { Err("a `(` has no `)`") }
    }

    /// Applies the flags after `(?`, and returns the character that ends them. Only `i` matters for names of one line.
    fn flags(&mut self) -> Parsed<char> {
        let mut is_set = true;
        loop {
            match self.character()? {
                'i' => self.ignores_case = is_set,
                'm' | 's' | 'U' => {}
                '-' => is_set = false,
                end @ (':' | ')') => return Ok(end),
                _ => return Err("it has a lookahead, a lookbehind or an unknown flag"),
            }
        }
    }

    /// What follows a `[`. A `]` that comes first is a literal.
    fn class(&mut self) -> Parsed<Characters> {
        let is_negated = self.skip("^");
        let mut characters = self.class_item()?;
        while !self.skip("]") {
            characters.0 |= self.class_item()?.0;
        }
        Ok(self.folded(characters).negated_if(is_negated))
    }

    fn class_item(&mut self) -> Parsed<Characters> {
        if self.skip("[:") {
            let is_negated = self.skip("^");
            return Ok(Characters::named(self.until(":]")?)?.negated_if(is_negated));
        }
        if let Some(characters) = self.escaped_class()? {
            return Ok(characters);
        }
        let first = self.escaped_character()?;
        let is_range = !self.rest.starts_with("-]") && self.skip("-");
        let last = if is_range { self.escaped_character()? } else { first };
        if first <= last { Ok(Characters::between(first, last)) } else { Err("a range descends") }
    }

    /// `\d`, `\s`, `\w` or `\p`, if one of them follows. In upper case they are negated.
    fn escaped_class(&mut self) -> Parsed<Option<Characters>> {
        let escapes = ["\\d", "\\D", "\\s", "\\S", "\\w", "\\W", "\\p", "\\P"];
        let Some(escape) = escapes.into_iter().find(|escape| self.skip(escape)) else {
            return Ok(None);
        };
        let lower = escape.to_ascii_lowercase();
        let characters = match lower.as_str() {
            "\\d" => Characters::named("digit"),
            "\\s" => Characters::named("space"),
            "\\w" => Characters::named("word"),
            _ if self.skip("{") => Characters::named(self.until("}")?),
            _ => Characters::named(&self.character()?.to_string()),
        };
        Ok(Some(self.folded(characters?).negated_if(lower != escape)))
    }

    fn escaped_character(&mut self) -> Parsed<char> {
        if !self.skip("\\") {
            return self.character();
        }
        match self.character()? {
            'x' => self.hexadecimal(),
            // No name has a control character, so it does not matter which one it is.
            'a' | 'f' | 'n' | 'r' | 't' | 'v' => Ok('\n'),
            other if other.is_ascii_alphanumeric() => {
                Err("it has a backreference or an unknown escape")
            }
            other => Ok(other),
        }
    }

    fn hexadecimal(&mut self) -> Parsed<char> {
        let digits = match self.skip("{") {
            true => self.until("}")?.to_owned(),
            false => String::from_iter([self.character()?, self.character()?]),
        };
        let code = u32::from_str_radix(&digits, 16).ok();
        code.and_then(char::from_u32).ok_or("`\\x` needs the hexadecimal code of a character")
    }
}
