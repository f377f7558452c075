//! Takes a request from its head to its response.

use crate::authentication::authenticate;
use crate::error::{Error, Result};
use crate::limits::{BATCH_BYTES_MAX, DEFINITION_BYTES_MAX, ITEM_COPIES, PARSED_FACTOR};
use crate::parameters::parse;
use crate::protection::{self, Protection};
use crate::{account, cors, reads, settings, streams, tables, transactions, writes};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{CONNECTION, CONTENT_TYPE, HOST};
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body::Body as _;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use synod_access::{Access, Availability};
use synod_frontend::accounting::{HttpThrottle, Object, WAIT_MAX};
use synod_frontend::http::Services;
use synod_frontend::limits::BODY_TIMEOUT;
use synod_frontend::{Administration, Frontend, Outcome, ProtocolCounters, RequestId};
use synod_items::{ensure, invalid};
use synod_memory::{Pool, Reservation, WAIT_TIMEOUT};
use synod_table_rules::Error as TableError;
use synod_table_rules::limits::{PAGE_BYTES_MAX, TRANSACTION_BYTES_MAX};
use synod_table_server::{ReadMemory, TableStreams, Tables};
use tokio::time::timeout;
use tonic::body::Body;

/// Ends with the text of the response.
type Running<'a> = BoxFuture<'a, Result<Vec<u8>>>;

struct Operation {
    name: &'static str,
    /// The memory that it reserves for the items that it reads; `None` if it is about a table.
    read_bytes: Option<usize>,
    run: for<'a> fn(&'a Call<'a>, &'a [u8]) -> Running<'a>,
}

macro_rules! operations {
    ($($name:ident, $read_bytes:expr, $run:path;)+) => {
        &[$(Operation {
            name: stringify!($name),
            read_bytes: $read_bytes,
            run: |call, body| Box::pin(async move { Ok(serde_json::to_vec(&$run(call, parse(body)?).await?).expect("all names are strings")) }),
        }),+]
    };
}

static OPERATIONS: &[Operation] = operations! {
    GetItem, Some(0), reads::get_item;
    PutItem, Some(0), writes::put_item;
    UpdateItem, Some(0), writes::update_item;
    DeleteItem, Some(0), writes::delete_item;
    Query, Some(ITEM_COPIES * PAGE_BYTES_MAX), reads::query;
    Scan, Some(ITEM_COPIES * PAGE_BYTES_MAX), reads::scan;
    BatchGetItem, Some(BATCH_BYTES_MAX), reads::batch;
    BatchWriteItem, Some(0), writes::batch;
    TransactGetItems, Some(TRANSACTION_BYTES_MAX), reads::transaction;
    TransactWriteItems, Some(0), transactions::write_items;
    CreateTable, None, tables::create;
    DescribeTable, None, tables::describe;
    UpdateTable, None, tables::update;
    DeleteTable, None, tables::delete;
    ListTables, None, tables::list;
    DescribeTimeToLive, None, settings::describe_time_to_live;
    UpdateTimeToLive, None, settings::update_time_to_live;
    TagResource, None, settings::tag;
    UntagResource, None, settings::untag;
    ListTagsOfResource, None, settings::list_tags;
    DescribeContinuousBackups, None, protection::describe_backups;
    UpdateContinuousBackups, None, protection::update_backups;
    DescribeLimits, None, account::describe_limits;
    DescribeEndpoints, None, account::describe_endpoints;
};

static STREAM_OPERATIONS: &[Operation] = operations! {
    ListStreams, None, streams::list;
    DescribeStream, None, streams::describe;
    GetShardIterator, None, streams::get_iterator;
    GetRecords, Some(ITEM_COPIES * PAGE_BYTES_MAX), streams::get_records;
};

/// A request whose sender is known.
pub(crate) struct Call<'a> {
    pub(crate) tables: &'a Tables,
    pub(crate) memory: &'a ReadMemory,
    /// The region that the client believes in. It only appears in ARNs.
    pub(crate) region: String,
    /// The address to which the client has sent the request.
    pub(crate) host: Option<&'a str>,
    pub(crate) protection: &'a Protection,
    user: Access,
    pub(crate) frontend: &'a Frontend,
    seen: &'a Seen,
}

/// What the accounting learns while a request runs.
#[derive(Default)]
struct Seen {
    user: OnceLock<Access>,
    /// The first of its tables.
    table: OnceLock<Object>,
}

