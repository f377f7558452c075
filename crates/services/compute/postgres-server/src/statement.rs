//! Splits a client's text into statements, and decides which of them go to the engine.

use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};
use synod_compute::sql::{Offsets, tokenize};

use crate::copy::CopyFormat;
use crate::error::{Error, Result};
use crate::settings;
use crate::words::Words;

/// How the statements begin that always write. The leader recognizes the others.
const WRITES: [&str; 19] = [
    "alter", "analyze", "call", "cluster", "comment", "create", "delete", "do", "drop", "grant",
    "insert", "lock", "merge", "refresh", "reindex", "revoke", "truncate", "update", "vacuum",
];

/// A text for the engine.
#[derive(Clone, Debug)]
pub(crate) struct Query {
    pub(crate) text: String,
    /// The number of characters before it in the client's text.
    pub(crate) position: usize,
    /// The highest number among `$1`, `$2` and so on.
    pub(crate) parameters: usize,
}

/// A name of `None` stands for all.
#[derive(Clone, Debug)]
pub(crate) enum Statement {
    Empty,
    Write,
    Select(Query),
    Copy(Query, CopyFormat),
    /// `SET` or `RESET` of one of the engine's settings.
    Configure(Query),
    /// A change of views, with its command tag.
    Define(Query, &'static str),
    Declare {
        cursor: String,
        query: Query,
        is_held: bool,
    },
    Fetch {
        cursor: String,
        rows: usize,
    },
    Close(Option<String>),
    Deallocate(Option<String>),
    Begin {
        is_read_only: Option<bool>,
    },
    Commit,
    Rollback,
    Savepoint(String),
    Release(String),
    RollbackTo(String),
    /// For this transaction, or with `is_default` for the later ones.
    SetTransaction {
        is_read_only: Option<bool>,
        is_default: bool,
    },
    /// Without a value, it restores that of the connection's start.
    Set {
        name: String,
        value: Option<String>,
        is_local: bool,
    },
    ResetAll,
    Show(Option<String>),
    Discard,
}

impl Statement {
    pub(crate) fn query(&self) -> Option<&Query> {
        match self {
            Self::Select(query) | Self::Copy(query, _) | Self::Declare { query, .. } => Some(query),
            _ => None,
        }
    }
}

/// Returns at least one statement.
pub(crate) fn parse(text: &str) -> Result<Vec<Statement>> {
    let tokens =
        tokenize(text).map_err(|error| Error::syntax(error.to_string()).within(text, 0))?;
    let mut source = Source { text, offsets: Offsets::of(text), counted: (0, 0) };
    let statements = tokens
        .split(|it| it.token == Token::SemiColon)
        .filter(|it| !it.is_empty())
        .map(|it| source.statement(it));
    let statements: Vec<_> = statements.collect::<Result<_>>().map_err(|it| it.within(text, 0))?;
    Ok(if statements.is_empty() { vec![Statement::Empty] } else { statements })
}

/// A client's text, from which queries are cut in their order.
struct Source<'a> {
    text: &'a str,
    offsets: Offsets<'a>,
    /// The bytes and the characters before the last query.
    counted: (usize, usize),
}

