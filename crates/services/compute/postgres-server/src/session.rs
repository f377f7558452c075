//! One connection from its login on: the messages of the simple and the extended protocol.

mod execute;
mod rows;
mod transaction;
mod views;

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, OnceLock};

use bytes::BytesMut;
use pgwire::api::Type;
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{Bind, BindComplete, CloseComplete, Parse, ParseComplete};
use pgwire::messages::response::ReadyForQuery;
use pgwire::messages::startup::{BackendKeyData, ParameterStatus, SecretKey};
use pgwire::messages::{PgWireBackendMessage as Response, PgWireFrontendMessage as Request};
use synod_access::Access;
use synod_compute::gateway::Gateway;
use synod_frontend::accounting::UserConnection;
use synod_frontend::{Accepted, Frontend, Outcome, ProtocolCounters, RequestId};
use synod_memory::Reservation;
use synod_tls::ServerTls;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};

use self::rows::Formats;
use self::transaction::Transaction;
use crate::answer::{Answer, Client};
use crate::cancel::Cancels;
use crate::error::{Error, Result};
use crate::limits::{LOGIN_TIMEOUT, MESSAGE_BYTES_MAX, NESTED_MAX, STATEMENTS_MAX, UNREAD_TIMEOUT};
use crate::login::{self, Purpose};
use crate::parameters;
use crate::settings::Settings;
use crate::socket::{Socket, reserve};
use crate::statement::{self, Statement};

/// What the connections of a node share.
pub(crate) struct Port {
    pub(crate) frontend: Frontend,
    pub(crate) gateway: Gateway,
    pub(crate) counters: Arc<ProtocolCounters>,
    pub(crate) answers: Arc<Semaphore>,
    pub(crate) cancels: Cancels,
}

struct Session<'a> {
    port: &'a Port,
    client: &'a mut Client,
    access: Access,
    connection: UserConnection,
    transaction: Transaction,
    /// The settings as the client knows them.
    reported: HashMap<&'static str, String>,
    statements: HashMap<String, Arc<Prepared>>,
    /// Cursors are portals, too.
    portals: HashMap<String, Portal>,
}

struct Prepared {
    statement: Statement,
    /// The OID of each parameter's type.
    parameters: Vec<u32>,
    /// The types of the result, once the client knows them.
    columns: OnceLock<Vec<Type>>,
    _memory: Option<Reservation>,
}

/// A statement with its parameters.
struct Portal {
    prepared: Arc<Prepared>,
    parameters: Vec<String>,
    formats: Formats,
    /// `None` until the statement is described or executed.
    answer: Option<Answer>,
    /// Whether it outlives its transaction.
    is_held: bool,
    _memory: Option<Reservation>,
}

impl Portal {
    fn of(statement: Statement) -> Self {
        let prepared = Arc::new(Prepared {
            statement,
            parameters: Vec::new(),
            columns: OnceLock::new(),
            _memory: None,
        });
        Self {
            prepared,
            parameters: Vec::new(),
            formats: Formats::default(),
            answer: None,
            is_held: false,
            _memory: None,
        }
    }
}

pub(crate) async fn serve(
    port: Arc<Port>,
    accepted: Accepted,
    tls: Option<ServerTls>,
) -> io::Result<()> {
    let (_connection, needs_tls) = (port.counters.connect(), tls.is_some());
    let peer = accepted.peer();
    let socket = Socket::new(accepted.stream, peer, port.frontend.memory.postgres.clone());
    let greeted = timeout(LOGIN_TIMEOUT, login::greet(socket, tls)).await?;
    let (socket, startup) = match greeted.map_err(|it| io::Error::other(it.text))? {
        (_, Purpose::Cancel(key)) => {
            port.cancels.cancel(key);
            return Ok(());
        }
        (socket, Purpose::Queries(startup)) => (socket, startup),
    };
    let mut client = Client {
        socket,
        cancel: port.cancels.register().map_err(|it| io::Error::other(it.to_string()))?,
        deadline: None,
    };
    let served = async {
        if needs_tls && !client.socket.stream.is_encrypted() {
            return Err(Error::fatal(
                "28000",
                "this port needs TLS: connect with sslmode=verify-full",
            ));
        }
        timeout(LOGIN_TIMEOUT, Session::begin(&port, &mut client, startup))
            .await
            .map_err(io::Error::from)??
            .run()
            .await
    };
    let Err(error) = served.await else { return Ok(()) };
    if error.state.starts_with("28") {
        port.counters.refuse("Login", client.socket.peer.address, error.accounted());
    }
    // After a failure of the socket, a message may be half written.
    if error.state != "08006"
        && client.socket.send(&Error::fatal(error.state, &error.text).message()).is_ok()
    {
        _ = client.socket.flush().await;
    }
    Err(io::Error::other(error.text))
}

