//! The ids of access keys.

/// Every id begins with this, which tells it from the ids of other stores.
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
