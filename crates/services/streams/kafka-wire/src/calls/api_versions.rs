//! Lists the calls and versions that a broker serves.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    ApiVersionsRequest {
        client_software_name: String, 3..;
        client_software_version: String, 3..;
    }

    /// The response.
    ApiVersionsResponse {
        error_code: ErrorCode;
        api_keys: Vec<ApiVersion>;
        throttle_time_ms: i32, 1..;
    }

    /// An element of [`ApiVersionsResponse::api_keys`].
    ApiVersion {
        api_key: i16;
        min_version: i16;
        max_version: i16;
    }
}
