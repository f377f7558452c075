//! The one way by which client protocols reach the cluster: it decides who may do what.
//!
//! A protocol passes on what a request says of its user ([`Credentials`]) and gets an [`Access`], which has
//! the calls of a [`Backend`] and refuses those that the user has no right to. So no protocol can forget a check.

use crate::access::{Access, denied};
use crate::confirmations::Confirmations;
use crate::diagnosis_logins::DiagnosisLogins;
use crate::limits::{DIAGNOSIS_LOGIN_PATIENCE, KEY_SPACES_KNOWN_MAX, RIGHTS_TIMEOUT};
use crate::lines::Crowded;
use crate::logins::Logins;
use crate::tokens::{TokenKind, Tokens};
use crate::{
    Audit, Backend, Context, Failure, Live, Refused, SharedAccounts, SharedAlarms, SharedBackend,
};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use synod_auth::{Caller, Denied, HashCost, Scram, ScramHash, Settings, TokenKey};
use synod_consensus::GroupId;
use tokio::time::{Instant, timeout};

/// How logins are treated.
#[derive(Clone, Debug, Default)]
pub struct LoginOptions {
    /// What a login returns.
    pub tokens: TokenKind,
    /// What hashing a new password costs.
    pub hash_cost: Live<HashCost>,
}

impl LoginOptions {
    /// The options for a team's key space. A JSON Web Token says nothing of the key space: those of its administrator would be
    /// valid for the cluster.
    #[must_use]
    pub fn for_key_space(&self) -> Self {
        let tokens = match &self.tokens {
            TokenKind::Jwt(..) => TokenKind::default(),
            simple @ TokenKind::Simple(_) => simple.clone(),
        };
        Self { tokens, ..self.clone() }
    }
}

/// See the module's documentation. Clones share what they remember.
#[derive(Clone)]
pub struct AccessControl(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    pub(crate) backend: SharedBackend,
    pub(crate) accounts: SharedAccounts,
    pub(crate) alarms: SharedAlarms,
    logins: Logins,
    pub(crate) diagnosis_logins: DiagnosisLogins,
    tokens: Tokens,
    options: LoginOptions,
    /// Those of teams' key spaces that transactions have used.
    key_spaces: Mutex<BTreeMap<GroupId, AccessControl>>,
    audit: Audit,
    pub(crate) started: Instant,
    pub(crate) confirmations: Confirmations,
}

impl fmt::Debug for AccessControl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AccessControl({:?})", self.0.accounts)
    }
}

/// What a request says of its user.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Credentials<'a> {
    /// A token of [`AccessControl::log_in`]. It counts more than a certificate.
    pub token: Option<&'a str>,
    /// The common name of a certificate that was verified.
    pub certificate: Option<&'a Arc<str>>,
}

impl<B: Backend> From<B> for AccessControl {
    /// With etcd's options.
    fn from(backend: B) -> Self {
        Self::new(Arc::new(backend), LoginOptions::default(), Audit::default())
    }
}

impl AccessControl {
    /// Decides on the access to `backend`.
    ///
    /// # Panics
    /// If the operating system has no random numbers.
    #[must_use]
    pub fn new(backend: SharedBackend, options: LoginOptions, audit: Audit) -> Self {
        let random = || draw().expect("the operating system has random numbers");
        Self(Arc::new(Shared {
            accounts: backend.accounts(),
            alarms: backend.alarms(),
            backend,
            logins: Logins::new(&random()),
            diagnosis_logins: DiagnosisLogins::new(&random()),
            tokens: Tokens::new(options.tokens.clone()),
            options,
            key_spaces: Mutex::default(),
            audit,
            started: Instant::now(),
            confirmations: Confirmations::default(),
        }))
    }

    /// What hashing a new password costs.
    #[must_use]
    pub fn hash_cost(&self) -> HashCost {
        self.0.options.hash_cost.get()
    }

    /// The audit log, for the protocols.
    #[must_use]
    pub fn audit(&self) -> &Audit {
        &self.0.audit
    }

    /// The time by which protocols check signatures; see [`synod_clock::ClusterClock::clients_time`].
    #[must_use]
    pub fn clients_time(&self) -> Duration {
        self.0.backend.environment().clock.clients_time()
    }

    /// The access of this node itself, for what needs no user: its state, its metrics, and the
    /// consequences of a request that was allowed.
    #[must_use]
    pub fn as_node(&self, context: Context) -> Access {
        Access::new(self.clone(), context, Caller::Node)
    }

