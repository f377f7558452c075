//! Errors with their SQLSTATE.

use std::io;

use datafusion::arrow::error::ArrowError;
use datafusion::error::DataFusionError;
use datafusion::sql::sqlparser::tokenizer::Location;
use pgwire::messages::PgWireBackendMessage as Response;
use pgwire::messages::response::{ErrorResponse, NoticeResponse};
use synod_compute::sql::Offsets;
use synod_compute::sql::postgres::READ_ONLY;
use synod_frontend::Outcome;
use synod_frontend::accounting::{Cause, RequestError};
use tonic::{Code, Status};

pub(crate) type Result<T> = std::result::Result<T, Error>;

const SYNTAX_ERROR: &str = "42601";

/// The SQLSTATE for a limit of running queries. PostgreSQL has it for connections, each of which runs one query.
pub(crate) const TOO_MANY_QUERIES: &str = "53300";

/// The engine's errors have only texts. These are the limits that a query can meet.
const LIMITS: [(&str, &str); 22] = [
    // Out of memory.
    ("--compute-memory-bytes", "53200"),
    ("Resources exhausted", "53200"),
    // Disk full.
    ("the job needs more disk space", "53100"),
    ("spilling process has exceeded", "53100"),
    ("No space left on device", "53100"),
    ("jobs are running, which is the limit", TOO_MANY_QUERIES),
    // Too many columns.
    ("columns, which is the limit", "54011"),
    ("fields, which is the limit", "54011"),
    // Statement too complex.
    ("the statement chains more than", "54001"),
    ("the statement is too complex", "54001"),
    ("views are nested more than", "54001"),
    ("WITH RECURSIVE takes more than", "54001"),
    ("RecursionLimitExceeded", "54001"),
    ("plan is nested too deeply", "54001"),
    ("exceeds the maximum limit", "54001"),
    ("CompiledTooBig", "54001"),
    // Other limits of the program: the sizes of statements, values and messages, and the number of files.
    (", which is the limit", "54000"),
    (", and the limit is ", "54000"),
    (" bytes; the maximum is ", "54000"),
    ("is longer than the limit", "54000"),
    ("ffset overflow", "54000"),
    ("message length too large", "54000"),
];

/// The other errors. In both lists, the first entry whose text an error contains gives its SQLSTATE.
const STATES: [(&str, &str); 31] = [
    ("conflicts with a concurrent change", "40001"),
    ("there is no table or view", "42P01"),
    ("the schema public exists already", "42P06"),
    (" exists already: ", "42P07"),
    (" depends on it: ", "2BP01"),
    (" is a table: use ", "42809"),
    (" would use itself", "42P17"),
    (READ_ONLY, "25006"),
    ("SYMMETRIC is not supported", "0A000"),
    ("SQL error", SYNTAX_ERROR),
    ("No field named", "42703"),
    ("Ambiguous reference", "42702"),
    ("Invalid function", "42883"),
    ("No function matches", "42883"),
    ("more than one row", "21000"),
    ("' not found", "42P01"),
    ("no such file", "42P01"),
    ("there is no topic", "42P01"),
    ("Divide by zero", "22012"),
    ("is not a date", "22007"),
    ("interval is out of range", "22008"),
    ("verflow", "22003"),
    (" is undefined", "2201F"),
    ("Can't cast value", "22003"),
    ("Cast error: value of", "22003"),
    ("Cast error", "22P02"),
    ("there is no time zone", "22023"),
    ("not supported", "0A000"),
    ("not implemented", "0A000"),
    ("GROUP BY", "42803"),
    ("the offset of a frame", "22013"),
];

#[derive(Debug)]
pub(crate) struct Error {
    pub(crate) state: &'static str,
    pub(crate) text: String,
    /// In characters of the client's text, from 1.
    position: Option<usize>,
    /// Whether the connection ends.
    pub(crate) is_fatal: bool,
}

impl Error {
    pub(crate) fn new(state: &'static str, text: impl Into<String>) -> Self {
        Self { state, text: text.into(), position: None, is_fatal: false }
    }

    pub(crate) fn fatal(state: &'static str, text: impl Into<String>) -> Self {
        Self { is_fatal: true, ..Self::new(state, text) }
    }

    pub(crate) fn unsupported(text: impl Into<String>) -> Self {
        Self::new("0A000", text)
    }

