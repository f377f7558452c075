//! S3's errors: a code that clients act on, its status, and a message for people.

use crate::limits::QUOTED_CHARS_MAX;
use crate::xml::Document;
use http::{HeaderName, StatusCode};
use synod_frontend::accounting::Cause;

macro_rules! codes {
    ($($status:ident: $($code:ident)+;)+) => {
        /// The error codes, spelled as on the wire.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub(crate) enum Code {
            $($($code,)+)+
        }

        impl Code {
            pub(crate) fn name(self) -> &'static str {
                match self {
                    $($(Self::$code => stringify!($code),)+)+
                }
            }

            pub(crate) fn status(self) -> StatusCode {
                match self {
                    $($(Self::$code)|+ => StatusCode::$status,)+
                }
            }
        }
    };
}

codes! {
    BAD_REQUEST: AuthorizationHeaderMalformed AuthorizationQueryParametersError BadDigest EntityTooLarge EntityTooSmall
        IncompleteBody InvalidArgument InvalidBucketName InvalidDigest InvalidPart InvalidPartOrder InvalidRequest InvalidURI
        KeyTooLongError MalformedTrailerError MalformedXML MaxMessageLengthExceeded MetadataTooLarge RequestTimeout TooManyBuckets
        XAmzContentSHA256Mismatch InvalidPolicyDocument InvalidTag MalformedPolicy MalformedPOSTRequest
        MaxPostPreDataLengthExceededError;
    FORBIDDEN: AccessDenied AccessForbidden InvalidAccessKeyId QuotaExceeded RequestTimeTooSkewed SignatureDoesNotMatch;
    NOT_FOUND: NoSuchBucket NoSuchBucketPolicy NoSuchCORSConfiguration NoSuchKey NoSuchLifecycleConfiguration NoSuchTagSet
        NoSuchObjectLockConfiguration NoSuchPublicAccessBlockConfiguration NoSuchUpload NoSuchVersion
        ObjectLockConfigurationNotFoundError ServerSideEncryptionConfigurationNotFoundError;
    METHOD_NOT_ALLOWED: MethodNotAllowed;
    CONFLICT: BucketAlreadyOwnedByYou BucketNotEmpty InvalidBucketState;
    LENGTH_REQUIRED: MissingContentLength;
    PRECONDITION_FAILED: PreconditionFailed;
    RANGE_NOT_SATISFIABLE: InvalidPartNumber InvalidRange;
    INTERNAL_SERVER_ERROR: InternalError;
    NOT_IMPLEMENTED: NotImplemented;
    SERVICE_UNAVAILABLE: ServiceUnavailable SlowDown;
    INSUFFICIENT_STORAGE: InsufficientStorage;
}

impl Code {
    /// What it means for the accounting; `None` if it only answers a client's question, such as whether a key exists.
    pub(crate) fn cause(self) -> Option<Cause> {
        Some(match self {
            Self::InvalidAccessKeyId | Self::SignatureDoesNotMatch => Cause::Login,
            Self::AccessDenied | Self::AccessForbidden => Cause::Denied,
            Self::RequestTimeTooSkewed => Cause::Clock,
            Self::EntityTooLarge | Self::MetadataTooLarge | Self::MaxMessageLengthExceeded => {
                Cause::TooLarge
            }
            Self::QuotaExceeded
            | Self::TooManyBuckets
            | Self::InsufficientStorage
            | Self::SlowDown => Cause::Limit,
            Self::NoSuchBucket | Self::NoSuchUpload => Cause::Missing,
            Self::NotImplemented | Self::MethodNotAllowed => Cause::Unsupported,
            Self::InternalError | Self::ServiceUnavailable => Cause::Unavailable,
            _ if matches!(self.status(), StatusCode::BAD_REQUEST | StatusCode::LENGTH_REQUIRED) => {
                Cause::Invalid
            }
            _ => return None,
        })
    }

    /// An error with this code.
    pub(crate) fn because(self, message: impl Into<String>) -> Error {
        Error { code: self, message: message.into(), headers: Vec::new(), is_of_query_api: false }
    }
}

const STS_NAMESPACE: &str = r#" xmlns="https://sts.amazonaws.com/doc/2011-06-15/""#;

/// Tells a client that its write may have been carried out.
const OUTCOME: HeaderName = HeaderName::from_static("synod-outcome");

/// Why a request failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Error {
    pub(crate) code: Code,
    pub(crate) message: String,
    /// The headers that the response needs beside the usual ones.
    pub(crate) headers: Vec<(HeaderName, String)>,
    pub(crate) is_of_query_api: bool,
}

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

impl Error {
    /// Refuses a feature by its name.
    pub(crate) fn unsupported(feature: impl std::fmt::Display) -> Self {
        Code::NotImplemented.because(format!("Synod does not support {feature}."))
    }

    pub(crate) fn is_unsupported(&self) -> bool {
        self.code.cause() == Some(Cause::Unsupported)
    }

    /// Marks the refusal of a call of STS or IAM, whose clients expect another document.
    pub(crate) fn of_query_api(self) -> Self {
        Self { is_of_query_api: true, ..self }
    }

    /// Refuses the value of a header or parameter.
    pub(crate) fn invalid(name: &str, value: &str, expected: &str) -> Self {
        Code::InvalidArgument
            .because(format!("{name} is {}, but must be {expected}.", quoted(value)))
    }

    pub(crate) fn with_header(mut self, name: HeaderName, value: String) -> Self {
        self.headers.push((name, value));
        self
    }

    /// Marks a request that may have been carried out.
    pub(crate) fn with_unknown_outcome(self) -> Self {
        self.with_header(OUTCOME, "unknown".into())
    }

    pub(crate) fn is_outcome_unknown(&self) -> bool {
        self.headers.iter().any(|(name, _)| name == OUTCOME)
    }

    /// The body of the response. `resource` is the path of the request.
    pub(crate) fn document(&self, resource: &str, request_id: &str) -> Document {
        if self.is_of_query_api {
            return Document::in_namespace("ErrorResponse", STS_NAMESPACE, |xml| {
                xml.element("Error", |xml| {
                    xml.text("Type", "Sender").text("Code", self.code.name());
                    xml.text("Message", &self.message);
                });
                xml.text("RequestId", request_id);
            });
        }
        // SDKs do not recognize errors that have a namespace.
        Document::without_namespace("Error", |xml| {
            xml.text("Code", self.code.name()).text("Message", &self.message);
            xml.text("Resource", resource).text("RequestId", request_id);
        })
    }
}

/// A client's text for a message: shortened, in quotes, with control characters escaped.
pub(crate) fn quoted(text: &str) -> String {
    match text.char_indices().nth(QUOTED_CHARS_MAX) {
        Some((end, _)) => format!("{:?}...", &text[..end]),
        None => format!("{text:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_text_is_short_and_has_no_control_characters() {
        assert_eq!(quoted("a\x1b[0m\n"), r#""a\u{1b}[0m\n""#);
        assert_eq!(quoted(&"ä".repeat(5000)), format!("\"{}\"...", "ä".repeat(100)));
    }
}
