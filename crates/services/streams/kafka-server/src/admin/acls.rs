//! `DescribeAcls`, `CreateAcls` and `DeleteAcls`. They get the error of a broker without an authorizer, which `MirrorMaker` and
//! consoles tolerate.

use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::create_acls::{AclCreationResult, CreateAclsRequest, CreateAclsResponse};
use synod_kafka_wire::delete_acls::{
    DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse,
};
use synod_kafka_wire::describe_acls::DescribeAclsResponse;

/// Only the first result of a response has it, so that the response stays smaller than its request.
const TEXT: &str = "Synod has roles in place of ACLs: see `synod role --help`";

fn error(position: usize) -> (ErrorCode, Option<String>) {
    (ErrorCode::SECURITY_DISABLED, (position == 0).then(|| TEXT.to_owned()))
}

pub(crate) fn describe_acls() -> DescribeAclsResponse {
    let (error_code, error_message) = error(0);
    DescribeAclsResponse { error_code, error_message, ..DescribeAclsResponse::default() }
}

pub(crate) fn create_acls(request: &CreateAclsRequest) -> CreateAclsResponse {
    let result = |(error_code, error_message)| AclCreationResult { error_code, error_message };
    let results = (0..request.creations.len()).map(error).map(result).collect();
    CreateAclsResponse { results, ..CreateAclsResponse::default() }
}

pub(crate) fn delete_acls(request: &DeleteAclsRequest) -> DeleteAclsResponse {
    let result = |(error_code, error_message)| DeleteAclsFilterResult {
        error_code,
        error_message,
        matching_acls: Vec::new(),
    };
    let filter_results = (0..request.filters.len()).map(error).map(result).collect();
    DeleteAclsResponse { filter_results, ..DeleteAclsResponse::default() }
}
