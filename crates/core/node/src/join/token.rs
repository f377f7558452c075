//! Join tokens: files in a member's data directory. A user who may write there may let nodes join.
//!
//! A token is `ID.SECRET`, both hexadecimal. The file `join-tokens/ID` has the secret, the time at which
//! the token expires, in seconds since 1970, and `learner` or `voter`.

use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;
use std::time::Duration;
use synod_group_host::random;

const DIRECTORY: &str = "join-tokens";

/// Larger than any token file.
const FILE_BYTES_MAX: u64 = 256;

/// Creates a token with which nodes can join through the member whose data directory this is, until
/// `lifetime` is over. The member may be running.
///
/// # Errors
/// The file cannot be written.
pub fn create_join_token(
    data_directory: &Path,
    lifetime: Duration,
    learner: bool,
) -> io::Result<String> {
    let directory = data_directory.join(DIRECTORY);
    DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
    let id = format!("{:016x}", random::draw()?);
    let secret = format!("{:016x}{:016x}", random::draw()?, random::draw()?);
    let expires = seconds_since_1970().saturating_add(lifetime.as_secs());
    let role = if learner { "learner" } else { "voter" };
    // A node that reads the file too early finds no token, and is asked again.
    let mut file =
        OpenOptions::new().write(true).create_new(true).mode(0o600).open(directory.join(&id))?;
    writeln!(file, "{secret} {expires} {role}")?;
    file.sync_all()?;
    Ok(format!("{id}.{secret}"))
}

/// What a token allows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Grant {
    pub(super) learner: bool,
}

/// Checks a token against the files of this member. Removes one that has expired.
pub(super) fn check(data_directory: &Path, token: &str) -> Option<Grant> {
    let (id, secret) = token.trim().split_once('.')?;
    // It becomes a part of a path.
    let is_id = id.len() == 16 && id.bytes().all(|byte| byte.is_ascii_hexdigit());
    let path = data_directory.join(DIRECTORY).join(Some(id).filter(|_| is_id)?);
    if fs::metadata(&path).ok()?.len() > FILE_BYTES_MAX {
        return None;
    }
    let text = fs::read_to_string(&path).ok()?;
    let mut fields = text.split_whitespace();
    let (known, expires, role) =
        (fields.next()?, fields.next()?.parse::<u64>().ok()?, fields.next()?);
    if expires <= seconds_since_1970() {
        // What cannot be removed stays expired.
        let _ = fs::remove_file(&path);
        return None;
    }
    (known == secret).then_some(Grant { learner: role == "learner" })
}

/// A token is created and checked on one machine, without the cluster.
fn seconds_since_1970() -> u64 {
    synod_clock::machine_time().as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn a_token_is_valid_until_it_expires_and_where_it_was_created() {
        let (here, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        for learner in [false, true] {
            let token = create_join_token(here.path(), HOUR, learner).unwrap();
            assert_eq!(check(here.path(), &token), Some(Grant { learner }));
            assert_eq!(check(here.path(), &format!("{token}\n")), Some(Grant { learner }));
            assert_eq!(check(elsewhere.path(), &token), None);
            let (id, _) = token.split_once('.').unwrap();
            assert_eq!(check(here.path(), &format!("{id}.{}", "0".repeat(32))), None);
        }
        let expired = create_join_token(here.path(), Duration::ZERO, false).unwrap();
        assert_eq!(check(here.path(), &expired), None);
        assert_eq!(fs::read_dir(here.path().join(DIRECTORY)).unwrap().count(), 2);
    }

    #[test]
    fn what_is_no_token_leads_nowhere() {
        let here = tempfile::tempdir().unwrap();
        create_join_token(here.path(), HOUR, false).unwrap();
        for text in ["", ".", "a.b", "../../etc/passwd.x", "0123456789abcdef", "..............\0.x"]
        {
            assert_eq!(check(here.path(), text), None, "{text:?}");
        }
    }
}
