//! Which logged writes etcd carries out. It logs a write before it checks alarms and permissions.

use crate::FileError;
use crate::request::{Request, Sender, Write};
use std::collections::BTreeSet;
use synod_api::etcdserverpb::alarm_request::AlarmAction;
use synod_api::etcdserverpb::request_op::Request as Operation;
use synod_api::etcdserverpb::{AlarmRequest, AlarmType, TxnRequest};

/// The user with all permissions, which every etcd with users has.
const ROOT: &str = "root";

/// What writes depend on, beside keys and leases.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Admission {
    /// Members and types.
    pub(crate) alarms: BTreeSet<(u64, i32)>,
    /// Whether users need permissions; `None` if that is not known.
    pub(crate) has_users: Option<bool>,
    /// Grows when users or roles change. A request with a lower one is refused.
    pub(crate) users_revision: u64,
}

impl Admission {
    /// Takes the next request of the log. Returns its write, unless etcd refuses it.
    pub(crate) fn admit(&mut self, request: Request) -> Result<Option<Write>, FileError> {
        if let Some(alarm) = request.alarm {
            self.change_alarm(alarm);
        }
        let sender = request.sender.unwrap_or_default();
        if request.enable_users.is_some() && self.has_users == Some(false) {
            // etcd refuses this if there is no root.
            self.has_users = None;
        }
        if request.disable_users.is_some() && self.has_users != Some(false) {
            self.has_users = (sender.user == ROOT).then_some(false);
        }
        let Some(write) = request.write else { return Ok(None) };
        let admitted =
            self.alarms_allow(&write) && (!needs_permission(&write) || self.permits(sender)?);
        Ok(admitted.then_some(write))
    }

    fn change_alarm(&mut self, request: AlarmRequest) {
        let alarm = (request.member_id, request.alarm);
        match request.action() {
            AlarmAction::Get => {}
            AlarmAction::Activate => _ = self.alarms.insert(alarm),
            AlarmAction::Deactivate => _ = self.alarms.remove(&alarm),
        }
    }

    fn alarms_allow(&self, write: &Write) -> bool {
        let is_active =
            |alarm: AlarmType| self.alarms.iter().any(|(_, kind)| *kind == alarm as i32);
        let is_refused =
            is_active(AlarmType::Corrupt) || is_active(AlarmType::Nospace) && needs_space(write);
        !is_refused
    }

    /// Permissions of users other than root depend on roles, and on the keys of leases.
    fn permits(&mut self, sender: Sender) -> Result<bool, FileError> {
        match self.has_users {
            Some(false) => return Ok(true),
            Some(true) if sender.user.is_empty() => return Ok(false),
            None if sender.user.is_empty() => return Err(FileError::Permissions(sender.user)),
            // Only an etcd with users logs their names.
            Some(true) | None => self.has_users = Some(true),
        }
        if sender.users_revision < self.users_revision {
            return Ok(false);
        }
        self.users_revision = sender.users_revision;
        if sender.user == ROOT { Ok(true) } else { Err(FileError::Permissions(sender.user)) }
    }
}

fn needs_permission(write: &Write) -> bool {
    !matches!(write, Write::Compact(_) | Write::Grant(_))
}

/// As in etcd, puts in nested transactions do not count.
fn needs_space(write: &Write) -> bool {
    match write {
        Write::Put(_) | Write::Grant(_) => true,
        Write::Txn(TxnRequest { success, failure, .. }) => success
            .iter()
            .chain(failure)
            .any(|operation| matches!(operation.request, Some(Operation::RequestPut(_)))),
        Write::Delete(_) | Write::Compact(_) | Write::Revoke(_) => false,
    }
}