/// Gives a connection the present limits of its user, and ends it if it is one too many.
async fn apply_limits(
    port: &Port,
    access: &Access,
    connection: &UserConnection,
    socket: &mut Socket,
) -> Result<()> {
    socket.throttle = port.frontend.metrics.accounting().throttle(port.counters.name(), access);
    let Some(throttle) = &socket.throttle else { return Ok(()) };
    let admitted = throttle.admit_connection(connection).await;
    admitted.map_err(|reason| Error::fatal("53300", reason.to_string()))
}

impl<'a> Session<'a> {
    async fn begin(port: &'a Port, client: &'a mut Client, startup: BytesMut) -> Result<Self> {
        let (access, parameters) =
            login::log_in(&mut client.socket, &port.frontend, startup).await?;
        let connection = UserConnection::default();
        apply_limits(port, &access, &connection, &mut client.socket).await?;
        let (process_id, secret) =
            ((client.cancel.key >> 32) as i32, SecretKey::I32(client.cancel.key as i32));
        let transaction = Transaction::new(Settings::of_startup(parameters, process_id)?);
        client.socket.send(&Response::BackendKeyData(BackendKeyData::new(process_id, secret)))?;
        Ok(Self {
            port,
            client,
            access,
            connection,
            transaction,
            reported: HashMap::new(),
            statements: HashMap::new(),
            portals: HashMap::new(),
        })
    }

    async fn run(mut self) -> Result<()> {
        self.ready().await?;
        // After an error in the extended protocol, messages are skipped up to the next Sync.
        let mut is_skipping = false;
        loop {
            let tag = self.next_tag().await?;
            if !is_skipping && matches!(tag, b'Q' | b'E') {
                self.await_turn().await?;
            }
            let began = Instant::now();
            let handled =
                match timeout(UNREAD_TIMEOUT, self.client.socket.receive(MESSAGE_BYTES_MAX))
                    .await
                    .map_err(io::Error::from)?
                {
                    Ok(Request::Terminate(_)) => return Ok(()),
                    Err(error) if error.is_fatal || !is_skipping => Err(error),
                    Ok(request) if !is_skipping => self.handle(request).await,
                    _ => Ok(()),
                };
            if !is_skipping && (matches!(tag, b'Q' | b'E') || handled.is_err()) {
                // Without its duration: that follows from the query, and would pass for the latency of the cluster.
                let outcome = handled.as_ref().err().map_or(Outcome::Done, Error::outcome);
                let running = self.port.counters.begin("Query");
                let mut running = running.named(RequestId::None, self.access.address());
                let (entry, socket) = (&mut running.entry, &mut self.client.socket);
                entry.set_user(&self.access);
                entry.query_time = Some(began.elapsed());
                entry.whole.error = handled.as_ref().err().map(Error::accounted);
                if let Some(throttle) = &socket.throttle {
                    throttle.charge_bytes(socket.received_bytes);
                }
                entry.whole.received_bytes = std::mem::take(&mut socket.received_bytes);
                entry.whole.sent_bytes = std::mem::take(&mut socket.sent_bytes);
                running.end(outcome);
            }
            if let Err(error) = handled {
                if error.is_fatal {
                    return Err(error);
                }
                self.transaction.fail();
                self.send(&error.message())?;
                self.client.socket.flush().await?;
                is_skipping = tag != b'Q';
            }
            if tag == b'S' || tag == b'Q' && !is_skipping {
                is_skipping = false;
                self.ready().await?;
            }
            self.client.socket.flush_if_full().await?;
        }
    }

