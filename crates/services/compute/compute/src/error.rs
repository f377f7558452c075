//! The errors that users get, and their way through DataFusion and Ballista.
//!
//! Both libraries wrap errors in their own and turn them into text, and Ballista sends the `Debug` form of a task's error to
//! the scheduler. So an error travels in a marker that no formatting changes, and is extracted from whatever text arrives.

mod wording;

use std::fmt;

use datafusion::error::DataFusionError;
use synod_access::{Failure, Refused};
use tonic::{Code, Status};
use url::form_urlencoded;

use self::wording::reworded;

const MARKER_START: &str = "<synod-error:";
const MARKER_END: char = '>';

/// Why a request failed, in one line for its user.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{text}")]
pub struct Error {
    code: Code,
    text: String,
}

impl Error {
    /// The request, or a file that it names, is wrong.
    pub fn invalid(text: impl Into<String>) -> Self {
        Self { code: Code::InvalidArgument, text: text.into() }
    }

    /// Whether a client gets this as an invalid request.
    #[must_use]
    pub fn is_invalid(&self) -> bool {
        matches!(self.code, Code::InvalidArgument | Code::NotFound)
    }

    /// A name stands for no file. Clients get this as an invalid request.
    pub fn not_found(text: impl Into<String>) -> Self {
        Self { code: Code::NotFound, text: text.into() }
    }

    /// See [`Self::not_found`].
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        self.code == Code::NotFound
    }

    /// The user lacks a right.
    pub fn denied(text: impl Into<String>) -> Self {
        Self { code: Code::PermissionDenied, text: text.into() }
    }

    /// The job cannot be completed, and running it again would not help.
    pub fn failed(text: impl Into<String>) -> Self {
        Self { code: Code::Internal, text: text.into() }
    }

    /// The cluster cannot do this now. The job is restarted.
    pub fn unavailable(text: impl Into<String>) -> Self {
        Self { code: Code::Unavailable, text: text.into() }
    }

    /// Whether the job is restarted.
    #[must_use]
    pub fn is_unavailable(&self) -> bool {
        self.code == Code::Unavailable
    }

    /// Names what the error concerns, such as a file.
    #[must_use]
    pub fn about(self, subject: impl fmt::Display) -> Self {
        Self { text: format!("{subject}: {}", self.text), ..self }
    }

    /// The form in which the error is the cause of another library's error.
    #[must_use]
    pub fn marked(self) -> Box<dyn std::error::Error + Send + Sync> {
        Box::new(Marked(self))
    }

    /// Finds a [marked](Self::marked) error in the text of another one.
    #[must_use]
    pub fn within(text: &str) -> Option<Self> {
        let (marker, _) = text.split_once(MARKER_START)?.1.split_once(MARKER_END)?;
        let (code, text) = form_urlencoded::parse(marker.as_bytes()).next()?;
        let code = Code::from_i32(code.parse().ok()?);
        // A user's value in another error may look like a marker.
        let codes = [
            Code::InvalidArgument,
            Code::NotFound,
            Code::PermissionDenied,
            Code::Internal,
            Code::Unavailable,
        ];
        codes.contains(&code).then(|| Self { code, text: text.into_owned() })
    }

    /// Converts an error of planning, which is the request's fault unless it says otherwise.
    #[must_use]
    pub fn of_planning(error: DataFusionError) -> Self {
        let text = error.strip_backtrace();
        Self::within(&text).unwrap_or_else(|| Self::invalid(reworded(&text)))
    }

    /// Converts the text of an error of execution.
    pub(crate) fn of_execution(text: &str) -> Self {
        Self::within(text).unwrap_or_else(|| Self::failed(reworded(text)))
    }
}

struct Marked(Error);

impl fmt::Display for Marked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text: String = form_urlencoded::byte_serialize(self.0.text.as_bytes()).collect();
        write!(f, "{MARKER_START}{}={text}{MARKER_END}", self.0.code as i32)
    }
}

impl fmt::Debug for Marked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Marked {}

impl From<Error> for DataFusionError {
    fn from(error: Error) -> Self {
        Self::External(error.marked())
    }
}

impl From<DataFusionError> for Error {
    /// For an error of execution: see [`Error::of_planning`] for others.
    fn from(error: DataFusionError) -> Self {
        Self::of_execution(&error.strip_backtrace())
    }
}

impl From<Error> for Status {
    fn from(error: Error) -> Self {
        Self::new(if error.is_not_found() { Code::InvalidArgument } else { error.code }, error.text)
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Refused(Refused::Denied(reason)) => Self::denied(reason.to_string()),
            Failure::Fatal(text) => Self::failed(text),
            other => Self::unavailable(format!(
                "the cluster cannot serve this now ({other}): see `synod status`"
            )),
        }
    }
}

impl From<synod_files_server::Error> for Error {
    fn from(error: synod_files_server::Error) -> Self {
        use synod_files_server::{Error as Files, Refusal};
        let text = error.to_string();
        match error {
            Files::Denied(_) | Files::Refused(Refusal::DeniedByPolicy) => Self::denied(text),
            Files::Refused(_) => Self::invalid(text),
            Files::Unavailable(_) | Files::Busy | Files::Unknown => Self::unavailable(text),
            Files::Full | Files::Lost | Files::Internal(_) => Self::failed(text),
            Files::Interrupted(_) => Self::unavailable(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_survives_being_wrapped_and_formatted_twice() {
        let error = Error::denied("s3://b/\"ü\" <1> & a=b+c\\: no\n");
        let wrapped = DataFusionError::from(error.clone()).context("while sorting");
        assert_eq!(Error::within(&format!("{:?}", format!("{wrapped:?}"))), Some(error.clone()));
        assert_eq!(Error::from(wrapped), error);
    }

    #[test]
    fn a_value_cannot_pose_as_success() {
        assert_eq!(Error::within("cannot cast '<synod-error:0=done>'"), None);
    }
}
