//! Who sends a commit or a read: a user in each key space, and a digest for znodes.

use crate::client::connection::Cluster;
use crate::client::credentials::{ask, read_password};
use crate::client::problem::Problem;
use clap::Args;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use synod_client::transactions::Transactions;

/// Credentials besides `--user`.
#[derive(Args, Clone, Debug)]
pub(super) struct CredentialFlags {
    /// User in a team's key space, where --user does not count; can be repeated, or be a list with
    /// commas. The password is asked for, unless it comes from a file or follows the name, as with
    /// --user
    #[arg(long, env = "SYNOD_KEYSPACE_USER", hide_env_values = true)]
    #[arg(value_name = "KEYSPACE=NAME", value_delimiter = ',')]
    keyspace_user: Vec<String>,
    /// File with the password of a --keyspace-user; can be repeated, or be a list with commas
    #[arg(long, env = "SYNOD_KEYSPACE_PASSWORD_FILE")]
    #[arg(value_name = "KEYSPACE=FILE", value_delimiter = ',')]
    keyspace_password_file: Vec<String>,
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
        let users = by_key_space(&self.keyspace_user, "--keyspace-user", "NAME")?;
        let files = by_key_space(&self.keyspace_password_file, "--keyspace-password-file", "FILE")?;
        let mut transactions = cluster.client().transactions();
        for key_space in key_spaces.collect::<BTreeSet<_>>() {
            let Some(&user) = users.get(key_space) else { continue };
            let (name, password) = match (user.split_once(':'), files.get(key_space)) {
                (Some((name, password)), _) => (name, password.to_owned()),
                (None, Some(file)) => (user, read_secret(Path::new(file))?),
                (None, None) => (user, ask(&format!("Password of {user} in {key_space}: "))?),
            };
            transactions = transactions.with_user(key_space, name, password);
        }
        if let Some(file) = &self.digest_file {
            transactions = transactions.with_znode_digest(read_secret(file)?);
        }
        Ok(transactions)
    }
}

fn read_secret(file: &Path) -> Result<String, Problem> {
    read_password(file).map_err(Problem::Usage)
}

/// Splits the values of a flag at `=`. An error does not show the value, which may hold a password.
fn by_key_space<'a>(
    values: &'a [String],
    flag: &str,
    form: &str,
) -> Result<BTreeMap<&'a str, &'a str>, Problem> {
    let wrong = || Problem::Usage(format!("{flag} takes KEYSPACE={form}; commas separate several"));
    let split = |value: &'a String| {
        value.split_once('=').filter(|(key_space, _)| !key_space.is_empty()).ok_or_else(wrong)
    };
    values.iter().filter(|value| !value.is_empty()).map(split).collect()
}
