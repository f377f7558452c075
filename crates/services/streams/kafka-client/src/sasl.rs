//! Logging in with SASL: PLAIN (RFC 4616), SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802 and 7677).

use std::fmt;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::{digest, hmac, pbkdf2, rand};
use synod_kafka_wire::ErrorCode;
use synod_kafka_wire::sasl_authenticate::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use synod_kafka_wire::sasl_handshake::{SaslHandshakeRequest, SaslHandshakeResponse};

use crate::Error;
use crate::connection::Connection;

/// With fewer iterations, a false broker could guess the password cheaply; more would take seconds.
const ITERATIONS: RangeInclusive<u32> = 4096..=2_000_000;

/// How a client proves that it has the password.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mechanism {
    /// Never sends the password, and verifies that the broker knows it.
    #[default]
    ScramSha256,
    /// Like SCRAM-SHA-256, with another hash function.
    ScramSha512,
    /// Sends the password.
    Plain,
}

/// A user.
#[derive(Clone)]
pub struct Login {
    /// The name.
    pub user: String,
    /// The password.
    pub password: String,
    /// The mechanism.
    pub mechanism: Mechanism,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Login({:?})", self.user)
    }
}

pub(crate) async fn log_in(connection: &Connection, login: &Login) -> Result<(), Error> {
    let name = match login.mechanism {
        Mechanism::ScramSha256 => "SCRAM-SHA-256",
        Mechanism::ScramSha512 => "SCRAM-SHA-512",
        Mechanism::Plain => "PLAIN",
    };
    let handshake: SaslHandshakeResponse =
        connection.call(SaslHandshakeRequest { mechanism: name.into() }).await?;
    let offered = handshake.mechanisms.join(", ");
    let why = match handshake.error_code {
        ErrorCode::ILLEGAL_SASL_STATE => "the port accepts no SASL login: give no user".to_owned(),
        _ => format!("the broker does not accept SASL {name}; it offers [{offered}]"),
    };
    Error::check(handshake.error_code, Some(&why))?;
    if login.mechanism == Mechanism::Plain {
        return step(connection, format!("\0{}\0{}", login.user, login.password)).await.map(drop);
    }
    let random = rand::generate::<[u8; 18]>(&rand::SystemRandom::new())
        .map_err(|_| Error::Refused("the system has no random numbers".into()))?;
    let scram = Scram { login, nonce: STANDARD.encode(random.expose()) };
    let challenge = step(connection, format!("n,,{}", scram.first())).await?;
    let (response, expected) = scram
        .respond(&challenge)
        .ok_or_else(|| Error::Refused("the broker's SCRAM challenge is invalid".into()))?;
    if step(connection, response).await?.split(',').next() != Some(&expected) {
        return Err(Error::Refused("the broker did not prove that it knows the password".into()));
    }
    Ok(())
}

async fn step(connection: &Connection, message: String) -> Result<String, Error> {
    let response: SaslAuthenticateResponse =
        connection.call(SaslAuthenticateRequest { auth_bytes: message.into() }).await?;
    Error::check(response.error_code, response.error_message.as_deref())?;
    Ok(String::from_utf8_lossy(&response.auth_bytes).into_owned())
}

struct Scram<'a> {
    login: &'a Login,
    nonce: String,
}

impl Scram<'_> {
    /// The client's first message, without its header.
    fn first(&self) -> String {
        format!("n={},r={}", self.login.user.replace('=', "=3D").replace(',', "=2C"), self.nonce)
    }

    /// Returns the client's final message, and the one that the broker must respond with.
    fn respond(&self, challenge: &str) -> Option<(String, String)> {
        let mut fields = challenge.split(',');
        let mut field = |name| fields.next()?.strip_prefix(name);
        let nonce = field("r=").filter(|nonce| nonce.starts_with(&self.nonce))?;
        let salt = STANDARD.decode(field("s=")?).ok()?;
        let iterations = field("i=")?.parse().ok().filter(|count| ITERATIONS.contains(count))?;
        let iterations = NonZeroU32::new(iterations)?;

        let (derivation, mac) = match self.login.mechanism {
            Mechanism::ScramSha256 => (pbkdf2::PBKDF2_HMAC_SHA256, hmac::HMAC_SHA256),
            Mechanism::ScramSha512 => (pbkdf2::PBKDF2_HMAC_SHA512, hmac::HMAC_SHA512),
            Mechanism::Plain => return None,
        };
        let sign = |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(mac, key), text.as_bytes());
        let mut salted = vec![0; mac.digest_algorithm().output_len()];
        pbkdf2::derive(derivation, iterations, &salt, self.login.password.as_bytes(), &mut salted);

        let unproven = format!("c=biws,r={nonce}");
        let transcript = format!("{},{challenge},{unproven}", self.first());
        let client_key = sign(&salted, "Client Key");
        let stored_key = digest::digest(mac.digest_algorithm(), client_key.as_ref());
        let signature = sign(stored_key.as_ref(), &transcript);
        let proof: Vec<u8> =
            client_key.as_ref().iter().zip(signature.as_ref()).map(|(a, b)| a ^ b).collect();
        let verifier = sign(sign(&salted, "Server Key").as_ref(), &transcript);
        let response = format!("{unproven},p={}", STANDARD.encode(proof));
        Some((response, format!("v={}", STANDARD.encode(verifier))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values are from Python's `hashlib` and `hmac`.
    #[test]
    fn scram_proves_the_password_only_to_a_sound_challenge() {
        let (user, password) = ("a,b=c".into(), "secret".into());
        let login = Login { user, password, mechanism: Mechanism::ScramSha256 };
        let scram = Scram { login: &login, nonce: "ours".into() };
        let (response, expected) = scram.respond("r=ourstheirs,s=c2FsdA==,i=4096").unwrap();
        assert_eq!(response, "c=biws,r=ourstheirs,p=A5QbeSL2bq7l8TjOuBQU47zhyKFW4hj8PVjYrc+7l5I=");
        assert_eq!(expected, "v=Ty2v4V6J1/RpHZNCKBQVl0d8wBX8hbAuozVKV0Bvivk=");
        for weak in ["r=other,s=c2FsdA==,i=4096", "r=ourstheirs,s=c2FsdA==,i=1", ""] {
            assert_eq!(scram.respond(weak), None);
        }
    }
}