    /// The access of a caller whom a member has admitted. `caller` must never come from a client.
    #[must_use]
    pub fn on_behalf_of(&self, context: Context, caller: Caller) -> Access {
        Access::new(self.clone(), context, caller)
    }

    /// The access of a client. One with an invalid token is refused by whatever needs a user.
    #[must_use]
    pub fn admit(&self, context: Context, credentials: Credentials<'_>) -> Access {
        let caller = match credentials {
            Credentials { token: Some(token), .. } => {
                let session = {
                    let accounts = self.0.accounts.read();
                    self.0.tokens.find(token, accounts.settings(), self.unix_seconds())
                };
                match session {
                    Some((user, version)) => Caller::User(user, Some(version)),
                    None => Caller::Unknown,
                }
            }
            Credentials { certificate: Some(name), .. } => Caller::User(Arc::clone(name), None),
            Credentials { token: None, certificate: None } => Caller::Nobody,
        };
        Access::new(self.clone(), context, caller)
    }

    /// Verifies a password, and returns a token.
    ///
    /// # Errors
    /// [`Denied::WrongLogin`], [`Denied::NotEnabled`], [`Denied::VerifiesOnly`], or whatever kept the node from
    /// knowing the users.
    pub async fn log_in(
        &self,
        name: &str,
        password: &str,
        from: Option<IpAddr>,
    ) -> Result<String, Failure> {
        self.0.backend.confirm_accounts().await?;
        self.log_in_confirmed(name, password, from).await
    }

    /// Like [`AccessControl::log_in`]. Without a majority it goes by the passwords that this member knows, and returns a token
    /// that serves only [a diagnosis](Access::for_diagnosis).
    ///
    /// # Errors
    /// As [`AccessControl::log_in`].
    pub async fn log_in_for_diagnosis(
        &self,
        name: &str,
        password: &str,
        from: Option<IpAddr>,
    ) -> Result<String, Failure> {
        let confirmed = timeout(DIAGNOSIS_LOGIN_PATIENCE, self.0.backend.confirm_accounts()).await;
        if matches!(confirmed, Ok(Ok(()))) || self.0.accounts.open_check().is_some() {
            return self.log_in_confirmed(name, password, from).await;
        }
        let settings = self.verify(name, password, from).await?;
        let caller = Caller::User(name.into(), Some(settings.version));
        Ok(self.0.diagnosis_logins.issue(caller, draw()?))
    }

    async fn log_in_confirmed(
        &self,
        name: &str,
        password: &str,
        from: Option<IpAddr>,
    ) -> Result<String, Failure> {
        if self.0.accounts.open_check().is_some() {
            return Err(denied(Denied::NotEnabled));
        }
        let settings = self.verify(name, password, from).await?;
        let token = self.0.tokens.issue(name, &settings, self.unix_seconds(), draw()?);
        token.ok_or_else(|| denied(Denied::VerifiesOnly))
    }

    /// Verifies a password for a protocol whose connections stay who they are. The access ends with the password.
    /// The right password of a user also counts while authentication is disabled, so that the connection works on
    /// after it is enabled.
    ///
    /// # Errors
    /// As [`AccessControl::log_in`].
    pub async fn log_in_as(
        &self,
        context: Context,
        name: &str,
        password: &str,
        from: Option<IpAddr>,
    ) -> Result<Access, Failure> {
        self.0.backend.confirm_accounts().await?;
        let settings = self.verify(name, password, from).await?;
        let caller = Caller::User(name.into(), Some(settings.version));
        Ok(Access::new(self.clone(), context, caller))
    }

    /// Verifies the credentials of HTTP's scheme Basic (RFC 7617) by the passwords that this member knows, so that monitors also
    /// work without a majority.
    ///
    /// # Errors
    /// [`Denied::WrongLogin`], or too many logins wait.
    pub async fn log_in_monitor(
        &self,
        context: Context,
        credentials: &str,
        from: Option<IpAddr>,
    ) -> Result<Access, Failure> {
        let decoded = STANDARD.decode(credentials).unwrap_or_default();
        let text = String::from_utf8(decoded).unwrap_or_default();
        let (name, password) = text.split_once(':').ok_or(denied(Denied::WrongLogin))?;
        let settings = self.verify(name, password, from).await?;
        Ok(Access::new(self.clone(), context, Caller::User(name.into(), Some(settings.version))))
    }

