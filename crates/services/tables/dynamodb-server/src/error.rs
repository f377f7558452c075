//! DynamoDB's errors.

use crate::limits::MESSAGE_CHARS_MAX;
use crate::texts;
use http::StatusCode;
use serde_json::{Value, json};
use synod_frontend::Outcome;
use synod_frontend::accounting::{Cause, RequestError};
use synod_frontend::limits::BODY_TIMEOUT;
use synod_items::Invalid;
use synod_table_rules::Error as TableError;

pub(crate) type Result<T> = std::result::Result<T, Error>;

const INTERNAL: &str = "InternalServerError";
const UNAVAILABLE: &str = "ServiceUnavailable";
const REQUEST_TIMEOUT: &str = "RequestTimeoutException";
const NOT_FOUND: &str = "ResourceNotFoundException";
const TABLE_NOT_FOUND: &str = "TableNotFoundException";

#[derive(Clone, Debug)]
pub(crate) struct Error {
    code: &'static str,
    pub(crate) message: String,
    pub(crate) outcome: Outcome,
    /// A further member of the body.
    pub(crate) detail: Option<(&'static str, Value)>,
}

impl Error {
    pub(crate) fn new(code: &'static str, message: impl ToString) -> Self {
        Self {
            code,
            message: format!("{:.MESSAGE_CHARS_MAX$}", message.to_string()),
            outcome: Outcome::Refused,
            detail: None,
        }
    }

    /// The SDKs retry this code.
    pub(crate) fn incomplete_request() -> Self {
        let text = format!(
            "The request has not arrived whole within {BODY_TIMEOUT:?}. Nothing was written: try again"
        );
        Self::new(REQUEST_TIMEOUT, text)
    }

    /// The operations about backups have another code for a missing table.
    pub(crate) fn about_backups(mut self) -> Self {
        if self.code == NOT_FOUND {
            self.code = TABLE_NOT_FOUND;
        }
        self
    }

    pub(crate) fn status(&self) -> StatusCode {
        match self.code {
            INTERNAL => StatusCode::INTERNAL_SERVER_ERROR,
            UNAVAILABLE => StatusCode::SERVICE_UNAVAILABLE,
            REQUEST_TIMEOUT => StatusCode::REQUEST_TIMEOUT,
            _ => StatusCode::BAD_REQUEST,
        }
    }

    /// `None` for a failed condition, and for the creation of a table that exists.
    pub(crate) fn accounted(&self) -> Option<RequestError> {
        let cause = match self.code {
            "ConditionalCheckFailedException"
            | "TransactionCanceledException"
            | "ResourceInUseException" => return None,
            "InvalidSignatureException" if self.message.starts_with("Signature expired") => {
                Cause::Clock
            }
            "InvalidSignatureException"
            | "IncompleteSignatureException"
            | "UnrecognizedClientException"
            | "MissingAuthenticationTokenException" => Cause::Login,
            "AccessDeniedException" => Cause::Denied,
            NOT_FOUND | TABLE_NOT_FOUND | "TrimmedDataAccessException" => Cause::Missing,
            "LimitExceededException" | "ThrottlingException" => Cause::Limit,
            "TransactionConflictException" => Cause::Conflict,
            "UnknownOperationException" => Cause::Unsupported,
            INTERNAL | UNAVAILABLE => Cause::Unavailable,
            _ => Cause::Invalid,
        };
        Some(cause.named(self.code))
    }

    pub(crate) fn body(self) -> Vec<u8> {
        // The API's model has a capital letter for these two, and some SDKs insist on it.
        let is_capital = matches!(
            self.code,
            "TransactionCanceledException" | "IdempotentParameterMismatchException"
        );
        let mut body =
            json!({ "__type": format!("com.amazonaws.dynamodb.v20120810#{}", self.code) });
        body[if is_capital { "Message" } else { "message" }] = self.message.into();
        self.detail.into_iter().for_each(|(name, value)| body[name] = value);
        body.to_string().into()
    }
}

impl From<Invalid> for Error {
    fn from(invalid: Invalid) -> Self {
        TableError::from(invalid).into()
    }
}

impl From<TableError> for Error {
    fn from(error: TableError) -> Self {
        use TableError::*;
        let (code, outcome) = match error {
            Invalid(_) => ("ValidationException", Outcome::Refused),
            NotFound(_) => (NOT_FOUND, Outcome::Refused),
            InUse(_) => ("ResourceInUseException", Outcome::Refused),
            Limit(_) => ("LimitExceededException", Outcome::Refused),
            Denied(_) => ("AccessDeniedException", Outcome::Refused),
            Cancelled(_) => ("ConditionalCheckFailedException", Outcome::Refused),
            TokenReused => ("IdempotentParameterMismatchException", Outcome::Refused),
            Blocked(_) | Conflict | Deferred | Unconfirmed => {
                ("TransactionConflictException", Outcome::Refused)
            }
            Overloaded => ("ThrottlingException", Outcome::Failed),
            DiskFull => ("LimitExceededException", Outcome::Failed),
            OldRights(_) | Misrouted | Frozen | Unavailable | Compacted => {
                (UNAVAILABLE, Outcome::Failed)
            }
            Unknown | Fatal(_) => (INTERNAL, Outcome::Unknown),
        };
        if let Fatal(reason) = &error {
            tracing::warn!(reason, "a request to a table failed");
        }
        let message = match &error {
            Invalid(text) => texts::of_invalid(text).to_owned(),
            other => other.to_string(),
        };
        Self { outcome, ..Self::new(code, message) }
    }
}
