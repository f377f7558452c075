//! Numbers for addresses and keys: the same in every process, so that several proxies agree on where a key belongs.

/// FNV-1a (Fowler, Noll, Vo), mixed once more: close texts get distant numbers.
pub(crate) fn number(text: &[u8]) -> u64 {
    let step = |sum: u64, byte: &u8| (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    let sum = text.iter().fold(0xcbf2_9ce4_8422_2325, step);
    synod_random::SplitMix64::new(sum).draw()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_never_change() {
        assert_eq!(number(b""), 14_087_677_454_934_409_008);
        assert_eq!(number(b"10.0.0.5:80"), 4_710_159_738_611_799_372);
    }
}
