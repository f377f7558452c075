//! Parses expressions by recursive descent. Keywords may have any case, and functions are lower case.

use super::{
    Comparator, Condition, Edit, Operand, Path, Placeholders, Projection, Step, Term, Update,
};
use crate::limits::{EXPRESSION_BYTES_MAX, OPERATORS_MAX};
use crate::value::check_depth;
use crate::{Invalid, Value, ensure, invalid};
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// The words that DynamoDB reserves, as its developer guide lists them.
static RESERVED: LazyLock<BTreeSet<&str>> =
    LazyLock::new(|| include_str!("reserved.txt").split_whitespace().collect());

type Parsed<T> = Result<T, Invalid>;

pub(super) struct Parser<'a> {
    placeholders: &'a mut Placeholders,
    rest: &'a str,
    operators: usize,
    parentheses: usize,
    /// How much text was left before and after the last condition in parentheses.
    last_enclosed: (usize, usize),
}

/// The first token of a text, and the text from the next token on. The token is empty at the end.
fn split(text: &str) -> (&str, &str) {
    let is_word = |it: char| it.is_ascii_alphanumeric() || it == '_';
    let length = match text.chars().next() {
        _ if ["<>", "<=", ">="].iter().any(|it| text.starts_with(it)) => 2,
        Some(first) if is_word(first) || matches!(first, '#' | ':') => {
            text.len() - text[1..].trim_start_matches(is_word).len()
        }
        first => first.map_or(0, char::len_utf8),
    };
    (&text[..length], text[length..].trim_ascii_start())
}

impl<'a> Parser<'a> {
    pub(super) fn run<T>(
        placeholders: &'a mut Placeholders,
        parameter: &str,
        text: &'a str,
        rule: fn(&mut Self) -> Parsed<T>,
    ) -> Parsed<T> {
        ensure!(!text.is_empty(), "Invalid {parameter}: The expression can not be empty");
        ensure!(
            text.len() <= EXPRESSION_BYTES_MAX,
            "Invalid {parameter}: Expression size has exceeded the maximum of {EXPRESSION_BYTES_MAX} bytes"
        );
        let mut parser = Self {
            placeholders,
            rest: text.trim_ascii_start(),
            operators: 0,
            parentheses: 0,
            last_enclosed: (0, 0),
        };
        let parsed = rule(&mut parser).and_then(|it| {
            if parser.rest.is_empty() { Ok(it) } else { Err(parser.expected("the end")) }
        });
        parsed.map_err(|why| invalid!("Invalid {parameter}: {why}"))
    }

    fn expected(&self, what: &str) -> Invalid {
        match self.rest {
            "" => invalid!("Syntax error: expected {what} at the end"),
            rest => invalid!("Syntax error: expected {what} at \"{rest:.40}\""),
        }
    }