    pub(crate) fn protocol(text: impl Into<String>) -> Self {
        Self::fatal("08P01", text)
    }

    pub(crate) fn syntax(text: impl Into<String>) -> Self {
        Self::new(SYNTAX_ERROR, text)
    }

    /// A commit that was cancelled, or that no leader has confirmed, may have taken effect.
    pub(crate) fn of_commit(self) -> Self {
        if !matches!(self.state, "57014" | "57P03") {
            return self;
        }
        Self::new("40003", format!("it is unknown whether the views were changed: {}", self.text))
    }

    /// Gives a syntax error its position. `before` is the number of characters that the client has sent before the statement.
    pub(crate) fn within(mut self, statement: &str, before: usize) -> Self {
        if self.state == SYNTAX_ERROR && self.position.is_none() {
            let location = self.text.rsplit_once(" at Line: ").and_then(|(text, rest)| {
                let mut numbers =
                    rest.split(|it: char| !it.is_ascii_digit()).filter_map(|it| it.parse().ok());
                Some((text.len(), Location::new(numbers.next()?, numbers.next()?)))
            });
            let offset = location.map_or(statement.len(), |(_, it)| Offsets::of(statement).at(it));
            self.text.truncate(location.map_or(self.text.len(), |it| it.0));
            self.position = Some(before + statement[..offset].chars().count() + 1);
        }
        self
    }

    pub(crate) fn accounted(&self) -> RequestError {
        let cause = match self.state {
            "42501" => Cause::Denied,
            "42P01" => Cause::Missing,
            "0A000" | "25006" => Cause::Unsupported,
            "57014" => Cause::Abandoned,
            "40003" | "57P03" => Cause::Unavailable,
            state if state.starts_with("28") => Cause::Login,
            state if state.starts_with("53") => Cause::Limit,
            _ => Cause::Invalid,
        };
        cause.named(format!("SQLSTATE {}", self.state))
    }

    pub(crate) fn outcome(&self) -> Outcome {
        if self.state.starts_with("53") || matches!(self.state, "40003" | "57P03") {
            Outcome::Failed
        } else {
            Outcome::Refused
        }
    }

    pub(crate) fn message(&self) -> Response {
        let mut fields =
            fields(if self.is_fatal { "FATAL" } else { "ERROR" }, self.state, &self.text);
        fields.extend(self.position.map(|it| (b'P', it.to_string())));
        // Drivers prepare their statement again after an error of this routine.
        fields.extend(
            self.text
                .starts_with("cached plan")
                .then(|| (b'R', "RevalidateCachedQuery".to_owned())),
        );
        Response::ErrorResponse(ErrorResponse::new(fields))
    }
}

pub(crate) fn notice(text: &str) -> Response {
    Response::NoticeResponse(NoticeResponse::new(fields("NOTICE", "00000", text)))
}

fn fields(severity: &str, state: &str, text: &str) -> Vec<(u8, String)> {
    [(b'S', severity), (b'V', severity), (b'C', state), (b'M', text)]
        .map(|(tag, value)| (tag, value.replace('\0', " ")))
        .into()
}

impl From<Status> for Error {
    fn from(status: Status) -> Self {
        let mut known = LIMITS.iter().chain(&STATES);
        let by_text = known.find(|(text, _)| status.message().contains(text)).map(|entry| entry.1);
        let state = match status.code() {
            Code::PermissionDenied | Code::Unauthenticated => "42501",
            Code::Unavailable => "57P03",
            Code::Cancelled | Code::Aborted => "57014",
            Code::ResourceExhausted => by_text.unwrap_or("53000"),
            Code::InvalidArgument => by_text.unwrap_or("42000"),
            _ => by_text.unwrap_or("22000"),
        };
        Self::new(state, status.message())
    }
}

impl From<synod_compute::error::Error> for Error {
    fn from(error: synod_compute::error::Error) -> Self {
        Status::from(error).into()
    }
}

impl From<DataFusionError> for Error {
    fn from(error: DataFusionError) -> Self {
        synod_compute::error::Error::from(error).into()
    }
}

impl From<ArrowError> for Error {
    fn from(error: ArrowError) -> Self {
        Self::new("22000", format!("cannot send a value of the result: {error}"))
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::fatal("08006", error.to_string())
    }
}
