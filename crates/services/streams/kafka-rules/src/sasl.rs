//! The messages of the SASL mechanisms PLAIN (RFC 4616), SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677), on the server's side.
//!
//! This module only reads and writes them. Passwords and proofs are checked where the users are.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::fmt;

/// The longest message, in bytes. It has room for the longest name of a user twice, with every byte escaped.
pub const MESSAGE_BYTES_MAX: usize = 8 * 1024;

/// A way to log in.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mechanism {
    /// The client sends its password.
    Plain,
    /// Each side proves that it knows the password, without sending it.
    ScramSha256,
    /// Like SCRAM-SHA-256, with another hash function.
    ScramSha512,
}

impl Mechanism {
    /// All that are offered.
    pub const ALL: [Self; 3] = [Self::Plain, Self::ScramSha256, Self::ScramSha512];

    /// The name in a handshake.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::ScramSha256 => "SCRAM-SHA-256",
            Self::ScramSha512 => "SCRAM-SHA-512",
        }
    }
}

/// Why a message is refused. The text has nothing of the message, which may hold a password.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BadMessage {
    /// It does not follow the grammar of its mechanism.
    Malformed,
    /// The client wants to act as another user.
    OtherIdentity,
    /// The client requires channel binding.
    ChannelBinding,
    /// The last message of SCRAM belongs to another exchange.
    OtherExchange,
}

impl fmt::Display for BadMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Malformed => "the SASL message is malformed",
            Self::OtherIdentity => {
                "a user cannot act as another one: leave the authorization id empty"
            }
            Self::ChannelBinding => "channel binding is not supported",
            Self::OtherExchange => "the SCRAM message does not continue this login",
        })
    }
}

/// The only message of PLAIN.
pub struct Plain<'a> {
    /// The name of the user.
    pub user: &'a str,
    /// The password.
    pub password: &'a str,
}

impl<'a> Plain<'a> {
    /// Reads the message.
    ///
    /// # Errors
    /// See [`BadMessage`].
    pub fn read(message: &'a [u8]) -> Result<Self, BadMessage> {
        let parts: Vec<_> = text_of(message)?.split('\0').collect();
        let [identity, user, password] = parts[..] else { return Err(BadMessage::Malformed) };
        check_identity(identity, user)?;
        Ok(Self { user, password })
    }
}

/// The first message of SCRAM.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClientFirst {
    user: String,
    nonce: String,
    /// The part about channel binding and the authorization id, which the client's last message repeats.
    header: String,
    /// The rest, which both sides sign.
    bare: String,
}

impl ClientFirst {
    /// Reads the message. Ignores optional extensions.
    ///
    /// # Errors
    /// See [`BadMessage`].
    pub fn read(message: &[u8]) -> Result<Self, BadMessage> {
        Self::read_for(None, message)
    }

    /// Reads the message. If the client has named its user before, as with PostgreSQL, the name in the message is ignored.
    ///
    /// # Errors
    /// See [`BadMessage`].
    pub fn read_for(user: Option<&str>, message: &[u8]) -> Result<Self, BadMessage> {
        let text = text_of(message)?;
        let parts: Vec<_> = text.splitn(3, ',').collect();
        let [binding, identity, bare] = parts[..] else { return Err(BadMessage::Malformed) };
        match binding {
            "n" | "y" => {}
            _ if binding.starts_with("p=") => return Err(BadMessage::ChannelBinding),
            _ => return Err(BadMessage::Malformed),
        }
        let mut attributes = bare.split(',');
        let named = value_of(attributes.next(), "n=").and_then(unescaped);
        let user = user.map_or(named, |it| Ok(it.to_owned()))?;
        let nonce = value_of(attributes.next(), "r=")?.to_owned();
        if !identity.is_empty() {
            check_identity(&unescaped(value_of(Some(identity), "a=")?)?, &user)?;
        }
        Ok(Self { user, nonce, header: format!("{binding},{identity},"), bare: bare.to_owned() })
    }

    /// The name of the user.
    #[must_use]
    pub fn user(&self) -> &str {
        &self.user
    }

    /// Responds with the user's salt. `random` must be drawn for this login: it keeps a proof from being replayed.
    #[must_use]
    pub fn challenge(self, random: &[u8], salt: &[u8], iterations: u32) -> Challenge {
        let nonce = format!("{}{}", self.nonce, STANDARD.encode(random));
        let message = format!("r={nonce},s={},i={iterations}", STANDARD.encode(salt));
        Challenge { first: self, nonce, message }
    }
}

/// A login by SCRAM that waits for the client's proof.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Challenge {
    first: ClientFirst,
    nonce: String,
    message: String,
}

/// What the client's last message claims.
pub struct Proof {
    /// The `AuthMessage` of RFC 5802: the exchange up to the proof.
    pub signed: String,
    /// The `ClientProof`. Its length is not checked yet.
    pub proof: Vec<u8>,
}

impl Challenge {
    /// The name of the user.
    #[must_use]
    pub fn user(&self) -> &str {
        self.first.user()
    }

