//! How large the tree is.

use crate::{Kind, Znode};
use bytes::Bytes;
use std::ops::AddAssign;
use synod_codec::{DecodeError, Reader, Writer};

/// How large the tree is, or by how much a transaction changes that.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Totals {
    /// How many znodes there are.
    pub znodes: i64,
    /// How many of them end with a session.
    pub ephemerals: i64,
    /// The length of their paths and data.
    pub data_bytes: i64,
}

const FORM: u8 = 1;

impl Totals {
    /// What a znode adds.
    #[must_use]
    pub fn of(path: &str, znode: &Znode) -> Self {
        let data = znode.data_length.unwrap_or(0);
        Self {
            znodes: 1,
            ephemerals: i64::from(znode.kind == Kind::Ephemeral),
            data_bytes: path.len() as i64 + i64::from(data),
        }
    }

    /// What is left if a znode goes that adds this.
    #[must_use]
    pub fn negated(self) -> Self {
        let Self { znodes, ephemerals, data_bytes } = self;
        Self { znodes: -znodes, ephemerals: -ephemerals, data_bytes: -data_bytes }
    }

    /// Encodes the record.
    #[must_use]
    pub fn encode(self) -> Bytes {
        let mut out = Writer::with_capacity(16);
        out.u8(FORM).signed(self.znodes).signed(self.ephemerals).signed(self.data_bytes);
        out.into_bytes()
    }

    /// Decodes what [`Totals::encode`] wrote.
    ///
    /// # Errors
    /// It is damaged, or of a later version.
    pub fn decode(raw: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Reader::new(raw);
        match fields.u8()? {
            FORM => {}
            other => return Err(DecodeError::UnknownTag("size of the tree", other.into())),
        }
        let totals = Self {
            znodes: fields.signed()?,
            ephemerals: fields.signed()?,
            data_bytes: fields.signed()?,
        };
        fields.finish()?;
        Ok(totals)
    }
}

impl AddAssign for Totals {
    fn add_assign(&mut self, other: Self) {
        self.znodes += other.znodes;
        self.ephemerals += other.ephemerals;
        self.data_bytes += other.data_bytes;
    }
}
