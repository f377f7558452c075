//! Sends requests: chooses the member, the timeout and the number of attempts.

use crate::attempts::{Attempts, Progress};
use crate::balance::Balancer;
use crate::call::{Call, Kind};
use crate::clock;
use crate::dial::{Dial, Plain, endpoint, root_cause};
use crate::error::{Error, Fate, is_overload, is_transport};
use crate::login::{Login, Token};
use crate::options::{Options, RETRY_PAUSE, RETRY_PAUSE_MAX};
use parking_lot::{Mutex, MutexGuard};
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use synod_balance::Policy;
use tokio::time::{Instant, timeout_at};
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

/// A client of a cluster. Clones share connections.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
    login: Option<Arc<Login>>,
}

struct Shared {
    members: Vec<Member>,
    balance: Mutex<Balancer>,
    dial: Box<dyn Dial>,
    options: Options,
    runtime: tokio::runtime::Handle,
}

struct Member {
    address: String,
    /// Locked while connecting, so that at most one attempt waits for a member that hangs.
    connection: tokio::sync::Mutex<Option<Channel>>,
    /// The number of connections made so far, which is the number of the current one.
    dialled: AtomicU64,
}

/// A connection to one member, for one attempt.
#[derive(Clone)]
struct MemberConnection {
    member: usize,
    number: u64,
    channel: Channel,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let addresses = self.shared.members.iter().map(|member| &member.address);
        f.debug_list().entries(addresses).finish()
    }
}

/// The member that was asked first has something to do as long as this lives.
struct FirstMember<'a> {
    client: &'a Client,
    member: usize,
}

impl Drop for FirstMember<'_> {
    fn drop(&mut self) {
        self.client.balance().finish(self.member);
    }
}