    fn peek(&self) -> &'a str {
        split(self.rest).0
    }

    fn take(&mut self) -> &'a str {
        let (token, rest) = split(self.rest);
        self.rest = rest;
        token
    }

    fn accept(&mut self, token: &str) -> bool {
        self.peek().eq_ignore_ascii_case(token) && !self.take().is_empty()
    }

    fn expect(&mut self, token: &str) -> Parsed<()> {
        if self.accept(token) { Ok(()) } else { Err(self.expected(&format!("\"{token}\""))) }
    }

    /// Like [`Parser::accept`], and counts the token against the limit.
    fn operator(&mut self, token: &str) -> Parsed<bool> {
        let is_there = self.accept(token);
        self.operators += usize::from(is_there);
        ensure!(
            self.operators <= OPERATORS_MAX,
            "The expression has more than {OPERATORS_MAX} operators and functions"
        );
        Ok(is_there)
    }

    fn function(&mut self, name: &str) -> Parsed<bool> {
        let (token, rest) = split(self.rest);
        Ok(token == name && rest.starts_with('(') && self.operator(name)?)
    }

    fn enclosed<T>(&mut self, rule: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        self.expect("(")?;
        self.parentheses += 1;
        ensure!(
            self.parentheses <= OPERATORS_MAX,
            "The expression has more than {OPERATORS_MAX} levels of parentheses"
        );
        let parsed = rule(self)?;
        self.parentheses -= 1;
        self.expect(")").map(|()| parsed)
    }

    fn list<T>(&mut self, rule: impl Fn(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut elements = vec![rule(self)?];
        while self.accept(",") {
            elements.push(rule(self)?);
        }
        Ok(elements)
    }

    fn name(&mut self) -> Parsed<String> {
        if !self.rest.starts_with(|it: char| it == '#' || it.is_ascii_alphabetic()) {
            return Err(self.expected("an attribute name"));
        }
        let name = self.take();
        ensure!(self.peek() != "(", "The function {name} does not exist, or is not allowed here");
        // Libraries take the word from the end of this text, and retry with a placeholder.
        ensure!(
            !RESERVED.contains(name.to_ascii_uppercase().as_str()),
            "Attribute name is a reserved keyword; reserved keyword: {name}"
        );
        if name.starts_with('#') { self.placeholders.name(name) } else { Ok(name.to_owned()) }
    }

    fn path(&mut self) -> Parsed<Path> {
        let mut path = Path::from(self.name()?);
        loop {
            if self.accept(".") {
                path.steps.push(Step::Name(self.name()?));
            } else if self.accept("[") {
                let index: u32 = self.peek().parse().map_err(|_| self.expected("a list index"))?;
                path.steps.push(Step::Index(index as usize));
                self.take();
                self.expect("]")?;
            } else {
                return check_depth(path.steps.len() + 1).map(|()| path);
            }
        }
    }

    fn value(&mut self) -> Parsed<Value> {
        if !self.rest.starts_with(':') {
            return Err(self.expected("a value such as :name"));
        }
        let key = self.take();
        self.placeholders.value(key)
    }

    pub(super) fn projection(&mut self) -> Parsed<Projection> {
        Projection::new(self.list(Self::path)?)
    }

    pub(super) fn condition(&mut self) -> Parsed<Condition> {
        self.joined("OR", Condition::Any, |it| it.joined("AND", Condition::All, Self::factor))
    }

    fn joined(
        &mut self,
        operator: &str,
        join: fn(Vec<Condition>) -> Condition,
        rule: fn(&mut Self) -> Parsed<Condition>,
    ) -> Parsed<Condition> {
        let mut parts = vec![rule(self)?];
        while self.operator(operator)? {
            parts.push(rule(self)?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { join(parts) })
    }

    fn factor(&mut self) -> Parsed<Condition> {
        if self.operator("NOT")? {
            return Ok(self.factor()?.negated_if(true));
        }
        if self.peek() != "(" || self.encloses_operand() {
            return self.test();
        }
        let before = self.rest.len();
        let condition = self.enclosed(|it| {
            let (before, condition) = (it.rest.len(), it.condition()?);
            ensure!(
                it.last_enclosed != (before, it.rest.len()),
                "The expression has redundant parentheses"
            );
            Ok(condition)
        });
        self.last_enclosed = (before, self.rest.len());
        condition
    }

    /// Whether a comparator follows the parentheses that open here.
    fn encloses_operand(&self) -> bool {
        let mut open = 0;
        let closing = self.rest.bytes().position(|byte| {
            open += i32::from(byte == b'(') - i32::from(byte == b')');
            open == 0
        });
        let next = closing.map_or("", |at| split(self.rest[at + 1..].trim_ascii_start()).0);
        next.starts_with(['=', '<', '>'])
            || ["BETWEEN", "IN"].iter().any(|it| it.eq_ignore_ascii_case(next))
    }

    fn test(&mut self) -> Parsed<Condition> {
        for (name, comparator) in [
            ("attribute_exists", Comparator::AttributeExists),
            ("attribute_not_exists", Comparator::AttributeExists),
            ("attribute_type", Comparator::AttributeType),
            ("begins_with", Comparator::BeginsWith),
            ("contains", Comparator::Contains),
        ] {
            if self.function(name)? {
                let mut operands = self.enclosed(|it| it.list(Self::operand))?;
                return Ok(Condition::test(operands.remove(0), comparator, operands)?
                    .negated_if(name == "attribute_not_exists"));
            }
        }
        let (first, token) = (self.operand()?, self.peek());
        let comparator = match token.to_ascii_uppercase().as_str() {
            "=" | "<>" => Comparator::Equal,
            "<" => Comparator::Less,
            "<=" => Comparator::LessOrEqual,
            ">" => Comparator::Greater,
            ">=" => Comparator::GreaterOrEqual,
            "BETWEEN" => Comparator::Between,
            "IN" => Comparator::In,
            _ => return Err(self.expected("a comparator")),
        };
        self.operator(token)?;
        let others = match comparator {
            Comparator::Between => {
                vec![self.operand()?, self.expect("AND").and_then(|()| self.operand())?]
            }
            Comparator::In => self.enclosed(|it| it.list(Self::operand))?,
            _ => vec![self.operand()?],
        };
        Ok(Condition::test(first, comparator, others)?.negated_if(token == "<>"))
    }

    fn operand(&mut self) -> Parsed<Operand> {
        if self.function("size")? {
            let operand = self.enclosed(Self::operand)?;
            operand.check_type("size", &["S", "B", "SS", "NS", "BS", "L", "M"])?;
            return Ok(Operand::Size(Box::new(operand)));
        }
        match self.rest.bytes().next() {
            Some(b'(') => self.enclosed(Self::operand),
            Some(b':') => self.value().map(Operand::Value),
            _ => self.path().map(Operand::Path),
        }
    }

    pub(super) fn update(&mut self) -> Parsed<Update> {
        let (mut edits, mut seen) = (Vec::new(), BTreeSet::new());
        while edits.is_empty() || !self.rest.is_empty() {
            let section = ["SET", "REMOVE", "ADD", "DELETE"].into_iter().find(|it| self.accept(it));
            let section = section.ok_or_else(|| self.expected("SET, REMOVE, ADD or DELETE"))?;
            ensure!(seen.insert(section), "The {section} section can only be used once");
            edits.extend(self.list(|it| Ok((it.path()?, it.edit(section)?)))?);
        }
        Update::new(edits)
    }

    fn edit(&mut self, section: &str) -> Parsed<Edit> {
        match section {
            "SET" => self.expect("=").and_then(|()| self.sum()).map(Edit::Set),
            "REMOVE" => Ok(Edit::Remove),
            _ => match (section, self.value()?) {
                ("ADD", value @ (Value::Number(_) | Value::Set(..))) => Ok(Edit::Add(value)),
                (_, value @ Value::Set(..)) => Ok(Edit::Delete(value)),
                (_, value) => {
                    Err(invalid!("Incorrect operand type for {section}: {}", value.type_name()))
                }
            },
        }
    }

    fn sum(&mut self) -> Parsed<Term> {
        let first = self.term()?;
        if self.operator("+")? {
            pair("+", "N", (first, self.term()?)).map(Term::Plus)
        } else if self.operator("-")? {
            pair("-", "N", (first, self.term()?)).map(Term::Minus)
        } else {
            Ok(first)
        }
    }

    fn term(&mut self) -> Parsed<Term> {
        let second = |it: &mut Self| it.expect(",").and_then(|()| it.term());
        if self.function("if_not_exists")? {
            return self.enclosed(|it| Ok(Term::IfNotExists(it.path()?, Box::new(second(it)?))));
        }
        if self.function("list_append")? {
            return self
                .enclosed(|it| pair("list_append", "L", (it.term()?, second(it)?)))
                .map(Term::ListAppend);
        }
        match self.rest.bytes().next() {
            Some(b'(') => self.enclosed(Self::sum),
            Some(b':') => self.value().map(Term::Value),
            _ => self.path().map(Term::Path),
        }
    }
}

/// Refuses constants of another type than the operator needs.
fn pair(operator: &str, needed: &str, terms: (Term, Term)) -> Parsed<Box<(Term, Term)>> {
    for term in [&terms.0, &terms.1] {
        if let Term::Value(value) = term {
            ensure!(
                value.type_name() == needed,
                "Incorrect operand type for {operator}: {}",
                value.type_name()
            );
        }
    }
    Ok(Box::new(terms))
}