impl Call<'_> {
    /// The user, for a request that the audit log knows by these tables.
    pub(crate) fn user<'a>(&self, tables: impl IntoIterator<Item = &'a String>) -> Access {
        /// Keeps a line of the log short.
        const NAMED_MAX: usize = 4;
        let names = std::collections::BTreeSet::from_iter(tables);
        if let Some(first) = names.first() {
            self.seen.table.get_or_init(|| Object::table(first));
        }
        let names = names.into_iter().take(NAMED_MAX);
        self.user.about(names.map(|it| format!("table={it}")).collect::<Vec<_>>().join(" "))
    }

    pub(crate) fn streams(&self) -> synod_table_rules::Result<&dyn TableStreams> {
        let streams = self.frontend.extensions.get::<Arc<dyn TableStreams>>();
        Ok(&**streams.ok_or_else(|| invalid!("This node runs without the service for streams"))?)
    }

    /// Runs a change of a table, and logs its outcome.
    pub(crate) async fn manage<T, F: Future<Output = synod_table_rules::Result<T>>>(
        &self,
        table: &String,
        change: impl FnOnce(Access) -> F,
    ) -> Result<T> {
        let user = self.user([table]);
        let logged = Administration::begin(&user, self.frontend.access_control.audit());
        let result = change(user).await;
        logged.answered(result.as_ref().err().map(ToString::to_string).as_deref()).await;
        Ok(result?)
    }
}

struct Service {
    frontend: Frontend,
    tables: Tables,
    protection: Protection,
    counters: Arc<ProtocolCounters>,
    availability: Availability,
    last_id: AtomicU64,
}

/// The HTTP service that answers DynamoDB's requests.
pub(crate) fn http_service(
    frontend: Frontend,
    tables: Tables,
    counters: Arc<ProtocolCounters>,
) -> Services {
    let availability = frontend.as_node().environment().availability.clone();
    // A random start, so that the ids of requests differ between nodes.
    let last_id = AtomicU64::new(tables.as_node().cluster.draw());
    let protection = frontend.extensions.get().cloned().unwrap_or_default();
    let service =
        Arc::new(Service { frontend, tables, protection, counters, availability, last_id });
    Services::new(tower::service_fn(move |request| {
        let service = Arc::clone(&service);
        async move { Ok(service.serve(request).await) }
    }))
}

impl Service {
    async fn serve(&self, request: Request<Body>) -> Response<Body> {
        let (parts, body) = request.into_parts();
        let origin = self.frontend.origins.with(|origins| cors::allowed_origin(origins, &parts));
        let mut response = match (&parts.method, &origin) {
            (&Method::OPTIONS, Ok(Some(_))) => self.response(StatusCode::OK, Vec::new()),
            (&Method::OPTIONS, Err(refusal)) => {
                self.response(refusal.status(), refusal.clone().body())
            }
            _ => self.respond(&parts, body).await,
        };
        if let Ok(Some(origin)) = origin {
            response.headers_mut().extend(cors::headers(origin, &parts));
        }
        response
    }

