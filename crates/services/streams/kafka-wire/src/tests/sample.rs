//! Random values of fields.

use bytes::Bytes;
pub(crate) use synod_random::SplitMix64 as Random;

use crate::ErrorCode;

pub(crate) const UUID: [u8; 16] = [0xab; 16];

pub(crate) trait Sample {
    /// A value that this version can carry.
    fn sample(random: &mut Random, version: i16) -> Self;
}

macro_rules! samples {
    ($($type:ty: |$random:ident| $value:expr;)*) => {$(
        impl Sample for $type {
            fn sample($random: &mut Random, _version: i16) -> Self {
                $value
            }
        }
    )*};
}

samples! {
    bool: |random| random.one_in(2);
    i8: |random| random.draw() as i8;
    i16: |random| random.draw() as i16;
    i32: |random| random.draw() as i32;
    i64: |random| random.draw().cast_signed();
    ErrorCode: |random| ErrorCode(200 + random.below(800) as i16);
    [u8; 16]: |random| if random.one_in(4) { [0; 16] } else { UUID };
    // Around the length at which a varint gets its second byte.
    String: |random| "é".repeat([0, 1, 63, 64][random.below(4) as usize]);
    Bytes: |random| vec![b'b'; [0, 1, 126, 127, 5000][random.below(5) as usize]].into();
}

impl<T: Sample> Sample for Option<T> {
    fn sample(random: &mut Random, version: i16) -> Self {
        (!random.one_in(3)).then(|| T::sample(random, version))
    }
}

impl<T: Sample> Sample for Vec<T> {
    fn sample(random: &mut Random, version: i16) -> Self {
        (0..random.below(3)).map(|_| T::sample(random, version)).collect()
    }
}