    /// Holds a query back for as long as the limits of its user demand.
    async fn await_turn(&mut self) -> Result<()> {
        apply_limits(self.port, &self.access, &self.connection, &mut self.client.socket).await?;
        let Some(throttle) = &self.client.socket.throttle else { return Ok(()) };
        let wait = throttle.reserve(0);
        if !wait.is_zero() {
            sleep(wait).await;
        }
        Ok(())
    }

    async fn next_tag(&mut self) -> Result<u8> {
        let has_unread_rows =
            self.portals.values().any(|it| it.answer.as_ref().is_some_and(Answer::is_open));
        tokio::select! {
            biased;
            () = self.port.frontend.closing.clone().signal() => Err(Error::fatal("57P01", "the node is stopping: connect to another one")),
            tag = self.client.socket.next_tag() => tag,
            () = sleep(UNREAD_TIMEOUT), if has_unread_rows => Err(Error::fatal("25P03", format!("a cursor was not read for {UNREAD_TIMEOUT:?}"))),
        }
    }

    fn send(&mut self, message: &Response) -> Result<()> {
        self.client.socket.send(message)
    }

    async fn ready(&mut self) -> Result<()> {
        if !self.transaction.is_open() {
            self.portals.retain(|_, it| it.is_held);
        }
        for (name, value) in self.transaction.settings().reported() {
            if self.reported.get(name).is_none_or(|it| it != value) {
                self.reported.insert(name, value.to_owned());
                self.client.socket.send(&Response::ParameterStatus(ParameterStatus::new(
                    name.to_owned(),
                    value.to_owned(),
                )))?;
            }
        }
        self.send(&Response::ReadyForQuery(ReadyForQuery::new(self.transaction.status())))?;
        self.client.socket.flush().await?;
        self.client.deadline = None;
        // A request to cancel has no effect on a later statement.
        self.next_tag().await?;
        self.client.cancel.requests.mark_unchanged();
        Ok(())
    }

    fn start_timeout(&mut self) {
        self.client.deadline = self.client.deadline.or(self
            .transaction
            .settings()
            .statement_timeout()
            .map(|it| Instant::now() + it));
    }

    async fn handle(&mut self, request: Request) -> Result<()> {
        self.start_timeout();
        match request {
            Request::Query(query) => self.simple_query(&query.query).await,
            Request::Parse(parse) => self.parse(parse).await,
            Request::Bind(bind) => self.bind(bind).await,
            Request::Describe(describe) if describe.target_type == b'S' => {
                let prepared = self.statement(describe.name)?;
                let columns = self.describe_statement(&prepared).await?;
                self.send(&Response::ParameterDescription(ParameterDescription::new(
                    prepared.parameters.clone(),
                )))?;
                self.send(&columns.unwrap_or(Response::NoData(NoData::new())))
            }
            Request::Describe(describe) => {
                let (name, mut portal) = self.take_portal(&describe.name.unwrap_or_default())?;
                let columns = self.describe(&mut portal).await?;
                self.portals.insert(name, portal);
                self.send(&columns.unwrap_or(Response::NoData(NoData::new())))
            }
            Request::Execute(execute) => {
                let (name, mut portal) = self.take_portal(&execute.name.unwrap_or_default())?;
                let completion = self
                    .execute(
                        &mut portal,
                        usize::try_from(execute.max_rows)
                            .ok()
                            .filter(|it| *it > 0)
                            .unwrap_or(usize::MAX),
                    )
                    .await?;
                self.portals.insert(name, portal);
                self.send(&completion)
            }
            Request::Close(close) => {
                let name = close.name.unwrap_or_default();
                if close.target_type == b'S' {
                    drop(self.statements.remove(&name))
                } else {
                    drop(self.portals.remove(&name))
                }
                self.send(&Response::CloseComplete(CloseComplete::new()))
            }
            Request::Flush(_) => self.client.socket.flush().await,
            Request::Sync(_) => self.commit_implicitly().await,
            Request::CopyData(_) | Request::CopyDone(_) | Request::CopyFail(_) => Ok(()),
            _ => Err(Error::protocol("the client has logged in already")),
        }
    }

