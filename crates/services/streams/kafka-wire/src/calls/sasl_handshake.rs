//! Selects a SASL mechanism.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    SaslHandshakeRequest {
        mechanism: String;
    }

    /// The response.
    SaslHandshakeResponse {
        error_code: ErrorCode;
        mechanisms: Vec<String>;
    }
}
