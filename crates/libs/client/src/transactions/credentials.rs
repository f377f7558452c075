//! Logins to key spaces, and their tokens.

use super::{pb, service};
use crate::{Call, Fate};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use synod_api::outcome;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

/// Part of the server's text for a login to a key space that needs none.
const NO_LOGIN_NEEDED: &str = "authentication is not enabled";

/// What a client can prove besides its own user.
#[derive(Clone, Default)]
pub(super) struct Credentials {
    by_key_space: BTreeMap<String, Proof>,
    pub(super) znode_digests: Vec<String>,
}

#[derive(Clone)]
enum Proof {
    User(Arc<User>),
    Token(String),
}

struct User {
    login: pb::AuthenticateRequest,
    token: Mutex<Option<String>>,
}

/// Shows no secrets.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.by_key_space.keys()).finish()
    }
}

impl Credentials {
    pub(super) fn add_user(&mut self, key_space: String, name: String, password: String) {
        let login = pb::AuthenticateRequest { key_space: key_space.clone(), name, password };
        let user = User { login, token: Mutex::default() };
        self.by_key_space.insert(key_space, Proof::User(Arc::new(user)));
    }

    pub(super) fn add_token(&mut self, key_space: String, token: String) {
        self.by_key_space.insert(key_space, Proof::Token(token));
    }

    /// Returns the tokens for these key spaces, and logs in where one is missing.
    pub(super) async fn tokens(
        &self,
        call: &Call,
        key_spaces: &BTreeSet<&str>,
    ) -> Result<Vec<pb::Credentials>, Status> {
        let mut tokens = Vec::new();
        for &key_space in key_spaces {
            let token = match self.by_key_space.get(key_space) {
                Some(Proof::User(user)) => user.token(call).await?,
                Some(Proof::Token(token)) => Some(token.clone()),
                None => None,
            };
            tokens
                .extend(token.map(|token| pb::Credentials { key_space: key_space.into(), token }));
        }
        Ok(tokens)
    }

    /// Forgets the tokens that a refusal may mean. Returns whether another login can help.
    pub(super) fn forget(&self, sent: &[pb::Credentials], status: &Status) -> bool {
        if status.code() != Code::Unauthenticated {
            return false;
        }
        let mut helps = false;
        for refused in sent.iter().filter(|it| status.message().contains(&it.key_space)) {
            if let Some(Proof::User(user)) = self.by_key_space.get(&refused.key_space) {
                user.known().take_if(|known| *known == refused.token);
                helps = true;
            }
        }
        helps
    }
}

impl User {
    /// Returns the token, or logs in. `None` if the key space needs no login.
    async fn token(&self, call: &Call) -> Result<Option<String>, Status> {
        let known = self.known().clone();
        if known.is_some() {
            return Ok(known);
        }
        let token = match service(call).authenticate(call.request(self.login.clone())).await {
            Ok(response) => Some(response.into_inner().token),
            Err(status) if status.message().contains(NO_LOGIN_NEEDED) => None,
            Err(status) => return Err(without_effect(status)),
        };
        self.known().clone_from(&token);
        Ok(token)
    }

    fn known(&self) -> MutexGuard<'_, Option<String>> {
        self.token.lock()
    }
}

/// A login changes nothing, so its failure leaves the request that needed it certainly not done.
fn without_effect(status: Status) -> Status {
    if Fate::of(&status) != Fate::MaybeDone {
        return status;
    }
    let mut not_done = Status::unavailable(status.message());
    not_done.metadata_mut().insert(outcome::KEY, MetadataValue::from_static(outcome::REFUSED));
    // The source tells the client to replace a broken connection.
    not_done.set_source(Arc::new(status));
    not_done
}
