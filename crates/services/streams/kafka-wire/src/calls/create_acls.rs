//! Creates ACLs.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    CreateAclsRequest {
        creations: Vec<AclCreation>;
    }

    /// An element of [`CreateAclsRequest::creations`].
    AclCreation {
        resource_type: i8;
        resource_name: String;
        resource_pattern_type: i8 = 3;
        principal: String;
        host: String;
        operation: i8;
        permission_type: i8;
    }

    /// The response.
    CreateAclsResponse {
        throttle_time_ms: i32;
        results: Vec<AclCreationResult>;
    }

    /// An element of [`CreateAclsResponse::results`].
    AclCreationResult {
        error_code: ErrorCode;
        error_message: Option<String> = Some(String::new());
    }
}
