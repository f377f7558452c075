//! The access keys with which S3's clients sign requests.
//!
//! Verifying a signature needs the key's secret itself, so a hash would not do. A key's secret is therefore derived
//! from its id and the cluster's [`MasterSecret`], and no record of a key holds it. A secret that an administrator has chosen
//! is stored encrypted with the master secret.

use crate::FilesRefusal;
use crate::accounts::Accounts;
use crate::limits::ACCESS_KEYS_MAX;
use crate::sealed_secret::SealedSecret;
use ring::digest::{SHA256, digest};
use ring::hmac;
use std::fmt;
use synod_contract::access_key::{check_chosen_id, check_chosen_secret};

/// In hexadecimal, a secret has 40 characters, like those of AWS.
const SECRET_BYTES: usize = 20;

/// An access key, without its id.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AccessKey {
    /// The user whose rights it has.
    pub user: String,
    /// When it was created, in seconds since 1970.
    pub created_at: u64,
    /// Identifies the [`MasterSecret`], so that a restore notices a wrong one.
    pub(crate) fingerprint: [u8; 8],
    /// `None` if the cluster has drawn the id and derives the secret.
    pub(crate) chosen: Option<Chosen>,
}

/// What only a key with a chosen id and secret has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Chosen {
    /// The version of the accounts that created the key.
    pub(crate) since: u64,
    pub(crate) secret: SealedSecret,
}

impl AccessKey {
    /// Tells a chosen key from an earlier one with the same id. It is 0 for a drawn id, which never returns.
    #[must_use]
    pub fn since(&self) -> u64 {
        self.chosen.as_ref().map_or(0, |chosen| chosen.since)
    }
}

/// The secret from which those of all access keys of a cluster are derived, or with which they are encrypted.
#[derive(Clone, PartialEq, Eq)]
pub struct MasterSecret(pub [u8; 32]);

impl fmt::Debug for MasterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("MasterSecret(..)")
    }
}

impl MasterSecret {
    pub(crate) fn derive<const N: usize>(&self, text: &str) -> [u8; N] {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &self.0), text.as_bytes());
        *tag.as_ref().first_chunk().expect("no caller asks for more than 32 bytes")
    }

    /// No drawn id is in lower case, so this reveals no key's secret.
    pub(crate) fn fingerprint(&self) -> [u8; 8] {
        self.derive("fingerprint")
    }
}

/// The secret of one access key.
#[derive(Clone, Eq)]
pub struct KeySecret(String);

impl PartialEq for KeySecret {
    /// Compares hashes, so that the time does not reveal how much of a guess is right.
    fn eq(&self, other: &Self) -> bool {
        let hash = |secret: &Self| digest(&SHA256, secret.0.as_bytes());
        hash(self).as_ref() == hash(other).as_ref()
    }
}

impl KeySecret {
    /// A secret that an administrator has chosen.
    #[must_use]
    pub fn new(secret: String) -> Self {
        Self(secret)
    }

    /// The secret as clients know it.
    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for KeySecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeySecret(..)")
    }
}

impl Accounts {
    /// An access key.
    #[must_use]
    pub fn key(&self, id: &str) -> Option<&AccessKey> {
        self.keys.get(id)
    }

    /// All access keys, in the order of their ids.
    pub fn keys(&self) -> impl Iterator<Item = (&str, &AccessKey)> {
        self.keys.iter().map(|(id, key)| (id.as_str(), key))
    }

    /// The access keys of one user.
    pub fn keys_of(&self, user: &str) -> impl Iterator<Item = (&str, &AccessKey)> {
        self.keys().filter(move |(_, key)| key.user == user)
    }

    /// The secret of an access key; `None` if there is no such key.
    #[must_use]
    pub fn secret_of(&self, id: &str) -> Option<KeySecret> {
        let master = self.master_secret.as_ref()?;
        if let Some(chosen) = &self.key(id)?.chosen {
            return chosen.secret.open(master, id);
        }
        let secret = master.derive::<SECRET_BYTES>(id);
        let digits = secret.iter().flat_map(|byte| [byte >> 4, byte & 15]);
        Some(KeySecret(digits.filter_map(|digit| char::from_digit(digit.into(), 16)).collect()))
    }

    /// Whether any key has a chosen id and secret.
    #[must_use]
    pub fn has_chosen_keys(&self) -> bool {
        self.keys.values().any(|key| key.chosen.is_some())
    }

    /// Checks whether a user can get this key, and returns whether the user has it already. The user need not exist yet.
    ///
    /// # Errors
    /// The id or the secret is malformed, the id is that of a different key, or the user has too many keys.
    pub fn check_chosen_key(
        &self,
        user: &str,
        id: &str,
        secret: &KeySecret,
    ) -> Result<bool, FilesRefusal> {
        check_chosen_id(id).map_err(FilesRefusal::InvalidKey)?;
        check_chosen_secret(secret.reveal()).map_err(FilesRefusal::InvalidKey)?;
        let Some(key) = self.key(id) else {
            self.check_space_for_key(user)?;
            return Ok(false);
        };
        if key.user != user {
            return Err(FilesRefusal::KeyOfOtherUser);
        }
        if self.secret_of(id).as_ref() != Some(secret) {
            return Err(FilesRefusal::KeyWithOtherSecret);
        }
        Ok(true)
    }

    pub(crate) fn check_space_for_key(&self, user: &str) -> Result<(), FilesRefusal> {
        let has_space = self.keys_of(user).count() < ACCESS_KEYS_MAX;
        if has_space { Ok(()) } else { Err(FilesRefusal::TooManyKeys) }
    }

    /// The secret behind all access keys; `None` while there are none.
    #[must_use]
    pub fn master_secret(&self) -> Option<&MasterSecret> {
        self.master_secret.as_ref().filter(|_| !self.keys.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{is_access_key_id, new_access_key_id};

    #[test]
    fn an_id_has_twenty_letters_and_digits() {
        let id = new_access_key_id(std::array::from_fn(|at| u8::try_from(at * 15).unwrap()));
        assert_eq!(id, "SYAP6N4L2JYHWFUDSBQ7");
        assert!(is_access_key_id(&id));
        for other in ["", "SY", &id[1..], &id.to_lowercase(), &format!("{id}A")] {
            assert!(!is_access_key_id(other), "{other}");
        }
    }

    /// Stored keys stop working if this changes. The value is from Python's `hmac`.
    #[test]
    fn a_secret_is_the_hmac_of_the_id_and_is_never_printed() {
        let (id, master) = (new_access_key_id([0; 18]), MasterSecret([7; 32]));
        let key =
            AccessKey { user: "ann".into(), created_at: 0, fingerprint: [0; 8], chosen: None };
        let mut accounts = Accounts::default();
        accounts.master_secret = Some(master);
        assert!(accounts.secret_of(&id).is_none());
        accounts.keys.insert(id.clone(), key);
        let secret = accounts.secret_of(&id).unwrap();
        assert_eq!(secret.reveal(), "49109537034d547aa10604ba6b70e0469d43d9ac");
        let printed = format!("{secret:?} {accounts:?}");
        assert!(!printed.contains(secret.reveal()) && !printed.contains("7, 7"), "{printed}");
    }
}
