//! The tokens of `synod join`, and what the cluster remembers of them. Pure.

use crate::limits::{TOKEN_LIFETIME_MAX, TOKEN_USES_MAX, TOKENS_MAX};
use crate::{Error, sha256};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

const PREFIX: &str = "synod1-";
const FINGERPRINT_BYTES: usize = 32;
pub(crate) const SECRET_BYTES: usize = 16;

/// `synod1-FINGERPRINT-SECRET@HOST:PORT`, or `synod1-SECRET@HOST:PORT`.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinToken {
    /// The [`crate::fingerprint`] of the CA for clients, by which the new machine recognizes the cluster. `None` if the operator
    /// brings the certificates.
    pub fingerprint: Option<String>,
    /// What the cluster recognizes the new machine by.
    pub secret: String,
    /// The client address of a member.
    pub address: String,
}

impl fmt::Display for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fingerprint = self.fingerprint.as_ref().map(|it| format!("{it}-")).unwrap_or_default();
        write!(f, "{PREFIX}{fingerprint}{}@{}", self.secret, self.address)
    }
}

impl FromStr for JoinToken {
    type Err = &'static str;

    /// Ignores white space, which mail and terminals add to a long line.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse(&text.split_whitespace().collect::<String>()).ok_or(
            "this is not a whole token: copy all of synod1-...@HOST:PORT, as `synod init` or `synod member \
             invite` prints it",
        )
    }
}

fn parse(text: &str) -> Option<JoinToken> {
    let (numbers, address) = text.strip_prefix(PREFIX)?.split_once('@')?;
    address.rsplit_once(':')?.1.parse::<u16>().ok()?;
    let digits = |text: &str, bytes: usize| {
        let is_valid = text.len() == 2 * bytes && text.bytes().all(|it| it.is_ascii_hexdigit());
        is_valid.then(|| text.to_ascii_lowercase())
    };
    let (fingerprint, secret) = match numbers.split_once('-') {
        Some((fingerprint, secret)) => (Some(digits(fingerprint, FINGERPRINT_BYTES)?), secret),
        None => (None, numbers),
    };
    Some(JoinToken {
        fingerprint,
        secret: digits(secret, SECRET_BYTES)?,
        address: address.to_owned(),
    })
}

/// What a token allows.
#[derive(Clone, Copy, Debug)]
pub struct Invitation {
    /// How many machines may join.
    pub uses: u32,
    /// For how long.
    pub lifetime: Duration,
    /// Whether they join without a vote.
    pub is_learner: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Issued {
    secret_hash: String,
    expires_at: u64,
    uses: usize,
    used_by: BTreeSet<String>,
    is_learner: bool,
    /// The administrator who has created it. Release 0.5 did not store that.
    owner: Option<String>,
}

impl Issued {
    fn is_used_up(&self) -> bool {
        self.used_by.len() >= self.uses
    }
}

/// The newest tokens. Those that have ended stay for a while, so that a refusal can give the reason. Times are in seconds since 1970.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Tokens(Vec<Issued>);

impl Tokens {
    /// Remembers a new token.
    ///
    /// # Errors
    /// It exceeds a limit.
    pub fn add(
        &mut self,
        secret: &str,
        invitation: Invitation,
        owner: &str,
        now: u64,
    ) -> Result<(), Error> {
        let Invitation { uses, lifetime, is_learner } = invitation;
        let lifetimes = Duration::from_secs(1)..=TOKEN_LIFETIME_MAX;
        if !(1..=TOKEN_USES_MAX).contains(&uses) || !lifetimes.contains(&lifetime) {
            return Err(Error::Refused(format!(
                "a token admits 1 to {TOKEN_USES_MAX} machines, and lasts from 1s to {}h",
                TOKEN_LIFETIME_MAX.as_secs() / 3600
            )));
        }
        if self.0.len() >= TOKENS_MAX {
            let ended = self.0.iter().position(|it| it.expires_at <= now || it.is_used_up());
            let text = format!("{TOKENS_MAX} tokens are valid: use one, or wait until one expires");
            self.0.remove(ended.ok_or(Error::Refused(text))?);
        }
        self.0.push(Issued {
            secret_hash: sha256(secret.as_bytes()),
            expires_at: now + lifetime.as_secs(),
            uses: uses as usize,
            used_by: BTreeSet::new(),
            is_learner,
            owner: Some(owner.to_owned()),
        });
        Ok(())
    }

    /// Whether this user has created one of the tokens.
    pub(crate) fn has_one_of(&self, user: &str) -> bool {
        self.0.iter().any(|token| token.owner.as_deref() == Some(user))
    }

    /// Revokes the tokens of a deleted user, and those whose owner is unknown, which may be that user's.
    pub fn revoke_those_of(&mut self, user: &str) {
        self.0.retain(|token| token.owner.as_ref().is_some_and(|owner| owner != user));
    }

    /// Counts a use, unless the same `machine` has used the token before. Returns whether it joins as a learner.
    ///
    /// # Errors
    /// The token is unknown, has expired or is used up, or its owner is no administrator any more.
    pub fn redeem(
        &mut self,
        secret: &str,
        machine: &[u8],
        is_administrator: impl Fn(&str) -> bool,
        now: u64,
    ) -> Result<bool, Error> {
        let (hash, machine) = (sha256(secret.as_bytes()), sha256(machine));
        let reason = match self.0.iter_mut().find(|it| it.secret_hash == hash) {
            None => "is wrong, or a rotation of the CAs or the deletion of a user has revoked it",
            Some(Issued { owner: Some(owner), .. }) if !is_administrator(owner) => {
                "is of a user who is no administrator any more"
            }
            Some(token) if token.expires_at <= now => "has expired",
            Some(token) if token.is_used_up() && !token.used_by.contains(&machine) => "is used up",
            Some(token) => {
                token.used_by.insert(machine);
                return Ok(token.is_learner);
            }
        };
        Err(Error::Refused(format!("the token {reason}: `synod member invite` prints a new one")))
    }
}
