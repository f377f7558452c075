//! Lists the ACLs that match a filter.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    DescribeAclsRequest {
        resource_type_filter: i8;
        resource_name_filter: Option<String> = Some(String::new());
        pattern_type_filter: i8 = 3;
        principal_filter: Option<String> = Some(String::new());
        host_filter: Option<String> = Some(String::new());
        operation: i8;
        permission_type: i8;
    }

    /// The response.
    DescribeAclsResponse {
        throttle_time_ms: i32;
        error_code: ErrorCode;
        error_message: Option<String> = Some(String::new());
        resources: Vec<DescribeAclsResource>;
    }

    /// An element of [`DescribeAclsResponse::resources`].
    DescribeAclsResource {
        resource_type: i8;
        resource_name: String;
        pattern_type: i8 = 3;
        acls: Vec<AclDescription>;
    }

    /// An element of [`DescribeAclsResource::acls`].
    AclDescription {
        principal: String;
        host: String;
        operation: i8;
        permission_type: i8;
    }
}
