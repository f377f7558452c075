//! Who may do what with a znode.

use crate::Refusal;
use std::net::IpAddr;
use std::ops::Deref;
use std::sync::{Arc, LazyLock};
use synod_codec::{DecodeError, Reader, Writer};

/// Who may do what with a znode.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct AclEntry {
    /// The permissions, as bits.
    pub permissions: i32,
    /// How the client is recognized.
    pub scheme: String,
    /// Which client.
    pub id: String,
}

const WORLD: &str = "world";
const ANYONE: &str = "anyone";

/// The schemes of the entries that a client can match.
pub const SCHEMES: [&str; 4] = [WORLD, "digest", "ip", "x509"];

/// What a client wants to do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(i32)]
pub enum Permission {
    /// Read the data and list the children.
    Read = 1,
    /// Write the data.
    Write = 2,
    /// Create children.
    Create = 4,
    /// Delete children.
    Delete = 8,
    /// Write the access control list.
    Admin = 16,
}

/// All permissions.
pub const ALL_PERMISSIONS: i32 = 31;

impl AclEntry {
    /// Everybody may do everything. Most znodes have this entry alone.
    #[must_use]
    pub fn anyone() -> Self {
        Self { permissions: ALL_PERMISSIONS, scheme: WORLD.into(), id: ANYONE.into() }
    }

    /// Encodes an access list.
    pub fn write_all(list: &[Self], out: &mut Writer) {
        let is_open = is_open(list);
        out.bool(is_open);
        if is_open {
            return;
        }
        out.varint(list.len() as u64);
        for entry in list {
            out.signed(entry.permissions.into()).string(&entry.scheme).string(&entry.id);
        }
    }

    /// Decodes what [`AclEntry::write_all`] wrote.
    ///
    /// # Errors
    /// It is damaged.
    pub fn read_all(fields: &mut Reader) -> Result<Vec<Self>, DecodeError> {
        if fields.bool()? { Ok(vec![Self::anyone()]) } else { Self::read_each(fields) }
    }

    fn read_each(fields: &mut Reader) -> Result<Vec<Self>, DecodeError> {
        let count = fields.count("entries of an access list")?;
        (0..count).map(|_| Self::read(fields)).collect()
    }

    fn read(fields: &mut Reader) -> Result<Self, DecodeError> {
        let permissions = i32::try_from(fields.signed()?);
        let permissions =
            permissions.map_err(|_| DecodeError::Invalid("permissions of a znode"))?;
        Ok(Self { permissions, scheme: fields.string()?, id: fields.string()? })
    }
}

/// The ACL of a znode. Clones share it, and the open one, which most znodes have, takes no memory.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct AccessList(
    /// `None` for the open one.
    Option<Arc<[AclEntry]>>,
);

impl AccessList {
    /// Anyone may do everything.
    pub const OPEN: Self = Self(None);

    /// Decodes what [`AclEntry::write_all`] wrote.
    pub(crate) fn read(fields: &mut Reader) -> Result<Self, DecodeError> {
        if fields.bool()? { Ok(Self::OPEN) } else { AclEntry::read_each(fields).map(Self::from) }
    }

    /// The memory that it refers to, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.as_deref().map_or(0, list_bytes)
    }
}

impl Default for AccessList {
    /// A list without entries.
    fn default() -> Self {
        Self(Some(Arc::default()))
    }
}

impl From<Vec<AclEntry>> for AccessList {
    fn from(list: Vec<AclEntry>) -> Self {
        Self((!is_open(&list)).then(|| list.into()))
    }
}

impl FromIterator<AclEntry> for AccessList {
    fn from_iter<I: IntoIterator<Item = AclEntry>>(entries: I) -> Self {
        Vec::from_iter(entries).into()
    }
}

impl Deref for AccessList {
    type Target = [AclEntry];

    fn deref(&self) -> &[AclEntry] {
        static OPEN: LazyLock<[AclEntry; 1]> = LazyLock::new(|| [AclEntry::anyone()]);
        self.0.as_deref().unwrap_or_else(|| &*OPEN)
    }
}