    async fn respond(&self, parts: &Parts, body: Body) -> Response<Body> {
        if parts.method == Method::GET && parts.uri == "/" {
            // Load balancers ask this of DynamoDB, too.
            return if self.is_leaving() {
                self.response(StatusCode::SERVICE_UNAVAILABLE, b"{}".into())
            } else {
                self.response(StatusCode::OK, br#"{"healthy":true}"#.into())
            };
        }
        let operation = operation_of(parts);
        let running = self.counters.begin(operation.as_ref().map_or("Unsupported", |it| it.name));
        let mut running = running.named(
            RequestId::of(&parts.headers),
            synod_frontend::grpc::address_of(&parts.extensions),
        );
        let (body, mut seen) = (running.receive(body), Seen::default());
        let throttle = HttpThrottle::new(&self.frontend, parts, &running);
        let result = running
            .measure(std::pin::pin!(self.run(parts, operation, body, &seen, &throttle)))
            .await;
        throttle.report_to(&mut running);
        seen.user.get().inspect(|user| running.entry.set_user(user));
        let whole = &mut running.entry.whole;
        whole.object = seen.table.take().unwrap_or_default();
        whole.error = result.as_ref().err().and_then(Error::accounted);
        whole.sent_bytes = result.as_ref().map_or(0, |text| text.len() as u64);
        running.end(result.as_ref().map_or_else(|error| error.outcome, |_| Outcome::Done));
        let mut response = result.map_or_else(
            |error| self.response(error.status(), error.body()),
            |text| self.response(StatusCode::OK, text),
        );
        throttle.pace(response.body_mut());
        response
    }

    fn is_leaving(&self) -> bool {
        self.availability.is_unable() || self.availability.is_stopping()
    }

    async fn run(
        &self,
        parts: &Parts,
        operation: Result<&Operation>,
        body: Body,
        seen: &Seen,
        throttle: &HttpThrottle<'_>,
    ) -> Result<Vec<u8>> {
        // An unsupported operation may have items, and its client should not hear that they are too large.
        let bytes_max = if operation.as_ref().is_ok_and(|it| it.read_bytes.is_none()) {
            DEFINITION_BYTES_MAX
        } else {
            BATCH_BYTES_MAX
        };
        let declared =
            body.size_hint().exact().map_or(bytes_max, |it| it.try_into().unwrap_or(usize::MAX));
        let too_large =
            || invalid!("The size of the request must not exceed {} MiB", bytes_max >> 20);
        ensure!(declared <= bytes_max, "{}", too_large());
        let mut body_memory = reserve(&self.frontend.memory.dynamodb_requests, declared).await?;
        let text = match timeout(BODY_TIMEOUT, Limited::new(body, bytes_max).collect()).await {
            Ok(Ok(whole)) => whole.to_bytes(),
            Ok(Err(error)) if error.is::<LengthLimitError>() => return Err(too_large().into()),
            Ok(Err(_)) | Err(_) => return Err(Error::incomplete_request()),
        };
        body_memory.resize(text.len());
        // Only now, so that the connection stays usable.
        let (operation, pool) = (operation?, &self.frontend.memory.dynamodb_responses);
        if self.availability.is_unable() {
            return Err(TableError::Unavailable.into());
        }
        let (user, region) = authenticate(&self.frontend, parts, &text, operation.name).await?;
        seen.user.get_or_init(|| user.clone());
        // Terraform and Amazon's lock client use an item as their lock.
        if operation.name == "DeleteItem" {
            throttle.admit_release(&user).await;
        } else {
            let admitted = throttle.admit(&user, text.len() as u64, WAIT_MAX).await;
            admitted.map_err(|reason| Error::new("ThrottlingException", reason))?;
        }
        if pool.used_bytes() > pool.limit_bytes() {
            timeout(WAIT_TIMEOUT, pool.until_within_limit())
                .await
                .map_err(|_| TableError::Overloaded)?;
        }
        let read_bytes = operation.read_bytes.unwrap_or(0);
        let memory =
            Arc::new(ReadMemory::reserve(pool, PARSED_FACTOR * text.len(), read_bytes).await?);
        let reading = (read_bytes > 0).then(|| self.tables.with_memory(Arc::clone(&memory)));
        let tables = reading.as_ref().unwrap_or(&self.tables);
        let call = Call {
            tables,
            memory: &memory,
            region,
            host: host_of(parts),
            protection: &self.protection,
            user,
            frontend: &self.frontend,
            seen,
        };
        (operation.run)(&call, &text).await
    }

    fn response(&self, status: StatusCode, text: Vec<u8>) -> Response<Body> {
        let checksum = crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32IsoHdlc, &text);
        let mut response = Response::new(Body::new(Full::new(Bytes::from(text))));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-amz-json-1.0"));
        headers.insert("x-amz-crc32", checksum.into());
        headers.insert("x-amzn-requestid", self.last_id.fetch_add(1, Ordering::Relaxed).into());
        // Behind a load balancer, the next connection then reaches another node.
        headers.extend(self.is_leaving().then(|| (CONNECTION, HeaderValue::from_static("close"))));
        response
    }
}

async fn reserve(pool: &Pool, bytes: usize) -> Result<Reservation> {
    Ok(timeout(WAIT_TIMEOUT, pool.reserve(bytes)).await.map_err(|_| TableError::Overloaded)?)
}

fn host_of(parts: &Parts) -> Option<&str> {
    match parts.headers.get(HOST) {
        Some(host) => host.to_str().ok(),
        None => parts.uri.authority().map(|authority| authority.as_str()),
    }
}

fn operation_of(parts: &Parts) -> Result<&'static Operation> {
    let target = parts
        .headers
        .get("x-amz-target")
        .and_then(|it| it.to_str().ok())
        .filter(|_| parts.method == Method::POST);
    let (operations, name) = match target.and_then(|it| it.split_once('.')) {
        Some(("DynamoDB_20120810", name)) => (OPERATIONS, Some(name)),
        Some(("DynamoDBStreams_20120810", name)) => (STREAM_OPERATIONS, Some(name)),
        _ => (OPERATIONS, None),
    };
    operations.iter().find(|it| Some(it.name) == name).ok_or_else(|| {
        let text = match name.or(target) {
            None => "This port serves DynamoDB's API: a request is a POST with an X-Amz-Target header".to_owned(),
            Some(name) if name.contains("Execute") => format!("{name} is not supported: Synod has no PartiQL. Use the operations on items, or `synod sql`"),
            Some(name) if name.contains("Kinesis") => format!("{name} is not supported: use a change feed, see `synod topic create --help`"),
            Some(name) if name.contains("Backup") || name.contains("Restore") => format!("{name} is not supported: use `synod backup`"),
            Some(name) => format!("{name} is not supported by Synod"),
        };
        Error::new("UnknownOperationException", text)
    })
}
