//! What is stored of a password: enough to verify it, and nothing that could be used in its place.
//!
//! Each password is stored twice: as SCRAM-SHA-256 keys (RFC 5802), with which clients of several protocols
//! log in without sending the password, and as a bcrypt hash, which a snapshot carries to etcd. A password
//! from etcd has only the latter.

use crate::Accounts;
use crate::limits::PASSWORD_BYTES_MAX;
use crate::records::read_array;
use bytes::Bytes;
use ring::{digest, hmac, pbkdf2};
use std::fmt;
use std::num::NonZeroU32;
use synod_codec::{DecodeError, Reader, Writer};

/// Takes a few milliseconds, which a node can afford for each login that it does not remember.
const ITERATIONS: u32 = 16_384;
/// What a guess must cost at least.
const ITERATIONS_MIN: u32 = 4096;
const ITERATIONS_MAX: u32 = 10_000_000;

/// What hashing costs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HashCost {
    /// The logarithm of the rounds of bcrypt, from 4 to 31.
    pub bcrypt: u32,
}

impl Default for HashCost {
    /// As in etcd.
    fn default() -> Self {
        Self { bcrypt: 10 }
    }
}

/// Random bytes for the two hashes of one password.
pub type Salts = [[u8; 16]; 2];

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq)]
pub struct Password {
    scram: Option<Scram>,
    bcrypt: Option<String>,
}

/// The keys with which a server checks a login by SCRAM-SHA-256.
#[derive(Clone, PartialEq, Eq)]
pub struct Scram {
    iterations: u32,
    salt: Bytes,
    stored_key: [u8; 32],
    server_key: [u8; 32],
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(..)")
    }
}

impl fmt::Debug for Scram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Scram(..)")
    }
}

impl Accounts {
    /// The SCRAM keys of a user. A name without any gets keys that never match, with a salt that is the same on every
    /// node and at every attempt: so a login does not reveal whether the user exists.
    #[must_use]
    pub fn scram_of(&self, name: &str) -> Scram {
        // No token begins with these bytes, so the salt is the signature of none.
        let secret = hmac::Key::new(hmac::HMAC_SHA256, &self.settings.token_secret);
        let salt = hmac::sign(&secret, format!("salt of {name}").as_bytes());
        let stored = self.user(name).and_then(|user| user.password.as_ref()?.scram.clone());
        stored.unwrap_or_else(|| Scram::of_nobody(Bytes::copy_from_slice(&salt.as_ref()[..16])))
    }
}

impl Password {
    /// Hashes a password. Takes tens of milliseconds. `None` if it is longer than
    /// [`PASSWORD_BYTES_MAX`].
    #[must_use]
    pub fn hash(password: &str, cost: HashCost, salts: Salts) -> Option<Self> {
        if password.len() > PASSWORD_BYTES_MAX {
            return None;
        }
        let hashed = bcrypt::hash_with_salt(password, cost.bcrypt, salts[1]).ok()?;
        Some(Self {
            scram: Some(Scram::of(password, Bytes::copy_from_slice(&salts[0]), ITERATIONS)),
            bcrypt: Some(hashed.format_for_version(bcrypt::Version::TwoA)),
        })
    }

    /// A password of which only the bcrypt hash is known.
    #[must_use]
    pub fn of_bcrypt(hash: String) -> Self {
        Self { scram: None, bcrypt: Some(hash) }
    }

    /// A password that never matches. Verifying it takes as long as any other, so a login does not reveal whether
    /// the user exists.
    #[must_use]
    pub fn of_nobody() -> Self {
        Self { scram: Some(Scram::of_nobody(Bytes::from_static(&[0; 16]))), bcrypt: None }
    }

    /// A password that never matches. etcd stores one when a password is changed to nothing.
    #[must_use]
    pub fn locked() -> Self {
        Self { scram: None, bcrypt: None }
    }

    /// The bcrypt hash, for etcd.
    #[must_use]
    pub fn bcrypt(&self) -> Option<&str> {
        self.bcrypt.as_deref()
    }

    /// Whether this is the password. Takes some milliseconds, or tens if only the bcrypt hash is known.
    #[must_use]
    pub fn verify(&self, password: &str) -> bool {
        match (&self.scram, &self.bcrypt) {
            (Some(scram), _) => scram.verify(password),
            (None, Some(hash)) => bcrypt::verify(password, hash).unwrap_or(false),
            (None, None) => false,
        }
    }

    /// Encodes the hashes, as in the record of a user.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Writer::new();
        self.write(&mut out);
        out.into_vec()
    }

    /// Decodes [`Password::encode`].
    ///
    /// # Errors
    /// The bytes are damaged.
    pub fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Reader::new(bytes);
        let password = Self::read(&mut fields)?;
        fields.finish().map(|()| password)
    }

    pub(crate) fn write(&self, out: &mut Writer) {
        out.bool(self.scram.is_some());
        if let Some(Scram { iterations, salt, stored_key, server_key }) = &self.scram {
            out.varint(u64::from(*iterations)).bytes(salt).raw(stored_key).raw(server_key);
        }
        out.bool(self.bcrypt.is_some());
        if let Some(hash) = &self.bcrypt {
            out.string(hash);
        }
    }

    pub(crate) fn read(fields: &mut Reader) -> Result<Self, DecodeError> {
        let scram = if fields.bool()? { Some(Scram::read(fields)?) } else { None };
        let bcrypt = if fields.bool()? { Some(fields.string()?) } else { None };
        Ok(Self { scram, bcrypt })
    }
}

