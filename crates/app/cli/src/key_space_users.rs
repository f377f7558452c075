//! The users of a command in teams' key spaces.

use crate::credentials::{ask, read_password};
use crate::problem::Problem;
use clap::Args;
use std::collections::BTreeMap;
use std::path::Path;

/// Logins besides `--user`.
#[derive(Args, Clone, Debug)]
pub struct KeySpaceUserFlags {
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
}

/// A user in a key space.
pub struct KeySpaceUser {
    /// The name of the key space.
    pub key_space: String,
    /// The name of the user.
    pub name: String,
    /// The user's password.
    pub password: String,
}

impl KeySpaceUserFlags {
    /// Returns the users of the wanted key spaces. No other password is read or asked for.
    pub fn load(&self, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<KeySpaceUser>, Problem> {
        let users = by_key_space(&self.keyspace_user, "--keyspace-user", "NAME")?;
        let files = by_key_space(&self.keyspace_password_file, "--keyspace-password-file", "FILE")?;
        let load = |(key_space, user): (&str, &str)| {
            let (name, password) = match (user.split_once(':'), files.get(key_space)) {
                (Some((name, password)), _) => (name, password.to_owned()),
                (None, Some(file)) => {
                    (user, read_password(Path::new(file)).map_err(Problem::Usage)?)
                }
                (None, None) => (user, ask(&format!("Password of {user} in {key_space}: "))?),
            };
            Ok(KeySpaceUser { key_space: key_space.to_owned(), name: name.to_owned(), password })
        };
        users.into_iter().filter(|(key_space, _)| is_wanted(key_space)).map(load).collect()
    }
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
