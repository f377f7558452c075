//! The hashes that place keys. They never change: data would have to move.

use synod_random::{GAMMA, mix};

/// The hash of a key, for [`crate::Scheme::choose`]: FNV-1a, and then all bits mixed. Clients
/// can choose keys that collide.
#[must_use]
pub fn hash_key(key: &[u8]) -> u64 {
    let fnv = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    mix(key.iter().fold(0xcbf2_9ce4_8422_2325, fnv))
}

/// The hash of two numbers.
pub(crate) const fn hash_pair(one: u64, other: u64) -> u64 {
    mix(mix(one.wrapping_add(GAMMA)) ^ other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_never_change() {
        assert_eq!(hash_key(b""), 0xf52a_15e9_a9b5_e89b);
        assert_eq!(hash_key(b"synod"), 0x03ca_df38_df79_102d);
        assert_eq!(hash_pair(1, 2), 0x081a_5c13_7785_6b73);
    }
}