    async fn simple_query(&mut self, text: &str) -> Result<()> {
        self.portals.remove("");
        let mut portals = statement::parse(text)?.into_iter().map(Portal::of).peekable();
        while let Some(mut portal) = portals.next() {
            self.start_timeout();
            self.describe(&mut portal).await?.iter().try_for_each(|it| self.send(it))?;
            let completion = self.execute(&mut portal, usize::MAX).await?;
            if portals.peek().is_none() {
                self.commit_implicitly().await?;
            }
            self.send(&completion)?;
            self.client.socket.flush_if_full().await?;
        }
        Ok(())
    }

    async fn parse(
        &mut self,
        Parse { name, query, type_oids: mut parameters, .. }: Parse,
    ) -> Result<()> {
        let name = name.unwrap_or_default();
        make_place(&mut self.statements, &name, ("prepared statement", "42P05", STATEMENTS_MAX))?;
        let Ok([statement]) = <[_; 1]>::try_from(statement::parse(&query)?) else {
            return Err(Error::syntax("cannot insert multiple commands into a prepared statement"));
        };
        self.transaction.admit(&statement)?;
        if let Some(query) = statement.query() {
            parameters.resize(parameters.len().max(query.parameters), 0);
            self.infer_types(query, &mut parameters).await?;
        }
        let _memory = Some(
            reserve(
                &self.client.socket.memory,
                name.len() + query.len() + size_of_val(&parameters[..]),
            )
            .await?,
        );
        self.statements.insert(
            name,
            Arc::new(Prepared { statement, parameters, columns: OnceLock::new(), _memory }),
        );
        self.send(&Response::ParseComplete(ParseComplete::new()))
    }

    async fn bind(&mut self, bind: Bind) -> Result<()> {
        let (name, prepared) =
            (bind.portal_name.unwrap_or_default(), self.statement(bind.statement_name)?);
        make_place(&mut self.portals, &name, ("portal", "42P03", NESTED_MAX))?;
        let (given, needed, formats) = (
            bind.parameters.len(),
            prepared.parameters.len(),
            Formats(bind.parameter_format_codes),
        );
        if given != needed {
            return Err(Error::new(
                "08P01",
                format!("the statement has {needed} parameters, but {given} are bound"),
            ));
        }
        let parameters = (0..given).map(|at| {
            parameters::expression(
                prepared.parameters[at],
                bind.parameters[at].as_deref(),
                formats.is_binary(at),
            )
        });
        let parameters: Vec<_> = parameters.collect::<Result<_>>()?;
        let _memory = Some(
            reserve(
                &self.client.socket.memory,
                parameters.iter().chain([&name]).map(String::len).sum(),
            )
            .await?,
        );
        self.portals.insert(
            name,
            Portal {
                prepared,
                parameters,
                formats: Formats(bind.result_column_format_codes),
                answer: None,
                is_held: false,
                _memory,
            },
        );
        self.send(&Response::BindComplete(BindComplete::new()))
    }

    fn statement(&self, name: Option<String>) -> Result<Arc<Prepared>> {
        let name = name.unwrap_or_default();
        self.statements.get(&name).cloned().ok_or_else(|| {
            Error::new("26000", format!("prepared statement \"{name:.60}\" does not exist"))
        })
    }

    /// The caller puts it back unless it fails, so no portal continues behind an error.
    fn take_portal(&mut self, name: &str) -> Result<(String, Portal)> {
        self.portals.remove_entry(name).ok_or_else(|| {
            Error::new("34000", format!("cursor or portal \"{name:.60}\" does not exist"))
        })
    }
}

/// Checks that a name can be added. What has the empty name is replaced.
fn make_place<T>(
    all: &mut HashMap<String, T>,
    name: &str,
    (noun, state, count_max): (&str, &'static str, usize),
) -> Result<()> {
    if name.is_empty() {
        all.remove(name);
    } else if all.contains_key(name) {
        return Err(Error::new(state, format!("{noun} \"{name:.60}\" already exists")));
    } else if all.len() >= count_max {
        return Err(Error::new(
            "54000",
            format!("the connection has {count_max} {noun}s, which is the limit: close some"),
        ));
    }
    Ok(())
}
