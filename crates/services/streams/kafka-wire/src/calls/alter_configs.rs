//! Replaces all settings.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    AlterConfigsRequest {
        resources: Vec<AlterConfigsResource>;
        validate_only: bool;
    }

    /// An element of [`AlterConfigsRequest::resources`].
    AlterConfigsResource {
        resource_type: i8;
        resource_name: String;
        configs: Vec<AlterableConfig>;
    }

    /// An element of [`AlterConfigsResource::configs`].
    AlterableConfig {
        name: String;
        value: Option<String> = Some(String::new());
    }

    /// The response.
    AlterConfigsResponse {
        throttle_time_ms: i32;
        responses: Vec<AlterConfigsResourceResponse>;
    }

    /// An element of [`AlterConfigsResponse::responses`].
    AlterConfigsResourceResponse {
        error_code: ErrorCode;
        error_message: Option<String>;
        resource_type: i8;
        resource_name: String;
    }
}
