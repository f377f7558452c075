//! Issues tokens after a login, and knows those that a node has seen.

use crate::Live;
use crate::jwt::{Claims, JwtKey};
use crate::limits::{TOKENS_KNOWN_MAX, UNSEEN_TOKEN_MAX};
use parking_lot::RwLock;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use synod_auth::{Settings, Token, TokenKey};

/// What kind of token a login returns. A node accepts no other.
#[derive(Clone, Debug)]
pub enum TokenKind {
    /// Signed with a secret of the cluster, and valid until this long after its last use.
    Simple(Live<Duration>),
    /// A JSON Web Token, and how long it is valid.
    Jwt(Arc<JwtKey>, Duration),
}

impl Default for TokenKind {
    /// As in etcd.
    fn default() -> Self {
        Self::Simple(Duration::from_secs(300).into())
    }
}

/// A token that was valid when it was seen first.
#[derive(Debug)]
struct Session {
    user: Arc<str>,
    login: Login,
    /// The last second since 1970 in which it is valid.
    until: AtomicU64,
}

/// When a user logged in.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Login {
    /// At this version of the accounts.
    Version(u64),
    /// At this auth revision of etcd. As in etcd, any later change of a user ends it: only nodes know which
    /// user a change concerned.
    Revision(u64),
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct Tokens {
    kind: TokenKind,
    known: RwLock<Known>,
}

#[derive(Debug, Default)]
struct Known {
    /// Signs the tokens; drawn with the first user.
    secret: [u8; 32],
    recent: HashMap<String, Arc<Session>>,
    /// Dropped as a whole once `recent` is full.
    older: HashMap<String, Arc<Session>>,
}

impl Tokens {
    pub(crate) fn new(kind: TokenKind) -> Self {
        Self { kind, known: RwLock::default() }
    }

    /// Returns a token for a user who has just logged in; `None` if this node can only verify tokens. `now` is in
    /// seconds since 1970, and `nonce` keeps two logins of one second apart.
    pub(crate) fn issue(
        &self,
        user: &str,
        settings: &Settings,
        now: u64,
        nonce: [u8; 8],
    ) -> Option<String> {
        let (user, version) = (user.to_owned(), settings.version);
        match &self.kind {
            TokenKind::Simple(_) => {
                let token = Token { user, version, issued_at: now };
                Some(TokenKey::new(&settings.token_secret).sign(&token, nonce))
            }
            TokenKind::Jwt(key, ttl) => key.issue(&Claims {
                user,
                revision: settings.revision,
                version: Some(version),
                expires: Some(now.saturating_add(ttl.as_secs())),
            }),
        }
    }

    /// Returns who sent a token, and a version of the accounts at which it was valid; `None` if it is not valid any
    /// more, or never was. `now` is in seconds since 1970.
    pub(crate) fn find(
        &self,
        text: &str,
        settings: &Settings,
        now: u64,
    ) -> Option<(Arc<str>, u64)> {
        let known = self.known.read();
        let is_same = known.secret == settings.token_secret;
        let session = known.recent.get(text).or_else(|| known.older.get(text)).cloned();
        drop(known);
        let session = match session.filter(|_| is_same) {
            Some(session) => session,
            None => self.remember(text, self.read(text, settings, now)?, settings),
        };
        let until = session.until.load(Ordering::Relaxed);
        if until < now {
            return None;
        }
        if let TokenKind::Simple(ttl) = &self.kind {
            let renewed = now.saturating_add(ttl.get().as_secs());
            // Written once a second, because every request comes by here.
            if until < renewed {
                session.until.store(renewed, Ordering::Relaxed);
            }
        }
        let version = match session.login {
            Login::Version(version) => version,
            Login::Revision(revision) if revision >= settings.revision => settings.version,
            Login::Revision(_) => return None,
        };
        Some((Arc::clone(&session.user), version))
    }

    /// Verifies a token that this node does not know.
    fn read(&self, text: &str, settings: &Settings, now: u64) -> Option<Session> {
        match &self.kind {
            TokenKind::Simple(ttl) => {
                let token = TokenKey::new(&settings.token_secret).verify(text)?;
                let is_new = now.saturating_sub(token.issued_at) <= UNSEEN_TOKEN_MAX.as_secs();
                is_new.then(|| Session {
                    user: token.user.into(),
                    login: Login::Version(token.version),
                    until: AtomicU64::new(now.saturating_add(ttl.get().as_secs())),
                })
            }
            TokenKind::Jwt(key, _) => {
                let Claims { user, revision, version, expires } = key.read(text, now)?;
                Some(Session {
                    user: user.into(),
                    login: version.map_or(Login::Revision(revision), Login::Version),
                    until: AtomicU64::new(expires.map_or(u64::MAX, |expires| expires - 1)),
                })
            }
        }
    }

