//! Writes the users, roles and rights with which a cluster or a key space begins.

use super::history::apply;
use super::{Filling, RestoreError};
use std::io;
use synod_access::{Failure, draw};
use synod_auth::{Accounts, Realm};
use synod_catalog::PutIfUnchanged;
use synod_mvcc::Command;

/// The records of one command take about so many bytes, far fewer than an entry of the log may have.
const COMMAND_BYTES: usize = 256 << 10;

/// The commands that write accounts to group 0. Tokens of the cluster that they are from are invalid here.
pub(crate) fn account_commands(realm: Realm, accounts: &Accounts) -> Result<Vec<Command>, Failure> {
    let (mut commands, mut change, mut bytes) = (Vec::new(), PutIfUnchanged::default(), 0);
    let mut accounts = accounts.clone();
    if realm != Realm::Cluster {
        // The users of a key space have no limits and no Kafka, and its cluster may be too old to read either.
        accounts.clear_limits();
        accounts.drop_sha512_keys();
    }
    let mut records = accounts.founding_records(draw()?).into_iter().peekable();
    while let Some((key, value)) = records.next() {
        bytes += key.len() + value.len();
        change = change.and_put(realm.key(&key), value);
        if bytes >= COMMAND_BYTES || records.peek().is_none() {
            commands.push(std::mem::take(&mut change).command());
            bytes = 0;
        }
    }
    Ok(commands)
}

impl Filling {
    pub(super) fn write_accounts(
        &mut self,
        realm: Realm,
        accounts: &Accounts,
    ) -> Result<(), RestoreError> {
        let no_randomness = |failure| RestoreError::Directory(io::Error::other(failure));
        let commands = account_commands(realm, accounts).map_err(no_randomness)?;
        commands.iter().try_for_each(|command| apply(&mut self.meta, command))
    }
}
