//! Holds the gRPC calls of a user to the user's limits. The wait for a turn comes before the counters of calls, so it is no latency.

use super::audit::address_of;
use super::preview::Preview;
use super::releases::is_release;
use crate::accounting::{Throttle, Throttled, WAIT_MAX};
use crate::frontend::Frontend;
use crate::metrics::{AccountedCall, GRPC_PROTOCOL};
use synod_access::{Access, Failure, Refused};
use synod_auth::Need;
use tonic::codegen::http::request::Parts;
use tonic::{Code, Status};

/// A client must not lose its leases, and logins have a queue of their own.
const NEVER_THROTTLED: [&str; 2] =
    ["/etcdserverpb.Lease/LeaseKeepAlive", "/etcdserverpb.Auth/Authenticate"];

/// With this call, administrators remove their own limits.
const SET_LIMITS: &str = "/synod.access.v1.Access/SetLimits";

/// The throttle for the call at `path`; `None` if no limit applies.
pub(super) fn throttle_of(frontend: &Frontend, access: &Access, path: &str) -> Option<Throttle> {
    let throttle = frontend.metrics.accounting().throttle(GRPC_PROTOCOL, access)?;
    let is_exempt =
        NEVER_THROTTLED.contains(&path) || (path == SET_LIMITS && access.allows(&Need::Root));
    (!is_exempt).then_some(throttle)
}

/// Waits for the turn of a call, and charges the message of its preview. Accounts a refusal.
pub(super) async fn await_turn(
    throttle: &Throttle,
    frontend: &Frontend,
    access: &Access,
    (head, preview): (&Parts, Preview),
    status_of: fn(Failure) -> Status,
) -> Result<(), Status> {
    let (is_release, bytes) =
        (is_release(head.uri.path(), preview.message()), preview.message_bytes());
    drop(preview);
    if is_release {
        throttle.admit_release().await;
        return Ok(());
    }
    let status = match throttle.admit_over_http(head.extensions.get(), bytes, WAIT_MAX).await {
        Ok(()) => return Ok(()),
        // Clients recognize etcd's text.
        Err(Throttled::Rate) => status_of(Failure::Refused(Refused::TooManyRequests)),
        Err(reason @ Throttled::Connections) => {
            super::status(Code::ResourceExhausted, &format!("synod: {reason}"), true)
        }
    };
    let client = address_of(&head.extensions);
    let mut accounted = AccountedCall::begin(&frontend.metrics, head.uri.path(), client);
    accounted.entry.set_user(access);
    accounted.answered(Some(&status));
    Err(status)
}