impl Source<'_> {
    fn query(&mut self, tokens: &[TokenWithSpan]) -> Result<Query> {
        let (first, last) =
            tokens.first().zip(tokens.last()).ok_or_else(|| Words(&[]).unexpected())?;
        let (start, end) = (self.offsets.at(first.span.start), self.offsets.at(last.span.end));
        self.counted = (start, self.counted.1 + self.text[self.counted.0..start].chars().count());
        let number = |it: &TokenWithSpan| {
            if let Token::Placeholder(name) = &it.token {
                name[1..].parse::<u16>().ok()
            } else {
                None
            }
        };
        Ok(Query {
            text: self.text[start..end].to_owned(),
            position: self.counted.1,
            parameters: tokens.iter().filter_map(number).max().unwrap_or(0).into(),
        })
    }

    fn statement(&mut self, tokens: &[TokenWithSpan]) -> Result<Statement> {
        let (first, words) = (tokens[0].to_string().to_lowercase(), &mut Words(&tokens[1..]));
        if let Some(tag) = tag_of_definition(tokens) {
            let query = self.query(tokens)?;
            if query.parameters > 0 {
                return Err(Error::unsupported(
                    "parameters in a view are not supported: use literals",
                ));
            }
            return Ok(Statement::Define(query, tag));
        }
        let name_or_all = |words: &mut Words<'_>| {
            if words.take("all") { Ok(None) } else { words.value().map(Some) }
        };
        let statement = match &*first {
            "set" | "reset" if words.take_any(&["datafusion .", "ballista ."]) => {
                return self.query(tokens).map(Statement::Configure);
            }
            "set" => set(words)?,
            "reset" if words.take("all") => Statement::ResetAll,
            "reset" => Statement::Set { name: setting(words)?, value: None, is_local: false },
            "show" if words.take("all") => Statement::Show(None),
            "show"
                if !words.take_any(&[
                    "datafusion .",
                    "ballista .",
                    "tables",
                    "views",
                    "create",
                ]) =>
            {
                Statement::Show(Some(setting(words)?))
            }
            "begin" | "start" => {
                transaction_modes(words).map(|is_read_only| Statement::Begin { is_read_only })?
            }
            "commit" | "end" => transaction_modes(words).map(|_| Statement::Commit)?,
            "rollback" if words.take_any(&["to savepoint", "to"]) => {
                Statement::RollbackTo(words.value()?)
            }
            "rollback" | "abort" => transaction_modes(words).map(|_| Statement::Rollback)?,
            "savepoint" => Statement::Savepoint(words.value()?),
            "release" => Statement::Release((words.take("savepoint"), words.value()?).1),
            "deallocate" => Statement::Deallocate((words.take("prepare"), name_or_all(words)?).1),
            "discard" if words.take("all") => Statement::Discard,
            "close" => Statement::Close(name_or_all(words)?),
            "fetch" => fetch(words)?,
            "declare" => return self.declare(words),
            "copy" => return self.copy(words),
            // Pools send it for each connection that returns.
            "unlisten" => return Ok(Statement::Empty),
            "execute" | "listen" | "move" | "notify" | "prepare" => {
                return Err(Error::unsupported(format!(
                    "the statement {} is not supported",
                    tokens[0]
                )));
            }
            _ if WRITES.contains(&&*first) => return Ok(Statement::Write),
            _ => return self.query(tokens).map(Statement::Select),
        };
        if words.0.is_empty() { Ok(statement) } else { Err(words.unexpected()) }
    }

    fn declare(&mut self, words: &mut Words<'_>) -> Result<Statement> {
        let cursor = words.value()?;
        while words.take_any(&["insensitive", "no scroll", "cursor", "without hold"]) {}
        let is_held = words.take("with hold");
        if !words.take("for") {
            return Err(Error::unsupported(
                "SCROLL and BINARY are not supported: write DECLARE name CURSOR FOR query",
            ));
        }
        Ok(Statement::Declare { cursor, query: self.query(words.0)?, is_held })
    }

    fn copy(&mut self, words: &mut Words<'_>) -> Result<Statement> {
        // The oldest syntax: COPY BINARY table TO STDOUT.
        let begins_with_binary = !Words(words.0).take("binary to") && words.take("binary");
        let Some(end) = words.0.windows(2).rposition(|it| Words(it).take("to stdout")) else {
            return Ok(Statement::Write);
        };
        let source = &words.0[..end];
        let format = CopyFormat::parse(&mut Words(&words.0[end + 2..]), begins_with_binary)?;
        let opening = source
            .iter()
            .position(|it| it.token == Token::LParen)
            .filter(|_| source[end - 1].token == Token::RParen);
        if opening == Some(0) {
            return Ok(Statement::Copy(self.query(&source[1..end - 1])?, format));
        }
        let table = self.query(&source[..opening.unwrap_or(end)])?;
        let columns = opening.map_or(Ok("*".to_owned()), |at| {
            self.query(&source[at + 1..end - 1]).map(|it| it.text)
        })?;
        Ok(Statement::Copy(
            Query { text: format!("SELECT {columns} FROM {}", table.text), ..table },
            format,
        ))
    }
}