    /// The server's first message.
    #[must_use]
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Reads the client's last message.
    ///
    /// # Errors
    /// See [`BadMessage`].
    pub fn read_proof(&self, message: &[u8]) -> Result<Proof, BadMessage> {
        let (rest, proof) = text_of(message)?.rsplit_once(",p=").ok_or(BadMessage::Malformed)?;
        let proof = STANDARD.decode(proof).ok();
        let mut attributes = rest.split(',');
        let header = value_of(attributes.next(), "c=")?;
        let nonce = value_of(attributes.next(), "r=")?;
        // Older releases of librdkafka put their own nonce in front once more.
        if header != STANDARD.encode(&self.first.header) || !nonce.ends_with(&self.nonce) {
            return Err(BadMessage::OtherExchange);
        }
        let signed = format!("{},{},{rest}", self.first.bare, self.message);
        Ok(Proof { signed, proof: proof.ok_or(BadMessage::Malformed)? })
    }
}

/// The server's last message of SCRAM.
#[must_use]
pub fn server_final(signature: &[u8]) -> String {
    format!("v={}", STANDARD.encode(signature))
}

fn text_of(message: &[u8]) -> Result<&str, BadMessage> {
    let text = str::from_utf8(message).ok().filter(|text| text.len() <= MESSAGE_BYTES_MAX);
    text.ok_or(BadMessage::Malformed)
}

fn check_identity(identity: &str, user: &str) -> Result<(), BadMessage> {
    if identity.is_empty() || identity == user { Ok(()) } else { Err(BadMessage::OtherIdentity) }
}

fn value_of<'a>(attribute: Option<&'a str>, name: &str) -> Result<&'a str, BadMessage> {
    let value = attribute.and_then(|attribute| attribute.strip_prefix(name));
    value.filter(|value| !value.is_empty()).ok_or(BadMessage::Malformed)
}

/// SCRAM writes `,` and `=` in a name as `=2C` and `=3D`.
fn unescaped(name: &str) -> Result<String, BadMessage> {
    let mut parts = name.split('=');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_at_checked(2) {
            Some(("2C", rest)) => text.extend([",", rest]),
            Some(("3D", rest)) => text.extend(["=", rest]),
            _ => return Err(BadMessage::Malformed),
        }
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_has_a_user_who_acts_as_nobody_else() {
        let read = |message: &'static [u8]| Plain::read(message).map(|it| (it.user, it.password));
        assert_eq!(read(b"\0ann\0secret"), Ok(("ann", "secret")));
        assert_eq!(read(b"ann\0ann\0secret"), Ok(("ann", "secret")));
        assert_eq!(read(b"root\0ann\0secret"), Err(BadMessage::OtherIdentity));
        for malformed in [&b""[..], b"ann\0secret", b"\0ann\0a\0b", b"\0ann\0\xff"] {
            assert_eq!(read(malformed), Err(BadMessage::Malformed));
        }
    }

    #[test]
    fn the_first_message_of_scram_names_the_user() {
        let user = |message: &str| ClientFirst::read(message.as_bytes()).map(|first| first.user);
        assert_eq!(user("n,,n=a=2Cb=3D2C,r=1,x=y").unwrap(), "a,b=2C");
        assert_eq!(user("y,a=ann,n=ann,r=1").unwrap(), "ann");
        assert_eq!(user("n,a=root,n=ann,r=1"), Err(BadMessage::OtherIdentity));
        assert_eq!(user("p=tls-unique,,n=ann,r=1"), Err(BadMessage::ChannelBinding));
        let long = format!("n,,n=ann,r={}", "1".repeat(MESSAGE_BYTES_MAX));
        for malformed in ["", "n,,n=ann", "n,,m=x,n=ann,r=1", "n,,n=a=b,r=1", "n,,n=a=€,r=1", &long]
        {
            assert_eq!(user(malformed), Err(BadMessage::Malformed), "{malformed}");
        }
    }

    #[test]
    fn a_proof_counts_only_for_its_own_exchange() {
        let challenge = ClientFirst::read(b"n,,n=ann,r=C").unwrap().challenge(b"abc", b"def", 4096);
        assert_eq!(challenge.message(), "r=CYWJj,s=ZGVm,i=4096");
        let signed = |rest: &str| {
            let message = format!("{rest},p={}", STANDARD.encode([7; 32]));
            challenge.read_proof(message.as_bytes()).map(|proof| proof.signed)
        };
        assert_eq!(
            signed("c=biws,r=CYWJj").unwrap(),
            "n=ann,r=C,r=CYWJj,s=ZGVm,i=4096,c=biws,r=CYWJj"
        );
        assert!(signed("c=biws,r=CCYWJj").is_ok());
        assert_eq!(signed("c=biws,r=CYWJk"), Err(BadMessage::OtherExchange));
        assert_eq!(signed("c=eSws,r=CYWJj"), Err(BadMessage::OtherExchange));
        assert!(challenge.read_proof(b"c=biws,r=CYWJj,p=*").is_err());
    }
}