    fn remember(&self, text: &str, session: Session, settings: &Settings) -> Arc<Session> {
        let session = Arc::new(session);
        let mut known = self.known.write();
        if known.secret != settings.token_secret {
            *known = Known { secret: settings.token_secret, ..Known::default() };
        }
        if known.recent.len() >= TOKENS_KNOWN_MAX / 2 {
            known.older = std::mem::take(&mut known.recent);
        }
        known.recent.insert(text.to_owned(), Arc::clone(&session));
        session
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: u64 = 300;

    fn settings() -> Settings {
        Settings { token_secret: [7; 32], version: 3, revision: 2, ..Settings::default() }
    }

    fn simple() -> Tokens {
        Tokens::new(TokenKind::Simple(Duration::from_secs(TTL).into()))
    }

    fn jwt() -> Tokens {
        let key = JwtKey::new("HS256", None, Some(b"secret")).unwrap();
        Tokens::new(TokenKind::Jwt(Arc::new(key), Duration::from_secs(TTL)))
    }

    #[test]
    fn a_simple_token_in_use_never_expires_and_an_idle_one_does() {
        let (tokens, start) = (simple(), 1000);
        let token = tokens.issue("ann", &settings(), start, [0; 8]).unwrap();
        for now in (0..100).map(|step| start + step * TTL) {
            assert_eq!(tokens.find(&token, &settings(), now), Some(("ann".into(), 3)));
        }
        let last = start + 99 * TTL;
        assert!(tokens.find(&token, &settings(), last + TTL + 1).is_none());
    }

    #[test]
    fn a_token_may_be_valid_for_ever() {
        let key = JwtKey::new("HS256", None, Some(b"secret")).unwrap();
        for kind in
            [TokenKind::Simple(Duration::MAX.into()), TokenKind::Jwt(Arc::new(key), Duration::MAX)]
        {
            let tokens = Tokens::new(kind);
            let token = tokens.issue("ann", &settings(), 1000, [0; 8]).unwrap();
            for now in [1000, 2000] {
                assert!(tokens.find(&token, &settings(), now).is_some());
            }
        }
    }

    #[test]
    fn another_node_accepts_a_simple_token_for_a_day() {
        let token = simple().issue("ann", &settings(), 1000, [0; 8]).unwrap();
        let day = UNSEEN_TOKEN_MAX.as_secs();
        assert!(simple().find(&token, &settings(), 1000 + day).is_some());
        assert!(simple().find(&token, &settings(), 1001 + day).is_none());
        let foreign = Settings { token_secret: [8; 32], ..settings() };
        assert!(simple().find(&token, &foreign, 1000).is_none());
    }

    #[test]
    fn a_new_secret_ends_what_was_known() {
        let tokens = simple();
        let token = tokens.issue("ann", &settings(), 1000, [0; 8]).unwrap();
        assert!(tokens.find(&token, &settings(), 1000).is_some());
        let other = Settings { token_secret: [8; 32], ..settings() };
        assert!(tokens.find(&token, &other, 1000).is_none());
    }

    #[test]
    fn a_json_web_token_expires_even_in_use() {
        let (here, there) = (jwt(), jwt());
        let token = here.issue("ann", &settings(), 1000, [0; 8]).unwrap();
        for tokens in [&here, &there] {
            for now in 1000..1000 + TTL {
                assert_eq!(tokens.find(&token, &settings(), now), Some(("ann".into(), 3)));
            }
            assert!(tokens.find(&token, &settings(), 1000 + TTL).is_none());
        }
        assert!(simple().find(&token, &settings(), 1000).is_none());
    }

    /// A program that issues tokens knows the auth revision, but not Synod's versions.
    #[test]
    fn a_change_of_users_ends_tokens_of_other_issuers() {
        let tokens = jwt();
        let TokenKind::Jwt(key, _) = &tokens.kind else { unreachable!() };
        let claims = Claims { user: "ann".into(), revision: 2, version: None, expires: None };
        let token = key.issue(&claims).unwrap();
        assert_eq!(tokens.find(&token, &settings(), 1000), Some(("ann".into(), 3)));
        let changed = Settings { version: 4, revision: 3, ..settings() };
        assert_eq!(tokens.find(&token, &changed, 1000), None);
    }
}
