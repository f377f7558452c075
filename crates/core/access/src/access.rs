//! The cluster as one caller may use it.
//!
//! # Invariants
//! - Once a change of rights has returned, no access accepts what it forbids: no write, no confirmed read, and no
//!   new event. Each group requires the change's version. An access whose copy of the rights is older waits for
//!   that version and decides again.
//! - A refusal is decided by rights that are at least as new as the request.
//! - Every refusal that leaves an access is in the audit log, if the access [has a request](Access::for_request).

mod administration;
mod alarms;
mod data;
mod decisions;
mod delegation;
mod listener;
mod request;
mod transactions;
mod user_limits;

pub use listener::{Heard, Listener};
pub use transactions::{Share, ShareFailure};

use crate::{AccessControl, Backend, Context, Failure, Refused};
use request::Request;
use std::sync::Arc;
use synod_auth::{Caller, Channel, Denied};
use synod_consensus::GroupId;

/// The cluster as one caller may use it. The calls are those of [`Backend`] and
/// [`Administration`](crate::Administration).
#[derive(Clone, Debug)]
pub struct Access {
    access_control: AccessControl,
    context: Context,
    caller: Caller,
    channel: Channel,
    request: Option<Arc<Request>>,
}

impl Access {
    pub(crate) fn new(access_control: AccessControl, context: Context, caller: Caller) -> Self {
        Self { access_control, context, caller, channel: Channel::default(), request: None }
    }

    /// The same caller, whose request has arrived over this channel.
    #[must_use]
    pub fn over(self, channel: Channel) -> Self {
        Self { channel, ..self }
    }

    /// How the request has arrived. Nothing is known unless the protocol has [said it](Access::over).
    #[must_use]
    pub fn channel(&self) -> Channel {
        self.channel
    }

    /// The same for this node itself.
    #[must_use]
    pub fn as_node(&self) -> Self {
        self.access_control.as_node(self.context.clone())
    }

    /// The same caller and request in another group.
    #[must_use]
    pub fn in_group(&self, group: GroupId) -> Self {
        Self { context: Context::new(group), ..self.clone() }
    }

    /// The same caller, whose commands are refused unless this node leads the group in `term`. Without a term, any leader takes
    /// them.
    #[must_use]
    pub fn bound_to(&self, term: Option<u64>) -> Self {
        Self { context: self.context.bound_to(term), ..self.clone() }
    }

    fn backend(&self) -> &dyn Backend {
        &*self.access_control.0.backend
    }

    /// Who the caller is, for another node that [continues the request](AccessControl::on_behalf_of).
    #[must_use]
    pub fn caller(&self) -> &Caller {
        &self.caller
    }

    /// The name of the user; `None` if there is none.
    #[must_use]
    pub fn user(&self) -> Option<&str> {
        match &self.caller {
            Caller::User(name, _) | Caller::Key { user: name, .. } => Some(name),
            Caller::Node | Caller::Nobody | Caller::Unknown => None,
        }
    }
}

pub(crate) fn denied(reason: Denied) -> Failure {
    Failure::Refused(Refused::Denied(reason))
}
