//! The ids of access keys, and the form of chosen ids and secrets.

use std::fmt;

/// Every drawn id begins with this, which tells it from the ids of other stores.
const ID_PREFIX: &str = "SY";
/// The alphabet of base32 (RFC 4648), which has no digit that looks like a letter.
const ID_ALPHABET: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
/// With the prefix, an id has 20 characters, like those of AWS.
pub const ID_RANDOM_CHARACTERS: usize = 18;

/// The id for these random bytes.
#[must_use]
pub fn new_access_key_id(random: [u8; ID_RANDOM_CHARACTERS]) -> String {
    let character = |byte| char::from(ID_ALPHABET[usize::from(byte) % ID_ALPHABET.len()]);
    ID_PREFIX.chars().chain(random.map(character)).collect()
}

/// Whether [`new_access_key_id`] can return this text.
#[must_use]
pub fn is_access_key_id(text: &str) -> bool {
    text.strip_prefix(ID_PREFIX).is_some_and(|rest| {
        rest.len() == ID_RANDOM_CHARACTERS && rest.bytes().all(|it| ID_ALPHABET.contains(&it))
    })
}

/// The longest chosen id or secret, in bytes. Those of AWS have 20 and 40. A Hadoop token writes longer lengths in
/// another form.
pub const CHOSEN_BYTES_MAX: usize = 127;

/// Why an id or a secret cannot be chosen. Its text quotes neither.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InvalidKey {
    /// The id is empty, too long, or has a character that separates the fields of a signature or a token.
    Id,
    /// The secret is empty, too long, or has a control character.
    Secret,
}

impl fmt::Display for InvalidKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id => write!(
                f,
                "the id of an access key has 1 to {CHOSEN_BYTES_MAX} ASCII letters, digits and the characters - _ . @"
            ),
            Self::Secret => write!(
                f,
                "the secret of an access key has 1 to {CHOSEN_BYTES_MAX} bytes, and no line break or other control character"
            ),
        }
    }
}

/// Checks the form of an id that an administrator has chosen.
///
/// # Errors
/// [`InvalidKey::Id`].
pub fn check_chosen_id(id: &str) -> Result<(), InvalidKey> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.@".contains(&byte);
    let is_valid = (1..=CHOSEN_BYTES_MAX).contains(&id.len()) && id.bytes().all(is_allowed);
    if is_valid { Ok(()) } else { Err(InvalidKey::Id) }
}

/// Checks the form of a secret that an administrator has chosen.
///
/// # Errors
/// [`InvalidKey::Secret`].
pub fn check_chosen_secret(secret: &str) -> Result<(), InvalidKey> {
    let is_valid =
        (1..=CHOSEN_BYTES_MAX).contains(&secret.len()) && !secret.contains(char::is_control);
    if is_valid { Ok(()) } else { Err(InvalidKey::Secret) }
}