    /// Returns a function that replaces names by numbers: see [`TokenKey::pseudonym`].
    pub fn pseudonyms(&self) -> impl Fn(&str) -> u64 + Send + use<> {
        let key = TokenKey::new(&self.0.accounts.read().settings().token_secret);
        move |name| key.pseudonym(name)
    }

    /// The keys for the first step of a login by SCRAM: see [`synod_auth::Accounts::scram_of`].
    ///
    /// # Errors
    /// Group 0 cannot confirm the users.
    pub async fn scram_of(&self, name: &str, hash: ScramHash) -> Result<Scram, Failure> {
        self.0.backend.confirm_accounts().await?;
        Ok(self.0.accounts.read().scram_of(name, hash))
    }

    /// Whether a user has a password without SCRAM keys for this hash. Only the operator may learn this.
    #[must_use]
    pub fn lacks_scram_keys(&self, name: &str, hash: ScramHash) -> bool {
        let accounts = self.0.accounts.read();
        let password = accounts.user(name).and_then(|user| user.password.as_ref());
        password.is_some_and(|password| password.scram(hash).is_none())
    }

    /// Like [`AccessControl::log_in_as`], for the last step of SCRAM: see [`Scram::check_proof`]. Also returns the server's
    /// signature.
    ///
    /// # Errors
    /// As [`AccessControl::log_in`].
    pub async fn log_in_by_proof(
        &self,
        context: Context,
        name: &str,
        hash: ScramHash,
        (signed, proof): (&[u8], &[u8]),
        from: Option<IpAddr>,
    ) -> Result<(Access, Vec<u8>), Failure> {
        // By the present keys: the password may have changed since the first step.
        let check = || {
            let accounts = self.0.accounts.read();
            let signature = accounts.scram_of(name, hash).check_proof(signed, proof)?;
            Some((signature, accounts.settings().version))
        };
        let checked = self.0.logins.throttled(name, from, check).await;
        match checked.map_err(|Crowded| Failure::Refused(Refused::TooManyRequests))? {
            Some((signature, version)) => {
                let caller = Caller::User(name.into(), Some(version));
                Ok((Access::new(self.clone(), context, caller), signature))
            }
            None if self.0.accounts.open_check().is_some() => Err(denied(Denied::NotEnabled)),
            None => Err(denied(Denied::WrongLogin)),
        }
    }

    /// Verifies a password, and returns the settings with which it was right.
    async fn verify(
        &self,
        name: &str,
        password: &str,
        from: Option<IpAddr>,
    ) -> Result<Settings, Failure> {
        loop {
            let (settings, user) = {
                let accounts = self.0.accounts.read();
                (accounts.settings().clone(), accounts.user(name).cloned())
            };
            if !settings.enabled && user.is_none() {
                return Err(denied(Denied::NotEnabled));
            }
            let verified = self.0.logins.verify(name, user.as_ref(), password, from).await;
            if !verified.map_err(|Crowded| Failure::Refused(Refused::TooManyRequests))? {
                let reason = if settings.enabled { Denied::WrongLogin } else { Denied::NotEnabled };
                return Err(denied(reason));
            }
            let is_current = self.0.accounts.read().user(name) == user.as_ref();
            // The password may have changed meanwhile.
            if is_current {
                return Ok(settings);
            }
        }
    }

    /// Decides on the access to a team's key space as its own port does.
    pub(crate) fn of_key_space(&self, name: &str, group: GroupId, port: SharedBackend) -> Self {
        let mut known = self.0.key_spaces.lock();
        if known.len() >= KEY_SPACES_KNOWN_MAX {
            known.clear();
        }
        let new =
            || Self::new(port, self.0.options.for_key_space(), self.audit().of_key_space(name));
        known.entry(group).or_insert_with(new).clone()
    }

    fn unix_seconds(&self) -> u64 {
        self.0.backend.environment().clock.now_ms() / 1000
    }

    pub(crate) fn now_ms(&self) -> u64 {
        u64::try_from(self.0.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(crate) async fn reach(&self, version: u64) -> Result<(), Failure> {
        if self.0.accounts.version() >= version {
            return Ok(());
        }
        let reached = timeout(RIGHTS_TIMEOUT, self.0.accounts.reach(version)).await;
        reached.map_err(|_| Failure::Refused(Refused::OldRights))
    }
}

/// Random bytes of the operating system.
///
/// # Errors
/// It has none.
pub fn draw<const N: usize>() -> Result<[u8; N], Failure> {
    let mut random = [0; N];
    getrandom::fill(&mut random).map_err(|error| Failure::Fatal(error.to_string()))?;
    Ok(random)
}
