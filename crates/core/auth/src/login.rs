//! Remembers logins, so that a password is hashed once for each user, and not for each connection.
//!
//! Only a keyed hash of name and password is kept, and the key is drawn when the node starts.

use crate::limits::LOGINS_KNOWN_MAX;
use ring::hmac;
use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::fmt;

/// The key of the hashes.
pub struct LoginKey(hmac::Key);

impl fmt::Debug for LoginKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LoginKey(..)")
    }
}

/// The keyed hash of a user's name and a password.
type Digest = [u8; 32];

impl LoginKey {
    /// A key made of random bytes.
    #[must_use]
    pub fn new(random: &[u8; 32]) -> Self {
        Self(hmac::Key::new(hmac::HMAC_SHA256, random))
    }

    /// The hash under which a login is remembered.
    #[must_use]
    pub fn digest(&self, user: &str, password: &str) -> Digest {
        let mut context = hmac::Context::with_key(&self.0);
        context.update(&(user.len() as u64).to_be_bytes());
        context.update(user.as_bytes());
        context.update(password.as_bytes());
        context.sign().as_ref().try_into().expect("SHA-256 has 32 bytes")
    }
}

/// What is known of a password.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Known {
    /// It is right.
    Right,
    /// It was refused before. A client with a wrong password sends it again and again.
    Wrong,
    /// It is new, and wrong, because another one is right.
    Guess,
}

/// What is known of earlier logins.
#[derive(Debug, Default)]
pub struct KnownLogins {
    /// By user.
    right: Recent<String, Verdict>,
    wrong: Recent<Digest, Verdict>,
}

#[derive(Clone, Copy, Debug)]
struct Verdict {
    /// The version that had set the password.
    since: u64,
    digest: Digest,
}

impl KnownLogins {
    /// What is known of the user's password with this digest. `since` is the version that set the password:
    /// what was found before counts no more.
    #[must_use]
    pub fn get(&self, user: &str, digest: &Digest, since: u64) -> Option<Known> {
        let is_current = |verdict: &&Verdict| verdict.since == since;
        match self.right.get(user).filter(is_current) {
            Some(right) if right.digest == *digest => Some(Known::Right),
            _ if self.wrong.get(digest).filter(is_current).is_some() => Some(Known::Wrong),
            right => right.map(|_| Known::Guess),
        }
    }

    /// Remembers a verdict.
    pub fn remember(&mut self, user: &str, digest: Digest, since: u64, right: bool) {
        let verdict = Verdict { since, digest };
        if right {
            self.right.insert(user.to_owned(), verdict);
        } else {
            self.wrong.insert(digest, verdict);
        }
    }
}

/// A map of limited size that forgets what was not added lately.
#[derive(Debug)]
struct Recent<K, V> {
    recent: BTreeMap<K, V>,
    /// Dropped as a whole once `recent` is full.
    older: BTreeMap<K, V>,
}

impl<K, V> Default for Recent<K, V> {
    fn default() -> Self {
        Self { recent: BTreeMap::new(), older: BTreeMap::new() }
    }
}

impl<K: Ord, V> Recent<K, V> {
    fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.recent.get(key).or_else(|| self.older.get(key))
    }

    fn insert(&mut self, key: K, value: V) {
        if self.recent.len() >= LOGINS_KNOWN_MAX / 2 {
            self.older = std::mem::take(&mut self.recent);
        }
        self.recent.insert(key, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_password_ends_what_was_known() {
        let key = LoginKey::new(&[1; 32]);
        let [right, wrong, new] = ["a", "b", "c"].map(|password| key.digest("ann", password));
        let mut known = KnownLogins::default();
        known.remember("ann", wrong, 3, false);
        assert_eq!(known.get("ann", &new, 3), None);
        known.remember("ann", right, 3, true);
        let found = |since| [right, wrong, new].map(|digest| known.get("ann", &digest, since));
        assert_eq!(found(3), [Some(Known::Right), Some(Known::Wrong), Some(Known::Guess)]);
        assert_eq!(found(4), [None; 3]);
        assert_eq!(known.get("bob", &key.digest("bob", "a"), 3), None);
        assert_ne!(key.digest("ab", "c"), key.digest("a", "bc"));
    }

    #[test]
    fn memory_is_limited_and_the_latest_stay() {
        let mut known = Recent::default();
        for number in 0..2 * LOGINS_KNOWN_MAX {
            known.insert(number, ());
        }
        assert!(known.recent.len() + known.older.len() <= LOGINS_KNOWN_MAX);
        let latest = LOGINS_KNOWN_MAX * 3 / 2..2 * LOGINS_KNOWN_MAX;
        assert!(latest.into_iter().all(|number| known.get(&number).is_some()));
    }
}
