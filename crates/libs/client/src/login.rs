//! Logs in with a name and a password, and keeps the token that the cluster gives for them.

use crate::error::{Error, Fate};
use parking_lot::Mutex;
use std::fmt;
use std::time::Duration;
use synod_api::DIAGNOSIS_KEY;
use synod_api::etcdserverpb::AuthenticateRequest;
use synod_api::etcdserverpb::auth_client::AuthClient;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

/// What a request carries to prove its user.
pub(crate) type Token = MetadataValue<Ascii>;

/// The metadata key of a token.
const TOKEN: &str = "token";

/// etcd's texts for a token that has ended, and for a missing one.
const INVALID_TOKEN: &str = "etcdserver: invalid auth token";
const NO_TOKEN: &str = "etcdserver: user name is empty";

/// See the module's documentation.
pub(crate) struct Login {
    name: String,
    password: String,
    /// Tried if `password` is refused.
    fallback: Option<String>,
    /// Whether a token that only serves a diagnosis is better than none.
    is_for_diagnosis: bool,
    token: Mutex<Option<Token>>,
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Login({})", self.name)
    }
}

impl Login {
    pub(crate) fn new(name: String, password: String, fallback: Option<String>) -> Self {
        Self { name, password, fallback, is_for_diagnosis: false, token: Mutex::default() }
    }

    pub(crate) fn for_diagnosis(&self) -> Self {
        let same = Self::new(self.name.clone(), self.password.clone(), self.fallback.clone());
        Self { is_for_diagnosis: true, ..same }
    }

    /// Returns the token, or logs in. `None` if the cluster needs no login, as with etcd's clients.
    pub(crate) async fn token(
        &self,
        channel: &Channel,
        timeout: Duration,
    ) -> Result<Option<Token>, (Fate, Error)> {
        let known = self.known().clone();
        if known.is_some() {
            return Ok(known);
        }
        let authenticate = |password: &String| {
            let (name, password) = (self.name.clone(), password.clone());
            let mut request = Request::new(AuthenticateRequest { name, password });
            request.set_timeout(timeout);
            if self.is_for_diagnosis {
                request.metadata_mut().insert(DIAGNOSIS_KEY, MetadataValue::from_static("1"));
            }
            let mut client = AuthClient::new(channel.clone());
            async move { client.authenticate(request).await }
        };
        let answer = match (authenticate(&self.password).await, &self.fallback) {
            (Err(status), Some(fallback)) if status.code() == Code::InvalidArgument => {
                authenticate(fallback).await
            }
            (answer, _) => answer,
        };
        let token = match answer {
            Ok(answer) => MetadataValue::try_from(answer.into_inner().token).ok(),
            Err(status) if status.message() == "etcdserver: authentication is not enabled" => None,
            Err(status) => {
                // A login changes nothing.
                return Err(match Fate::of(&status) {
                    Fate::Refused => (Fate::Refused, Error::refused(&status)),
                    _ => (Fate::NotDone, Error::Unavailable(crate::client::describe(&status))),
                });
            }
        };
        self.known().clone_from(&token);
        Ok(token)
    }

    /// Forgets a token that a member does not accept any more. Returns whether another one may help.
    pub(crate) fn forget(&self, refused: &Option<Token>, status: &Status) -> bool {
        // The Lock and Election services keep only the text.
        let is_invalid =
            status.code() == Code::Unauthenticated || status.message() == INVALID_TOKEN;
        let is_expired = is_invalid && refused.is_some();
        // While nobody needed a login, there was no token.
        let is_needed = status.message() == NO_TOKEN && refused.is_none();
        if is_expired || is_needed {
            self.known().take_if(|known| Some(&*known) == refused.as_ref());
        }
        is_expired || is_needed
    }

    /// The same for a watch that a member has ended with this reason.
    pub(crate) fn forget_after_watch(&self, reason: &str) -> bool {
        let helps = reason.ends_with(INVALID_TOKEN) || reason.ends_with(NO_TOKEN);
        self.known().take_if(|_| helps);
        helps
    }

    fn known(&self) -> parking_lot::MutexGuard<'_, Option<Token>> {
        self.token.lock()
    }
}

/// Adds a token to every request.
#[derive(Clone, Debug)]
pub struct AddToken(pub(crate) Option<Token>);

impl AddToken {
    pub(crate) fn add_to<M>(&self, request: &mut Request<M>) {
        if let Some(token) = &self.0 {
            request.metadata_mut().insert(TOKEN, token.clone());
        }
    }
}

impl tonic::service::Interceptor for AddToken {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        self.add_to(&mut request);
        Ok(request)
    }
}
