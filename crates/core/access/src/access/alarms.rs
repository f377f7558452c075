//! Lists, raises and disarms alarms.

use super::Access;
use crate::{Alarm, AlarmChange, AlarmKind, Failure};
use std::collections::BTreeSet;

impl Access {
    /// The alarms that this node knows, without asking others: those that were raised, and its own
    /// [`AlarmKind::NoSpace`] while its data exceeds the quota. Health checks show them to everybody.
    #[must_use]
    pub fn known_alarms(&self) -> BTreeSet<Alarm> {
        let mut alarms = self.access_control.0.alarms.raised();
        if self.status().is_over_quota {
            alarms.insert(Alarm { member: self.identity().member_id, kind: AlarmKind::NoSpace });
        }
        alarms
    }

    /// The same with every change that returned before this call.
    ///
    /// # Errors
    /// The caller has not logged in, or group 0 cannot confirm the alarms.
    pub async fn alarms(&self) -> Result<BTreeSet<Alarm>, Failure> {
        self.confirm_rights().await?;
        self.require_login().await?;
        Ok(self.known_alarms())
    }

    /// See [`Backend::change_alarm`](crate::Backend::change_alarm).
    ///
    /// # Errors
    /// The caller is no administrator, in addition.
    pub async fn change_alarm(&self, change: AlarmChange) -> Result<bool, Failure> {
        self.require_root().await?;
        self.backend().change_alarm(&self.context, change).await
    }
}