/// `None` unless the statement changes views.
fn tag_of_definition(tokens: &[TokenWithSpan]) -> Option<&'static str> {
    let starts = [
        ("alter table", "ALTER TABLE"),
        ("alter view", "ALTER VIEW"),
        ("create or replace view", "CREATE VIEW"),
        ("create schema", "CREATE SCHEMA"),
        ("create view", "CREATE VIEW"),
        ("drop view", "DROP VIEW"),
    ];
    let (start, tag) = starts.into_iter().find(|(start, _)| Words(tokens).take(start))?;
    let renames = || tokens.windows(2).any(|pair| Words(pair).take("rename to"));
    (!start.starts_with("alter") || renames()).then_some(tag)
}

/// Returns whether they say `READ ONLY` or `READ WRITE`.
fn transaction_modes(words: &mut Words<'_>) -> Result<Option<bool>> {
    let without_effect = [
        "work",
        "transaction",
        ",",
        "isolation level",
        "read committed",
        "read uncommitted",
        "not deferrable",
        "deferrable",
    ];
    let mut is_read_only = None;
    loop {
        if words.take("read only") {
            is_read_only = Some(true);
        } else if words.take("read write") {
            is_read_only = Some(false);
        } else if words.take_any(&["repeatable read", "serializable"]) {
            return Err(Error::unsupported(settings::ONLY_READ_COMMITTED));
        } else if !words.take_any(&without_effect) {
            return Ok(is_read_only);
        }
    }
}

fn setting(words: &mut Words<'_>) -> Result<String> {
    let spelled_out = [
        ("time zone", "timezone"),
        ("names", "client_encoding"),
        ("transaction isolation level", "transaction_isolation"),
    ];
    spelled_out
        .iter()
        .find(|it| words.take(it.0))
        .map_or_else(|| words.value(), |it| Ok(it.1.to_owned()))
}

fn set(words: &mut Words<'_>) -> Result<Statement> {
    let is_default = words.take("session characteristics as");
    if is_default || words.take("transaction") {
        return Ok(Statement::SetTransaction {
            is_read_only: transaction_modes(words)?,
            is_default,
        });
    }
    let is_local = !words.take("session") && words.take("local");
    let name = setting(words)?;
    words.take_any(&["=", "to"]);
    if words.take_any(&["default", "local"]) {
        return Ok(Statement::Set { name, value: None, is_local });
    }
    let mut values = vec![words.value()?];
    while words.take(",") {
        values.push(words.value()?);
    }
    Ok(Statement::Set { name, value: Some(values.join(", ")), is_local })
}

fn fetch(words: &mut Words<'_>) -> Result<Statement> {
    words.take_any(&["forward", "next"]);
    let rows = match words.0.len() {
        _ if words.take("all") => usize::MAX,
        1 => 1,
        _ if words.take_any(&["from", "in"]) => 1,
        _ => words.value()?.parse().ok().filter(|it| *it > 0).ok_or_else(|| {
            Error::unsupported("this FETCH is not supported: a cursor only moves forward")
        })?,
    };
    words.take_any(&["from", "in"]);
    Ok(Statement::Fetch { cursor: words.value()?, rows })
}

#[cfg(test)]
proptest::proptest! {
    #![proptest_config(crate::seeded())]

    #[test]
    fn no_text_panics(text in r"(copy|declare|fetch|set|show|select)( (\(|\)|;|,|'|é|\$1|\n|-|1|for|to stdout|csv|binary|delimiter|''|x)){0,8}") {
        _ = parse(&text);
    }
}
