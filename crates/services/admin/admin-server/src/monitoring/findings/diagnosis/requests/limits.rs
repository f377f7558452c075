//! Suggests the command that limits the user behind a finding.
//!
//! People copy commands without reading them. So a suggested limit leaves a user half of its present load, twice its usual load if
//! that has surged, and all its connections.

use super::super::clients::RANGE_READS_EXPENSIVE;
use super::habits::CONNECTIONS_MANY;
use super::load::{LOAD_SURGING, rates};
use super::{Requests, about};
use std::collections::BTreeSet;
use synod_auth::ROOT;
use synod_frontend::accounting::{Accounts, Cause, Period, Row};
use synod_service::Finding;
use synod_service::diagnosis::naming;

/// Lower limits would relieve no member.
const REQUESTS_PER_SECOND_MIN: u64 = 100;
const MEBIBYTES_PER_SECOND_MIN: u64 = 1;

const REMEDY: &str = "Until then, the command limits its user on each member; `synod user limit NAME --remove` undoes that.";

impl Requests {
    /// Replaces the commands of findings about one user's load.
    pub(in crate::monitoring) fn suggest_limits(&self, findings: &mut [Finding]) {
        for finding in findings {
            let flags_for = match &finding.kind {
                kind if *kind == LOAD_SURGING => Self::against_surge,
                kind if *kind == RANGE_READS_EXPENSIVE => Self::against_reads,
                kind if *kind == CONNECTIONS_MANY => Self::against_connections,
                _ => continue,
            };
            let Some(user) = self.only_user_of(&finding.client) else { continue };
            let flags = flags_for(self, user);
            if flags.is_empty() {
                continue;
            }
            let mut words = vec!["user", "limit"];
            words.extend(flags.iter().map(String::as_str));
            finding.command = naming(&words, user).into_iter().map(str::to_owned).collect();
            finding.remedy = format!("{} {REMEDY}", finding.remedy).into();
        }
    }

    /// The user of a finding's client; `None` if it has several, or one that cannot have limits.
    fn only_user_of(&self, client: &str) -> Option<&str> {
        let is_of_client = |row: &&Row| {
            row.account.address == client
                || about(Finding::default(), &row.account).client == client
        };
        let rows = self.clients().filter(|row| !row.account.user.is_empty()).filter(is_of_client);
        let mut users: BTreeSet<_> =
            rows.map(|row| (row.account.key_space.as_str(), row.account.user.as_str())).collect();
        let (key_space, user) = users.pop_first()?;
        (users.is_empty() && key_space.is_empty() && user != ROOT).then_some(user)
    }

    /// A user's highest requests and bytes per second on any member, without what limits have refused.
    fn highest_rates(&self, user: &str, period: fn(&Accounts) -> &Period) -> [u64; 2] {
        let is_counted =
            |row: &Row| row.account.user == user && row.cause != Some(Cause::Limit.into());
        let of_members =
            self.by_member.iter().map(|(_, accounts)| rates(period(accounts), is_counted));
        of_members.fold([0; 2], |highest, next| [highest[0].max(next[0]), highest[1].max(next[1])])
    }

    fn against_surge(&self, user: &str) -> Vec<String> {
        let [requests, bytes] = self.highest_rates(user, |accounts| &accounts.peak);
        let [usual_requests, usual_bytes] =
            self.highest_rates(user, |accounts| &accounts.before_peak);
        let limit = |now: u64, usual: u64| {
            let limit = (now / 2).max(usual.saturating_mul(2));
            (limit < now).then_some(limit)
        };
        let requests = limit(requests, usual_requests).and_then(requests_flag);
        let bytes = limit(bytes, usual_bytes).and_then(bytes_flag);
        requests.into_iter().chain(bytes).collect()
    }

    fn against_reads(&self, user: &str) -> Vec<String> {
        let [_, bytes] = self.highest_rates(user, |accounts| &accounts.peak);
        bytes_flag(bytes / 2).into_iter().collect()
    }

    /// Connections are counted by address, so this allows all those of the user's addresses.
    fn against_connections(&self, user: &str) -> Vec<String> {
        let rows = self.clients().filter(|row| row.account.user == user);
        let addresses: BTreeSet<_> = rows.map(|row| &row.account.address).collect();
        let open = |accounts: &Accounts| -> u64 {
            let own = accounts.connections.iter().filter(|held| addresses.contains(&held.address));
            own.map(|held| held.count).sum()
        };
        let most = self.by_member.iter().map(|(_, accounts)| open(accounts)).max();
        most.filter(|most| *most > 0)
            .map(|most| format!("--connections={most}"))
            .into_iter()
            .collect()
    }
}

fn requests_flag(limit: u64) -> Option<String> {
    (limit >= REQUESTS_PER_SECOND_MIN).then(|| format!("--requests={limit}"))
}

fn bytes_flag(limit: u64) -> Option<String> {
    (limit >> 20 >= MEBIBYTES_PER_SECOND_MIN)
        .then(|| format!("--bytes={}MiB", limit.div_ceil(1 << 20)))
}
