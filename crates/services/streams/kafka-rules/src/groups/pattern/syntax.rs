//! Translates RE2's syntax into that of `regex-syntax`, without Unicode: the names of topics are ASCII.

/// Stands for any character beyond ASCII. No name has it.
const FOREIGN: &str = "\x7f";

/// The rest of a pattern, or why it is invalid.
type Rest<'a> = Result<&'a str, &'static str>;

pub(super) fn translate(pattern: &str) -> Result<String, &'static str> {
    let ascii = pattern.replace(|character: char| !character.is_ascii(), FOREIGN);
    let mut rest = ascii.as_str();
    let mut translation = Translation::default();
    while !rest.is_empty() {
        rest = translation.take_next(rest)?;
    }
    Ok(translation.0)
}

/// Each `take` translates the start of a pattern.
#[derive(Default)]
struct Translation(String);

impl Translation {
    fn take_next<'a>(&mut self, pattern: &'a str) -> Rest<'a> {
        match split_token(pattern)? {
            // Java's `Pattern.quote` writes this.
            (r"\Q", rest) => {
                let (quoted, rest) = rest.split_once(r"\E").unwrap_or((rest, ""));
                self.push_literally(quoted);
                Ok(rest)
            }
            ("[", rest) => self.take_class(rest),
            ("(", rest) if has_unknown_flag(rest) => Err("it has a lookahead or an unknown flag"),
            ("{", rest) if !has_counts(rest) => {
                self.push_literally("{");
                Ok(rest)
            }
            (token, rest) => self.push(token).map(|()| rest),
        }
    }

    /// Takes the text behind a `[`. In the library's classes, `[`, `&&`, `~~` and `--` mean more than in RE2's.
    fn take_class<'a>(&mut self, members: &'a str) -> Rest<'a> {
        let negated = members.strip_prefix('^');
        self.0 += if negated.is_some() { "[^" } else { "[" };
        // A `]` that comes first is a literal.
        let mut rest = self.take_member(negated.unwrap_or(members))?;
        while !rest.starts_with(']') {
            rest = self.take_member(rest)?;
        }
        self.0.push(']');
        Ok(&rest[1..])
    }

    /// Takes a named class, a character, or a range.
    fn take_member<'a>(&mut self, pattern: &'a str) -> Rest<'a> {
        if let Some((name, rest)) =
            pattern.strip_prefix("[:").and_then(|name| name.split_once(":]"))
        {
            self.0 += &format!("[:{name}:]");
            return Ok(rest);
        }
        let (first, rest) = split_token(pattern)?;
        self.push_member(first)?;
        let is_class = first.get(1..2).is_some_and(|letter| "dDsSwWpP".contains(letter));
        let Some(end) = rest.strip_prefix('-').filter(|end| !is_class && !end.starts_with(']'))
        else {
            return Ok(rest);
        };
        let (last, rest) = split_token(end)?;
        self.0.push('-');
        self.push_member(last).map(|()| rest)
    }

    fn push_member(&mut self, token: &str) -> Result<(), &'static str> {
        if token.starts_with('\\') {
            return self.push(token);
        }
        self.push_literally(token);
        Ok(())
    }

    fn push(&mut self, token: &str) -> Result<(), &'static str> {
        let name = || posix_class(token[2..].trim_matches(['{', '}']));
        match token.get(..2) {
            Some(r"\p") => self.0 += &format!("[[:{}:]]", name()?),
            Some(r"\P") => self.0 += &format!("[[:^{}:]]", name()?),
            // For the library, these are the edges of words.
            Some(r"\<" | r"\>") => self.push_literally(&token[1..]),
            _ => self.0 += token,
        }
        Ok(())
    }

    fn push_literally(&mut self, characters: &str) {
        self.0.extend(characters.bytes().map(|byte| format!(r"\x{byte:02x}")));
    }
}

/// Splits off one character, or one whole escape.
fn split_token(pattern: &str) -> Result<(&str, &str), &'static str> {
    let length = match pattern.as_bytes() {
        [b'\\', b'p' | b'P' | b'x', b'{', ..] => {
            pattern.find('}').ok_or("a bracket is not closed")? + 1
        }
        [b'\\', b'x', ..] => 4,
        [b'\\', b'p' | b'P', ..] => 3,
        [b'\\', ..] => 2,
        _ => 1,
    };
    pattern.split_at_checked(length).ok_or("it ends too early")
}

/// Whether the text behind a `{` is `N}`, `N,}` or `N,M}`. Any other brace is a literal.
fn has_counts(text: &str) -> bool {
    let is_digit = |character: char| character.is_ascii_digit();
    let rest = text.trim_start_matches(is_digit);
    let rest = rest.strip_prefix(',').unwrap_or(rest).trim_start_matches(is_digit);
    text.starts_with(is_digit) && rest.starts_with('}')
}

fn posix_class(unicode_class: &str) -> Result<&'static str, &'static str> {
    Ok(match unicode_class {
        "Any" => "ascii",
        "L" | "Latin" => "alpha",
        "Ll" => "lower",
        "Lu" => "upper",
        "N" | "Nd" => "digit",
        "P" => "punct",
        _ => return Err("it names an unknown class of characters"),
    })
}

/// Takes the text behind a `(`. The library's flag `u` would bring Unicode back, whose classes take long to compile.
fn has_unknown_flag(group: &str) -> bool {
    let Some(flags) = group.strip_prefix('?') else { return false };
    !flags.trim_start_matches(['i', 'm', 's', 'U', '-']).starts_with([':', ')', 'P', '<'])
}
