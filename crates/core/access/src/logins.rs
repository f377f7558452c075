//! Verifies passwords beside the work of requests.
//!
//! Hashing a password takes milliseconds, so a node does it once for each user and remembers the result. What is
//! not remembered waits in one line for each user and address: guesses are slow there, and other users are not
//! delayed.

use crate::limits::{
    ADDRESS_LOGINS_WAITING_MAX, GUESS_INTERVAL, HASHES_AT_ONCE, LOGINS_WAITING_MAX,
};
use crate::lines::{Crowded, Lines};
use parking_lot::Mutex;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use synod_auth::{
    Known, KnownLogins, LoginKey, NAME_BYTES_MAX, PASSWORD_BYTES_MAX, Password, User,
};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until};

/// Where somebody tries to log in from, if that is known.
type Address = Option<IpAddr>;

/// See the module's documentation.
pub(crate) struct Logins {
    key: LoginKey,
    known: Mutex<KnownLogins>,
    /// By user and address.
    lines: Lines<(String, Address)>,
    addresses: Lines<Address>,
    hashes: Arc<Semaphore>,
}

impl fmt::Debug for Logins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Logins")
    }
}

impl Logins {
    /// `random` is drawn for this process.
    pub(crate) fn new(random: &[u8; 32]) -> Self {
        let hashes = Arc::new(Semaphore::new(HASHES_AT_ONCE));
        let (lines, addresses) = (Lines::default(), Lines::default());
        Self { key: LoginKey::new(random), known: Mutex::default(), lines, addresses, hashes }
    }

    /// Whether a password is right. That of a user who does not exist is wrong, and takes as long.
    pub(crate) async fn verify(
        &self,
        name: &str,
        user: Option<&User>,
        password: &str,
        from: Address,
    ) -> Result<bool, Crowded> {
        if name.len() > NAME_BYTES_MAX || password.len() > PASSWORD_BYTES_MAX {
            // Nobody has it.
            sleep(GUESS_INTERVAL).await;
            return Ok(false);
        }
        let digest = self.key.digest(name, password);
        let since = user.map_or(0, |user| user.since);
        let known = || self.known.lock().get(name, &digest, since);
        match known() {
            Some(Known::Right) => return Ok(true),
            Some(Known::Wrong) => {
                sleep(GUESS_INTERVAL).await;
                return Ok(false);
            }
            // Guesses wait for each other.
            Some(Known::Guess) | None => {}
        }
        let line = self.lines.join((name.to_owned(), from), LOGINS_WAITING_MAX)?;
        let _turn = line.turn().await;
        let began = Instant::now();
        let right = match known() {
            // Another connection of the same user was first.
            Some(Known::Right) => return Ok(true),
            Some(Known::Wrong) => return Ok(false),
            Some(Known::Guess) => false,
            None => {
                // One address has one hash at a time, whatever names it tries.
                let line = self.addresses.join(from, ADDRESS_LOGINS_WAITING_MAX)?;
                let _turn = line.turn().await;
                let stored = user.and_then(|user| user.password.clone());
                self.hash(stored, password.to_owned()).await
            }
        };
        self.known.lock().remember(name, digest, since, right);
        if !right {
            // With or without a hash, the answer takes as long.
            sleep_until(began + GUESS_INTERVAL).await;
        }
        Ok(right)
    }

    /// Runs a check that needs no hash, such as that of a SCRAM proof, in the same line as the guesses of passwords.
    pub(crate) async fn throttled<T>(
        &self,
        name: &str,
        from: Address,
        check: impl FnOnce() -> Option<T>,
    ) -> Result<Option<T>, Crowded> {
        let line = self.lines.join((name.to_owned(), from), LOGINS_WAITING_MAX)?;
        let _turn = line.turn().await;
        let checked = check();
        if checked.is_none() {
            sleep(GUESS_INTERVAL).await;
        }
        Ok(checked)
    }

    async fn hash(&self, stored: Option<Password>, password: String) -> bool {
        let permit = Arc::clone(&self.hashes).acquire_owned().await.expect("it is never closed");
        let hashing = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            stored.unwrap_or_else(Password::of_nobody).verify(&password)
        });
        hashing.await.expect("hashing does not panic")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use synod_auth::HashCost;

    fn user(password: &str) -> User {
        let password = Password::hash(password, HashCost { bcrypt: 4 }, [[1; 16], [2; 16]]);
        User { password, since: 1, roles: BTreeMap::new() }
    }

    #[tokio::test(start_paused = true)]
    async fn guesses_wait_in_line_and_the_right_password_gets_in() {
        let (logins, ann) = (Logins::new(&[1; 32]), user("right"));
        let verify = |password: String| {
            let (logins, ann) = (&logins, &ann);
            async move { logins.verify("ann", Some(ann), &password, None).await.unwrap() }
        };
        assert!(verify("right".into()).await);
        let start = Instant::now();
        let guesses = (0..3).map(|number| verify(format!("guess {number}")));
        let mut guesses = std::pin::pin!(futures::future::join_all(guesses));
        assert!(futures::poll!(&mut guesses).is_pending());
        assert!(verify("right".into()).await, "it is remembered");
        assert!(futures::poll!(&mut guesses).is_pending());
        assert!(guesses.await.iter().all(|right| !right));
        assert!(start.elapsed() >= GUESS_INTERVAL * 3);
        assert!(logins.lines.is_empty() && logins.addresses.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn wrong_proofs_wait_in_line_and_other_addresses_do_not() {
        let (logins, start) = (Logins::new(&[1; 32]), Instant::now());
        let guesses = (0..3).map(|_| logins.throttled("ann", None, || None::<()>));
        let mut guesses = std::pin::pin!(futures::future::join_all(guesses));
        assert!(futures::poll!(&mut guesses).is_pending());
        let elsewhere = logins.throttled("ann", Some(IpAddr::from([127, 0, 0, 2])), || Some(()));
        assert!(futures::poll!(std::pin::pin!(elsewhere)).is_ready());
        guesses.await;
        assert!(start.elapsed() >= GUESS_INTERVAL * 3);
    }

    /// Whatever an address tries, another one waits for one hash at most.
    #[tokio::test]
    async fn a_flood_of_names_delays_only_its_own_address() {
        let (logins, ann) = (Logins::new(&[1; 32]), user("right"));
        let [here, there] = [1, 2].map(|last| Some(IpAddr::from([127, 0, 0, last])));
        let names = (0..ADDRESS_LOGINS_WAITING_MAX + 20).map(|number| format!("name {number}"));
        let names: Vec<_> = names.collect();
        let flood = names.iter().map(|name| logins.verify(name, None, "guess", there));
        let mut flood = Box::pin(futures::future::join_all(flood));
        assert!(futures::poll!(&mut flood).is_pending());
        assert!(logins.verify("ann", Some(&ann), "right", here).await.unwrap());
        assert!(futures::poll!(&mut flood).is_pending(), "most of it still waits");
        drop(flood);
        assert!(logins.lines.is_empty() && logins.addresses.is_empty(), "they were cancelled");
        let long = "x".repeat(NAME_BYTES_MAX + 1);
        assert!(!logins.verify(&long, None, "", here).await.unwrap());
    }

    #[tokio::test]
    async fn nobody_learns_whether_a_user_exists() {
        let logins = Logins::new(&[1; 32]);
        assert!(!logins.verify("nobody", None, "", None).await.unwrap());
        let certified = User { password: None, ..user("") };
        assert!(!logins.verify("certified", Some(&certified), "", None).await.unwrap());
    }
}
