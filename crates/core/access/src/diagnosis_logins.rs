//! Logins that a member grants by the passwords that it knows, while no majority confirms them.
//!
//! # Invariants
//! The token of such a login is valid on this member only, and only for calls that [ask for it](crate::Access::for_diagnosis). For
//! all others it is an invalid one, so it gives no access to data.

use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::time::Duration;
use synod_auth::{Caller, LoginKey};
use tokio::time::Instant;

/// How long such a login lasts: for the longest diagnosis, and for a look at the console.
const LIFETIME: Duration = Duration::from_mins(15);

/// How many a member remembers. Each command has its own, and a script that polls ends the oldest.
const LOGINS_MAX: usize = 1024;

/// Tells these tokens from others, so that those cost no search.
const PREFIX: &str = "diagnosis.";

struct Login {
    /// Of the token, with a key that no client knows. So the time of a search says nothing about the token.
    digest: [u8; 32],
    caller: Caller,
    ends_at: Instant,
}

/// See the module's documentation.
pub(crate) struct DiagnosisLogins {
    key: LoginKey,
    logins: Mutex<VecDeque<Login>>,
}

impl DiagnosisLogins {
    /// `random` is drawn for this process.
    pub(crate) fn new(random: &[u8; 32]) -> Self {
        Self { key: LoginKey::new(random), logins: Mutex::default() }
    }

    /// Returns the token for a caller whose password was right.
    pub(crate) fn issue(&self, caller: Caller, random: [u8; 16]) -> String {
        let token = format!("{PREFIX}{:032x}", u128::from_le_bytes(random));
        let mut logins = self.logins();
        if logins.len() >= LOGINS_MAX {
            logins.pop_front();
        }
        let digest = self.key.digest("", &token);
        logins.push_back(Login { digest, caller, ends_at: Instant::now() + LIFETIME });
        token
    }

    pub(crate) fn find(&self, token: &str) -> Option<Caller> {
        let digest = token.starts_with(PREFIX).then(|| self.key.digest("", token))?;
        let logins = self.logins();
        let login = logins.iter().find(|login| login.digest == digest)?;
        (Instant::now() < login.ends_at).then(|| login.caller.clone())
    }

    fn logins(&self) -> MutexGuard<'_, VecDeque<Login>> {
        self.logins.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_token_counts_on_its_own_member_until_it_expires() {
        let [here, there] = [1, 2].map(|seed| DiagnosisLogins::new(&[seed; 32]));
        let ann = Caller::User("ann".into(), Some(1));
        let token = here.issue(ann.clone(), [7; 16]);
        assert_eq!(here.find(&token), Some(ann));
        assert_eq!(there.find(&token), None);
        assert_eq!(here.find(&token.replace('7', "8")), None);
        tokio::time::advance(LIFETIME).await;
        assert_eq!(here.find(&token), None);
    }
}
