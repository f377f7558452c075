//! The definitions of the API, by which calls are counted, audited and translated from JSON.

use prost_reflect::{DescriptorPool, MethodDescriptor, ServiceDescriptor};
use std::sync::LazyLock;

/// All definitions of the API.
#[must_use]
pub fn pool() -> &'static DescriptorPool {
    static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
        DescriptorPool::decode(synod_api::DESCRIPTORS).expect("the build wrote these descriptors")
    });
    &POOL
}

/// The service of the API that a gRPC path names.
pub(super) fn service_at(path: &str) -> Option<ServiceDescriptor> {
    let (service, _) = path.strip_prefix('/')?.split_once('/')?;
    pool().get_service_by_name(service)
}

/// The method of the API that a gRPC path names.
pub(crate) fn method_at(path: &str) -> Option<MethodDescriptor> {
    let (service, call) = path.strip_prefix('/')?.split_once('/')?;
    let service = pool().get_service_by_name(service)?;
    service.methods().find(|method| method.name() == call)
}