fn is_open(list: &[AclEntry]) -> bool {
    matches!(list, [only] if only.permissions == ALL_PERMISSIONS && is_anyone(only))
}

fn list_bytes(list: &[AclEntry]) -> usize {
    list.iter().map(|entry| size_of::<AclEntry>() + entry.scheme.len() + entry.id.len()).sum()
}

/// Who a connection is, in one of the ways in which clients are recognized.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Identity {
    /// Its address.
    Address(IpAddr),
    /// The name and the hash of a password, as `digest` has them.
    Digest(String),
    /// The subject of its certificate.
    Certificate(String),
    /// The operator.
    Super,
}

/// Whether one of the identities has a permission. An empty list allows everything.
#[must_use]
pub fn allows(list: &[AclEntry], identities: &[Identity], permission: Permission) -> bool {
    list.is_empty()
        || identities.contains(&Identity::Super)
        || list.iter().any(|entry| {
            entry.permissions & permission as i32 != 0
                && (is_anyone(entry) || identities.iter().any(|identity| matches(entry, identity)))
        })
}

/// Who may read a znode: what is left of its access list for those who watch it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Readers(Option<Arc<[AclEntry]>>);

impl Readers {
    /// Those whom an access list allows to read.
    #[must_use]
    pub fn of(list: &[AclEntry]) -> Self {
        let is_open = allows(list, &[], Permission::Read);
        Self((!is_open).then(|| list.into()))
    }

    /// The same, in the memory of earlier ones if they are equal.
    #[must_use]
    pub(crate) fn of_like(list: &[AclEntry], earlier: Option<&Self>) -> Self {
        let known = earlier.filter(|it| it.0.as_deref() == Some(list));
        known.cloned().unwrap_or_else(|| Self::of(list))
    }

    /// About how much memory they take, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.as_deref().map_or(0, list_bytes)
    }

    /// Whether a client is among them.
    #[must_use]
    pub fn include(&self, identities: &[Identity]) -> bool {
        let Some(list) = &self.0 else { return true };
        allows(list, identities, Permission::Read)
    }
}

fn is_anyone(entry: &AclEntry) -> bool {
    (entry.scheme.as_str(), entry.id.as_str()) == (WORLD, ANYONE)
}

fn matches(entry: &AclEntry, identity: &Identity) -> bool {
    match (entry.scheme.as_str(), identity) {
        ("ip", Identity::Address(address)) => {
            Network::parse(&entry.id).is_some_and(|network| network.contains(*address))
        }
        ("digest", Identity::Digest(digest)) => entry.id == *digest,
        ("x509", Identity::Certificate(subject)) => entry.id == *subject,
        _ => false,
    }
}

/// An address, and how many of its first bits count.
struct Network {
    address: IpAddr,
    bits: u32,
}

impl Network {
    fn parse(text: &str) -> Option<Self> {
        let (address, bits) = match text.split_once('/') {
            Some((address, bits)) => (address, Some(bits.parse().ok()?)),
            None => (text, None),
        };
        let address: IpAddr = address.parse().ok()?;
        let all = if address.is_ipv4() { 32 } else { 128 };
        let bits = bits.unwrap_or(all);
        (bits <= all).then_some(Self { address, bits })
    }

    fn contains(&self, address: IpAddr) -> bool {
        let first = |number: u128, all: u32| number.checked_shr(all - self.bits).unwrap_or(0);
        match (self.address, address) {
            (IpAddr::V4(own), IpAddr::V4(other)) => {
                let [own, other] = [own, other].map(|it| first(it.to_bits().into(), 32));
                own == other
            }
            (IpAddr::V6(own), IpAddr::V6(other)) => {
                let [own, other] = [own, other].map(|it| first(it.to_bits(), 128));
                own == other
            }
            _ => false,
        }
    }
}

