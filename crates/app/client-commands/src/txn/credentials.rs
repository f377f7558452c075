//! Who sends a commit or a read: a user in each key space, and a digest for znodes.

use clap::Args;
use std::collections::BTreeSet;
use std::path::PathBuf;
use synod_cli::connection::Cluster;
use synod_cli::credentials::read_password;
use synod_cli::key_space_users::KeySpaceUserFlags;
use synod_cli::problem::Problem;
use synod_client::transactions::Transactions;

/// Credentials besides `--user`.
#[derive(Args, Clone, Debug)]
pub(super) struct CredentialFlags {
    #[command(flatten)]
    users: KeySpaceUserFlags,
    /// File with USER:PASSWORD for znodes whose ACLs have the scheme `digest`
    #[arg(long, env = "SYNOD_DIGEST_FILE", value_name = "FILE")]
    digest_file: Option<PathBuf>,
}

impl CredentialFlags {
    /// Returns a client with the credentials for these key spaces. No other password is read or asked for.
    pub(super) fn load<'a>(
        &self,
        cluster: &Cluster,
        key_spaces: impl Iterator<Item = &'a str>,
    ) -> Result<Transactions, Problem> {
        let key_spaces: BTreeSet<_> = key_spaces.collect();
        let mut transactions = cluster.client().transactions();
        for user in self.users.load(|key_space| key_spaces.contains(key_space))? {
            transactions = transactions.with_user(user.key_space, user.name, user.password);
        }
        if let Some(file) = &self.digest_file {
            transactions =
                transactions.with_znode_digest(read_password(file).map_err(Problem::Usage)?);
        }
        Ok(transactions)
    }
}
