//! Deletes the ACLs that match filters.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    DeleteAclsRequest {
        filters: Vec<DeleteAclsFilter>;
    }

    /// An element of [`DeleteAclsRequest::filters`].
    DeleteAclsFilter {
        resource_type_filter: i8;
        resource_name_filter: Option<String> = Some(String::new());
        pattern_type_filter: i8 = 3;
        principal_filter: Option<String> = Some(String::new());
        host_filter: Option<String> = Some(String::new());
        operation: i8;
        permission_type: i8;
    }

    /// The response.
    DeleteAclsResponse {
        throttle_time_ms: i32;
        filter_results: Vec<DeleteAclsFilterResult>;
    }

    /// An element of [`DeleteAclsResponse::filter_results`].
    DeleteAclsFilterResult {
        error_code: ErrorCode;
        error_message: Option<String> = Some(String::new());
        matching_acls: Vec<DeleteAclsMatchingAcl>;
    }

    /// An element of [`DeleteAclsFilterResult::matching_acls`].
    DeleteAclsMatchingAcl {
        error_code: ErrorCode;
        error_message: Option<String> = Some(String::new());
        resource_type: i8;
        resource_name: String;
        pattern_type: i8 = 3;
        principal: String;
        host: String;
        operation: i8;
        permission_type: i8;
    }
}