impl Scram {
    /// How often the client must hash its password.
    #[must_use]
    pub fn iterations(&self) -> u32 {
        self.iterations
    }

    /// The salt of that hash.
    #[must_use]
    pub fn salt(&self) -> &[u8] {
        &self.salt
    }

    /// Checks a client's proof of `signed`, the `AuthMessage` of RFC 5802. If it is right, returns the server's signature.
    #[must_use]
    pub fn check_proof(&self, signed: &[u8], proof: &[u8; 32]) -> Option<[u8; 32]> {
        let sign = |key: &[u8]| {
            array(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), signed).as_ref())
        };
        let signature = sign(&self.stored_key);
        let client_key: [u8; 32] = std::array::from_fn(|at| proof[at] ^ signature[at]);
        // The client cannot choose the bytes of this hash, so the time of the comparison tells it nothing.
        let is_right = digest::digest(&digest::SHA256, &client_key).as_ref() == self.stored_key;
        is_right.then(|| sign(&self.server_key))
    }

    fn of_nobody(salt: Bytes) -> Self {
        Self { iterations: ITERATIONS, salt, stored_key: [0; 32], server_key: [0; 32] }
    }

    fn of(password: &str, salt: Bytes, iterations: u32) -> Self {
        let salted = salted(password, &salt, iterations);
        let client_key = hmac::sign(&salted, b"Client Key");
        let stored_key = array(digest::digest(&digest::SHA256, client_key.as_ref()).as_ref());
        let server_key = array(hmac::sign(&salted, b"Server Key").as_ref());
        Self { iterations, salt, stored_key, server_key }
    }

    fn verify(&self, password: &str) -> bool {
        let salted = salted(password, &self.salt, self.iterations);
        hmac::verify(&salted, b"Server Key", &self.server_key).is_ok()
    }

    fn read(fields: &mut Reader) -> Result<Self, DecodeError> {
        let iterations = fields.varint()?;
        let known = u32::try_from(iterations).ok();
        let known = known.filter(|count| (ITERATIONS_MIN..=ITERATIONS_MAX).contains(count));
        Ok(Self {
            iterations: known.ok_or(DecodeError::OverLimit("iterations", iterations))?,
            salt: fields.bytes()?,
            stored_key: read_array(fields)?,
            server_key: read_array(fields)?,
        })
    }
}

fn salted(password: &str, salt: &[u8], iterations: u32) -> hmac::Key {
    let iterations = NonZeroU32::new(iterations).expect("it is checked when it is read");
    let mut salted = [0; 32];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, salt, password.as_bytes(), &mut salted);
    hmac::Key::new(hmac::HMAC_SHA256, &salted)
}

fn array(bytes: &[u8]) -> [u8; 32] {
    bytes.try_into().expect("SHA-256 has 32 bytes")
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;

    /// A password whose hashes cost little.
    pub(crate) fn cheap(password: &str) -> Password {
        Password::hash(password, HashCost { bcrypt: 4 }, [[1; 16], [2; 16]]).unwrap()
    }

    #[test]
    fn only_the_password_itself_is_accepted() {
        for password in ["correct", "", "päß wörd", &"x".repeat(PASSWORD_BYTES_MAX)] {
            let both = cheap(password);
            let of_etcd = Password::of_bcrypt(both.bcrypt().unwrap().to_owned());
            for stored in [both, of_etcd] {
                assert!(stored.verify(password), "{password}");
                assert!(
                    !stored.verify("wrong")
                        && !stored.verify(&password.to_uppercase()) | password.is_empty()
                );
            }
        }
        let long = "x".repeat(PASSWORD_BYTES_MAX + 1);
        assert_eq!(Password::hash(&long, HashCost::default(), [[0; 16]; 2]), None);
        assert!(!format!("{:?}", cheap("hidden")).contains("hidden"));
    }

    /// The example of RFC 7677: the client's proof follows from the stored keys alone.
    #[test]
    fn the_keys_are_those_of_scram() {
        let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let scram = Scram::of("pencil", salt.into(), 4096);
        let message = "n=user,r=rOprNGfwEbeRWgbNEkqO,\
                       r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                       s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws,\
                       r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let proof = STANDARD.decode("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=").unwrap();
        let server = scram.check_proof(message.as_bytes(), &array(&proof)).unwrap();
        assert_eq!(STANDARD.encode(server), "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        assert_eq!(scram.check_proof(&message.as_bytes()[1..], &array(&proof)), None);
    }

    #[test]
    fn a_name_without_keys_looks_like_a_user() {
        let mut accounts = Accounts::default();
        let add = crate::Change::AddUser { name: "ann".into(), password: Some(cheap("secret")) };
        accounts.carry_out(&add).unwrap();
        let [ann, bob, eve] = ["ann", "bob", "eve"].map(|name| accounts.scram_of(name));
        assert!(ann.verify("secret") && !bob.verify("secret") && !bob.verify(""));
        assert_eq!((bob.iterations(), bob.salt().len()), (ann.iterations(), ann.salt().len()));
        assert_eq!(bob.salt(), accounts.scram_of("bob").salt());
        assert_ne!(bob.salt(), eve.salt());
    }
}
