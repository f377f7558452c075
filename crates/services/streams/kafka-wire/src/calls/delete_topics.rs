//! Deletes topics.

use crate::ErrorCode;
use crate::field::structs;

structs! {
    /// The request.
    DeleteTopicsRequest {
        topics: Vec<DeleteTopicState>, 6..;
        topic_names: Vec<String>, ..=5;
        timeout_ms: i32;
    }

    /// An element of [`DeleteTopicsRequest::topics`].
    DeleteTopicState {
        name: Option<String>;
        topic_id: [u8; 16];
    }

    /// The response.
    DeleteTopicsResponse {
        throttle_time_ms: i32;
        responses: Vec<DeletableTopicResult>;
    }

    /// An element of [`DeleteTopicsResponse::responses`].
    DeletableTopicResult {
        #[null_from(6)]
        name: Option<String> = Some(String::new());
        topic_id: [u8; 16], 6..;
        error_code: ErrorCode;
        error_message: Option<String>, 5..;
    }
}