impl Client {
    /// Creates a client of these endpoints, over TCP without TLS. It connects when it is first used.
    ///
    /// # Errors
    /// [`Error::Invalid`] if an address is malformed, or if there is none.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn connect<A: Into<String>>(
        endpoints: impl IntoIterator<Item = A>,
        options: Options,
    ) -> Result<Self, Error> {
        let endpoints: Vec<String> = endpoints.into_iter().map(Into::into).collect();
        for address in &endpoints {
            endpoint(address)?;
        }
        Self::connect_with(endpoints, options, Plain)
    }

    /// Like [`Client::connect`], with connections that `dial` makes. Only `dial` interprets the
    /// addresses.
    ///
    /// # Errors
    /// [`Error::Invalid`] if there is no address.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn connect_with<A: Into<String>>(
        endpoints: impl IntoIterator<Item = A>,
        options: Options,
        dial: impl Dial,
    ) -> Result<Self, Error> {
        let member = |address: A| Member {
            address: address.into(),
            connection: tokio::sync::Mutex::default(),
            dialled: AtomicU64::new(0),
        };
        let members: Vec<Member> = endpoints.into_iter().map(member).collect();
        if members.is_empty() {
            return Err(Error::Invalid("no endpoints are given".into()));
        }
        let balance = Mutex::new(Balancer::new(members.len()));
        let runtime = tokio::runtime::Handle::current();
        let dial = Box::new(dial);
        let shared = Arc::new(Shared { members, balance, dial, options, runtime });
        Ok(Self { shared, login: None })
    }

    /// Lets the client send its requests as a user. It logs in with the first one, and again when its
    /// token has expired. A cluster that needs no logins ignores both.
    #[must_use]
    pub fn with_user(self, name: impl Into<String>, password: impl Into<String>) -> Self {
        self.with_user_and_passwords(name, password, None)
    }

    /// Like [`Client::with_user`], and tries `fallback` if the cluster refuses `password`: for example while a password is
    /// being changed.
    #[must_use]
    pub fn with_user_and_passwords(
        self,
        name: impl Into<String>,
        password: impl Into<String>,
        fallback: Option<String>,
    ) -> Self {
        let login = Login::new(name.into(), password.into(), fallback);
        Self { login: Some(Arc::new(login)), ..self }
    }

    /// Lets the login succeed on a member that has no majority. It then serves only the calls that say how the cluster is doing, such
    /// as the status of that member.
    #[must_use]
    pub fn for_diagnosis(self) -> Self {
        let login = self.login.as_ref().map(|login| Arc::new(login.for_diagnosis()));
        Self { login, ..self }
    }

    /// Lets a policy choose the member of each request, instead of asking them in turn: [`Policy::TwoChoices`] avoids those that are
    /// slow or have much to do. With [`Policy::Key`], they all go to the same member while it works. Clones of this client follow the
    /// policy, too.
    #[must_use]
    pub fn with_policy(self, policy: Policy) -> Self {
        let seed = clock::now().as_nanos() as u64;
        self.balance().set_policy(policy, seed);
        self
    }

    async fn token(
        &self,
        reached: &MemberConnection,
        deadline: Instant,
    ) -> Result<Option<Token>, (Fate, Error)> {
        let Some(login) = &self.login else { return Ok(None) };
        let timeout = deadline.saturating_duration_since(Instant::now());
        login.token(&reached.channel, timeout).await
    }

    /// Sends a request until it has an answer or the timeout has passed; [`Kind`] says how often it may
    /// be sent. A member that does not answer within [`Options::attempt_timeout`] may still answer while
    /// others are asked.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn call<T, F>(&self, kind: Kind, call: impl Fn(Call) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let deadline = Instant::now() + self.shared.options.timeout;
        let start = |reached| self.attempt(reached, kind, deadline, &call);
        let mut attempts = Attempts::new(kind);
        let mut time_limit = self.shared.options.attempt_timeout;
        let mut pause = RETRY_PAUSE;
        loop {
            if let Some(result) = self.try_each(&mut attempts, start, deadline, time_limit).await {
                return result;
            }
            if Instant::now() + pause >= deadline {
                return attempts.finish().await;
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(RETRY_PAUSE_MAX);
            if attempts.are_running() {
                // So that a request that takes long everywhere is sent only a few times.
                time_limit = time_limit.saturating_mul(2);
            }
        }
    }

    /// Like [`Client::call`], but asks each member at most once: it fails at once, instead of waiting
    /// for a leader or for a member that can be reached.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn try_call<T, F>(&self, kind: Kind, call: impl Fn(Call) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let deadline = Instant::now() + self.shared.options.timeout;
        let start = |reached| self.attempt(reached, kind, deadline, &call);
        let mut attempts = Attempts::new(kind);
        let time_limit = self.shared.options.attempt_timeout;
        match self.try_each(&mut attempts, start, deadline, time_limit).await {
            Some(result) => result,
            None => attempts.finish().await,
        }
    }

    /// Asks one member after the other: the next one when an attempt has failed, or when this one has
    /// not answered for `time_limit`. Returns the result of the request, or `None` if it can be sent
    /// again.
    async fn try_each<T, F>(
        &self,
        attempts: &mut Attempts<F>,
        start: impl Fn(MemberConnection) -> F,
        deadline: Instant,
        time_limit: Duration,
    ) -> Option<Result<T, Error>>
    where
        F: Future<Output = Result<T, (Fate, Error)>>,
    {
        let order = self.order();
        let _first = FirstMember { client: self, member: order[0] };
        for member in order {
            let reached = match self.connection_to(member, deadline).await {
                Ok(reached) => reached,
                Err(error) => {
                    attempts.record_failure(Fate::NotDone, error);
                    continue;
                }
            };
            attempts.start(start(reached.clone()));
            match attempts.next_within(time_limit).await {
                Progress::Decided(result) => return Some(result),
                Progress::Failed => {}
                Progress::Slow => self.record_silence(&reached).await,
            }
        }
        None
    }

    /// Sends a request once, to the next member.
    pub(crate) async fn call_once<T, F>(
        &self,
        timeout: Duration,
        call: impl Fn(Call) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let deadline = Instant::now() + timeout;
        let first = FirstMember { client: self, member: self.order()[0] };
        let reached = self.connection_to(first.member, deadline).await?;
        self.attempt(reached, Kind::Once, deadline, &call).await.map_err(|(_, error)| error)
    }

    /// Opens a stream at the next member. It has no deadline once it is open.
    pub(crate) async fn open_stream<T, F>(&self, call: impl FnOnce(Call) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let deadline = Instant::now() + self.shared.options.timeout;
        let first = FirstMember { client: self, member: self.order()[0] };
        let reached = self.connection_to(first.member, deadline).await?;
        let token = self.token(&reached, deadline).await.map_err(|(_, error)| error)?;
        let attempt = Call::new(&reached.channel, None, token.clone());
        let answer = timeout_at(deadline, call(attempt)).await;
        if let (Some(login), Ok(Err(status))) = (&self.login, &answer)
            && login.forget(&token, status)
        {
            // The caller opens the stream again, which logs in.
            return Err(Error::Unavailable(describe(status)));
        }
        self.record_result(&reached, Kind::Read, answer).await.map_err(|(_, error)| error)
    }

    /// Whether a watch that has ended with this reason can continue after another login.
    pub(crate) fn logs_in_after(&self, reason: &str) -> bool {
        self.login.as_ref().is_some_and(|login| login.forget_after_watch(reason))
    }

    async fn attempt<T, F>(
        &self,
        reached: MemberConnection,
        kind: Kind,
        deadline: Instant,
        call: &impl Fn(Call) -> F,
    ) -> Result<T, (Fate, Error)>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let mut has_new_token = false;
        loop {
            let token = self.token(&reached, deadline).await?;
            let begun = clock::now();
            let timeout = deadline.saturating_duration_since(Instant::now());
            let attempt = Call::new(&reached.channel, Some(timeout), token.clone());
            let answer = timeout_at(deadline, call(attempt)).await;
            let works = match &answer {
                Ok(Ok(_)) => true,
                Ok(Err(status)) => Fate::of(status) == Fate::Refused && !is_overload(status),
                Err(_) => false,
            };
            let now = clock::now();
            self.balance().record_answer(reached.member, now, now.saturating_sub(begun), works);
            if let (Some(login), Ok(Err(status))) = (&self.login, &answer)
                && login.forget(&token, status)
                && !std::mem::replace(&mut has_new_token, true)
            {
                // It was refused before anything was done.
                continue;
            }
            return self.record_result(&reached, kind, answer).await;
        }
    }

    /// Records that a member has not answered for long. Further requests use another member, or a new
    /// connection, because this one may be dead.
    async fn record_silence(&self, reached: &MemberConnection) {
        self.balance().record_failure(reached.member, clock::now());
        self.discard(reached).await;
    }

    /// Judges the result of an attempt, and records it for the choice of the next member.
    async fn record_result<T>(
        &self,
        reached: &MemberConnection,
        kind: Kind,
        answer: Result<Result<Response<T>, Status>, tokio::time::error::Elapsed>,
    ) -> Result<T, (Fate, Error)> {
        let status = match answer {
            Ok(Ok(answer)) => {
                self.balance().record_success(reached.member);
                return Ok(answer.into_inner());
            }
            Ok(Err(status)) => status,
            Err(_) => Status::deadline_exceeded("no answer in time"),
        };
        let fate = match Fate::of(&status) {
            Fate::Refused if kind == Kind::Read && is_overload(&status) => Fate::NotDone,
            fate => fate,
        };
        if fate != Fate::Refused {
            self.balance().record_failure(reached.member, clock::now());
        }
        if is_transport(&status) || status.code() == Code::DeadlineExceeded {
            self.discard(reached).await;
        }
        let text =
            format!("{}: {}", self.shared.members[reached.member].address, describe(&status));
        let error = match (fate, kind) {
            (Fate::Refused, _) => Error::refused(&status),
            (Fate::NotDone, _) if is_overload(&status) => Error::refused(&status),
            (Fate::NotDone, _) | (Fate::MaybeDone, Kind::Read) => Error::Unavailable(text),
            (Fate::MaybeDone, Kind::Repeatable | Kind::Once) => Error::Unknown(text),
        };
        Err((fate, error))
    }

    /// Returns the connection to a member, or connects.
    async fn connection_to(
        &self,
        index: usize,
        deadline: Instant,
    ) -> Result<MemberConnection, Error> {
        let member = &self.shared.members[index];
        let unavailable = |text: String| Error::Unavailable(format!("{}: {text}", member.address));
        let before = member.dialled.load(Ordering::Relaxed);
        let locked = timeout_at(deadline, member.connection.lock()).await;
        let mut connection = locked.map_err(|_| unavailable("does not answer".into()))?;
        let number = member.dialled.load(Ordering::Relaxed);
        if let Some(channel) = connection.clone() {
            return Ok(MemberConnection { member: index, number, channel });
        }
        if number != before {
            // Another attempt failed while this one waited for the lock.
            return Err(unavailable("cannot be reached".into()));
        }
        let until = deadline.min(Instant::now() + self.shared.options.connect_timeout);
        let timeout = until.saturating_duration_since(Instant::now());
        let number = member.dialled.fetch_add(1, Ordering::Relaxed) + 1;
        let dialled = timeout_at(until, self.shared.dial.dial(&member.address, timeout)).await;
        let failure = match dialled {
            Ok(Ok(channel)) => {
                *connection = Some(channel.clone());
                return Ok(MemberConnection { member: index, number, channel });
            }
            Ok(Err(error)) => format!("cannot be reached: {}", root_cause(error.as_ref())),
            Err(_) => "does not answer".into(),
        };
        self.balance().record_failure(index, clock::now());
        Err(unavailable(failure))
    }

    /// Discards a connection, unless it was replaced already.
    async fn discard(&self, reached: &MemberConnection) {
        let member = &self.shared.members[reached.member];
        let mut connection = member.connection.lock().await;
        if member.dialled.load(Ordering::Relaxed) == reached.number {
            *connection = None;
        }
    }

    fn order(&self) -> Vec<usize> {
        self.balance().order(clock::now())
    }

    fn balance(&self) -> MutexGuard<'_, Balancer> {
        self.shared.balance.lock()
    }

    pub(crate) fn options(&self) -> &Options {
        &self.shared.options
    }

    /// Runs a task in the background, such as the release of a dropped guard.
    pub(crate) fn detach(&self, work: impl Future<Output = ()> + Send + 'static) {
        drop(self.shared.runtime.spawn(work));
    }
}

/// Returns what went wrong: the cause if the transport failed, otherwise the server's text.
pub(crate) fn describe(status: &Status) -> String {
    match std::error::Error::source(status) {
        Some(cause) => root_cause(cause),
        None => status.message().to_owned(),
    }
}