/// The list to store for one that a client sends: `auth` stands for every identity of the client.
///
/// # Errors
/// [`Refusal::InvalidAcl`] if it is empty, or has an entry that nobody could match.
pub fn resolve(list: &[AclEntry], identities: &[Identity]) -> Result<Vec<AclEntry>, Refusal> {
    let mut resolved: Vec<AclEntry> = Vec::new();
    for entry in list {
        let entries = match entry.scheme.as_str() {
            WORLD if entry.id == ANYONE => vec![entry.clone()],
            "auth" => identities.iter().filter_map(|it| own(entry.permissions, it)).collect(),
            _ if is_valid(entry) => vec![entry.clone()],
            _ => Vec::new(),
        };
        if entries.is_empty() {
            return Err(Refusal::InvalidAcl);
        }
        for entry in entries {
            if !resolved.contains(&entry) {
                resolved.push(entry);
            }
        }
    }
    if resolved.is_empty() { Err(Refusal::InvalidAcl) } else { Ok(resolved) }
}

/// The entry of a client that has authenticated. Its address proves nothing.
fn own(permissions: i32, identity: &Identity) -> Option<AclEntry> {
    let (scheme, id) = match identity {
        Identity::Digest(digest) => ("digest", digest),
        Identity::Certificate(subject) => ("x509", subject),
        Identity::Address(_) | Identity::Super => return None,
    };
    Some(AclEntry { permissions, scheme: scheme.into(), id: id.clone() })
}

fn is_valid(entry: &AclEntry) -> bool {
    match entry.scheme.as_str() {
        "ip" => Network::parse(&entry.id).is_some(),
        "digest" => entry.id.split(':').count() == 2,
        "x509" => !entry.id.is_empty(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(permissions: i32, scheme: &str, id: &str) -> AclEntry {
        AclEntry { permissions, scheme: scheme.into(), id: id.into() }
    }

    #[test]
    fn an_entry_gives_its_permissions_to_those_it_names() {
        let ann =
            [Identity::Digest("ann:x".into()), Identity::Address("10.1.2.3".parse().unwrap())];
        let allows =
            |list: &AclEntry, permission| allows(std::slice::from_ref(list), &ann, permission);
        assert!(allows(&entry(1, "world", "anyone"), Permission::Read));
        assert!(!allows(&entry(1, "world", "anyone"), Permission::Write));
        assert!(allows(&entry(ALL_PERMISSIONS, "digest", "ann:x"), Permission::Admin));
        assert!(!allows(&entry(ALL_PERMISSIONS, "digest", "bob:x"), Permission::Read));
        for (network, is_inside) in [
            ("10.1.2.3", true),
            ("10.1.0.0/16", true),
            ("0.0.0.0/0", true),
            ("10.1.2.4", false),
            ("::/0", false),
        ] {
            assert_eq!(allows(&entry(1, "ip", network), Permission::Read), is_inside, "{network}");
        }
        assert!(super::allows(
            &[entry(0, "world", "anyone")],
            &[Identity::Super],
            Permission::Admin
        ));
    }

    #[test]
    fn readers_are_those_who_may_read() {
        let ann = [Identity::Digest("ann:x".into())];
        assert!(Readers::of(&[AclEntry::anyone()]).include(&[]));
        assert!(Readers::of(&[]).include(&[]));
        let closed = Readers::of(&[entry(1, "digest", "ann:x"), entry(2, "world", "anyone")]);
        assert!(closed.include(&ann) && !closed.include(&[]));
    }

    #[test]
    fn a_list_is_stored_with_names() {
        let ann = [Identity::Address("::1".parse().unwrap()), Identity::Digest("ann:x".into())];
        let resolved = resolve(&[entry(ALL_PERMISSIONS, "auth", "")], &ann);
        assert_eq!(resolved, Ok(vec![entry(ALL_PERMISSIONS, "digest", "ann:x")]));
        for wrong in [
            entry(ALL_PERMISSIONS, "digest", "ann"),
            entry(ALL_PERMISSIONS, "ip", "10.0.0.0/33"),
            entry(ALL_PERMISSIONS, "world", "ann"),
            entry(ALL_PERMISSIONS, "kerberos", "ann"),
        ] {
            assert_eq!(resolve(&[wrong], &ann), Err(Refusal::InvalidAcl));
        }
        assert_eq!(
            resolve(&[entry(ALL_PERMISSIONS, "auth", "")], &ann[..1]),
            Err(Refusal::InvalidAcl)
        );
        assert_eq!(resolve(&[], &ann), Err(Refusal::InvalidAcl));
    }
}
