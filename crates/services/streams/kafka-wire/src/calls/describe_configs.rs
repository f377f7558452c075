//! Reads the settings of topics and brokers.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    DescribeConfigsRequest {
        resources: Vec<DescribeConfigsResource>;
        include_synonyms: bool;
        include_documentation: bool, 3..;
    }

    /// An element of [`DescribeConfigsRequest::resources`].
    DescribeConfigsResource {
        resource_type: i8;
        resource_name: String;
        configuration_keys: Option<Vec<String>> = Some(Vec::new());
    }

    /// The response.
    DescribeConfigsResponse {
        throttle_time_ms: i32;
        results: Vec<DescribeConfigsResult>;
    }

    /// An element of [`DescribeConfigsResponse::results`].
    DescribeConfigsResult {
        error_code: ErrorCode;
        error_message: Option<String>;
        resource_type: i8;
        resource_name: String;
        configs: Vec<DescribeConfigsResourceResult>;
    }

    /// An element of [`DescribeConfigsResult::configs`].
    DescribeConfigsResourceResult {
        name: String;
        value: Option<String> = Some(String::new());
        read_only: bool;
        config_source: i8 = -1;
        is_sensitive: bool;
        synonyms: Vec<DescribeConfigsSynonym>;
        config_type: i8, 3..;
        documentation: Option<String> = Some(String::new()), 3..;
    }

    /// An element of [`DescribeConfigsResourceResult::synonyms`].
    DescribeConfigsSynonym {
        name: String;
        value: Option<String> = Some(String::new());
        source: i8;
    }
}
