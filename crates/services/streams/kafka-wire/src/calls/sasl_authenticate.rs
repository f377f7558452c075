//! Carries one step of a SASL exchange.

use bytes::Bytes;

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    SaslAuthenticateRequest {
        auth_bytes: Bytes;
    }

    /// The response.
    SaslAuthenticateResponse {
        error_code: ErrorCode;
        error_message: Option<String>;
        auth_bytes: Bytes;
        session_lifetime_ms: i64, 1..;
    }
}
