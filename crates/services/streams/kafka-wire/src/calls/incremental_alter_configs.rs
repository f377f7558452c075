//! Changes single settings.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    IncrementalAlterConfigsRequest {
        resources: Vec<AlterConfigsResource>;
        validate_only: bool;
    }

    /// An element of [`IncrementalAlterConfigsRequest::resources`].
    AlterConfigsResource {
        resource_type: i8;
        resource_name: String;
        configs: Vec<AlterableConfig>;
    }

    /// An element of [`AlterConfigsResource::configs`].
    AlterableConfig {
        name: String;
        config_operation: i8;
        value: Option<String> = Some(String::new());
    }

    /// The response.
    IncrementalAlterConfigsResponse {
        throttle_time_ms: i32;
        responses: Vec<AlterConfigsResourceResponse>;
    }

    /// An element of [`IncrementalAlterConfigsResponse::responses`].
    AlterConfigsResourceResponse {
        error_code: ErrorCode;
        error_message: Option<String>;
        resource_type: i8;
        resource_name: String;
    }
}
