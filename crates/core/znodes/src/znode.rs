//! The record of a znode.

use crate::{AccessList, AclEntry, Kind};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};

/// A transaction: the revision of the key space in which a change took place.
pub type Zxid = i64;

/// Everything about a znode but its data. Counters wrap as Java's integers do.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Znode {
    /// The transaction that created it.
    pub created: Zxid,
    /// The transaction that wrote its data last.
    pub modified: Zxid,
    /// The transaction that created or deleted a child last; first that which created it.
    pub children_changed: Zxid,
    /// When it was created, in milliseconds since 1970.
    pub created_ms: i64,
    /// When its data was written last, in milliseconds since 1970.
    pub modified_ms: i64,
    /// How often its data was written.
    pub version: i32,
    /// How often its access list was written.
    pub acl_version: i32,
    /// How many children it ever had: the number of the next sequential one.
    pub children_ever: i32,
    /// How many children it has.
    pub children: i32,
    /// The length of its data; `None` if it is null.
    pub data_length: Option<u32>,
    /// How long it lives.
    pub kind: Kind,
    /// The session that an ephemeral znode ends with; 0 for others.
    pub owner: i64,
    /// Who may do what with it.
    pub acl: AccessList,
}

const FORM: u8 = 1;

impl Znode {
    /// How often children were created or deleted, as clients see it.
    #[must_use]
    pub fn children_version(&self) -> i32 {
        self.children_ever.wrapping_mul(2).wrapping_sub(self.children)
    }

    /// Whether it may end without a client: a container that has lost its last child, or a znode with a time to live.
    #[must_use]
    pub fn is_swept(&self) -> bool {
        match self.kind {
            Kind::Container => self.children == 0 && self.children_ever != 0,
            Kind::Ttl(_) => self.children == 0,
            Kind::Persistent | Kind::Ephemeral => false,
        }
    }

    /// Encodes the record.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::with_capacity(64);
        out.u8(FORM).signed(self.created).signed(self.modified).signed(self.children_changed);
        out.signed(self.created_ms).signed(self.modified_ms);
        for counter in [self.version, self.acl_version, self.children_ever, self.children] {
            out.signed(counter.into());
        }
        // 0 for null.
        out.varint(self.data_length.map_or(0, |length| u64::from(length) + 1));
        self.kind.write(&mut out);
        if self.kind == Kind::Ephemeral {
            out.signed(self.owner);
        }
        AclEntry::write_all(&self.acl, &mut out);
        out.into_bytes()
    }

    /// Decodes what [`Znode::encode`] wrote.
    ///
    /// # Errors
    /// It is damaged, or of a later version.
    pub fn decode(raw: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Reader::new(raw);
        match fields.u8()? {
            FORM => {}
            other => return Err(DecodeError::UnknownTag("znode", other.into())),
        }
        let mut znode = Self {
            created: fields.signed()?,
            modified: fields.signed()?,
            children_changed: fields.signed()?,
            created_ms: fields.signed()?,
            modified_ms: fields.signed()?,
            version: read_counter(&mut fields)?,
            acl_version: read_counter(&mut fields)?,
            children_ever: read_counter(&mut fields)?,
            children: read_counter(&mut fields)?,
            data_length: read_length(&mut fields)?,
            ..Self::default()
        };
        znode.kind = Kind::read(&mut fields)?;
        if znode.kind == Kind::Ephemeral {
            znode.owner = fields.signed()?;
        }
        znode.acl = AccessList::read(&mut fields)?;
        fields.finish()?;
        Ok(znode)
    }
}

fn read_counter(fields: &mut Reader) -> Result<i32, DecodeError> {
    i32::try_from(fields.signed()?).map_err(|_| DecodeError::Invalid("a counter of a znode"))
}

fn read_length(fields: &mut Reader) -> Result<Option<u32>, DecodeError> {
    let length = fields.varint()?.checked_sub(1);
    let length = length.map(u32::try_from).transpose();
    length.map_err(|_| DecodeError::Invalid("the length of a znode's data"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_record_survives_a_round_trip() {
        let entry = AclEntry { permissions: 3, scheme: "digest".into(), id: "ann:x".into() };
        let kinds = [Kind::Persistent, Kind::Container, Kind::Ttl(1 << 39), Kind::Ephemeral];
        for kind in kinds {
            let owner = if kind == Kind::Ephemeral { -7 } else { 0 };
            for acl in [vec![AclEntry::anyone()], vec![entry.clone(), AclEntry::anyone()], vec![]] {
                let (data_length, version) = (Some(0), i32::MIN);
                let znode = Znode {
                    created: 300,
                    kind,
                    owner,
                    acl: acl.into(),
                    data_length,
                    version,
                    ..Znode::default()
                };
                assert_eq!(Znode::decode(znode.encode()), Ok(znode));
            }
        }
    }

    #[test]
    fn each_creation_and_each_deletion_of_a_child_counts() {
        let znode = Znode { children_ever: 3, children: 2, ..Znode::default() };
        assert_eq!(znode.children_version(), 4);
        let wrapped = Znode { children_ever: i32::MIN, children: 1, ..Znode::default() };
        assert_eq!(wrapped.children_version(), -1);
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = Znode::decode([&[FORM][..], &raw].concat().into());
            let _ = Znode::decode(raw.into());
        }
    }
}
