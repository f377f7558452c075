//! Takes a request from its head to its response.

use crate::authentication::authenticate;
use crate::error::{Exception, Result};
use crate::head::{Head, PREFIX};
use crate::operation::Operation;
use crate::reply::{self, Content};
use crate::{json, read, write};
use http::header::{CONNECTION, HOST, ORIGIN};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderValue, Request, Response};
use http_body::Body as _;
use percent_encoding::{CONTROLS, PercentEncode, utf8_percent_encode};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use synod_access::Access;
use synod_files_server::Files;
use synod_frontend::accounting::{HttpThrottle, Object};
use synod_frontend::grpc::address_of;
use synod_frontend::http::Services;
use synod_frontend::{Frontend, Peer, ProtocolCounters, RequestId};
use tonic::body::Body;

/// The name in metrics of requests that select no supported operation.
const UNSUPPORTED: &str = "Unsupported";

/// The name that HDFS gives to a client without one.
const ANONYMOUS: &str = "dr.who";

/// What the requests of all ports share.
pub(crate) struct Service {
    frontend: Frontend,
    files: Files,
    counters: Arc<ProtocolCounters>,
}

/// A request whose sender is known.
pub(crate) struct Call<'a> {
    pub(crate) files: &'a Files,
    pub(crate) access: Access,
    pub(crate) head: &'a Head,
    parts: &'a Parts,
    is_encrypted: bool,
}

impl Service {
    pub(crate) fn boxed(
        frontend: Frontend,
        files: Files,
        counters: Arc<ProtocolCounters>,
    ) -> Services {
        let service = Arc::new(Self { frontend, files, counters });
        Services::new(tower::service_fn(move |request| {
            let service = Arc::clone(&service);
            async move { Ok(service.serve(request).await) }
        }))
    }

    async fn serve(&self, request: Request<Body>) -> Response<Body> {
        let (parts, body) = request.into_parts();
        let head = Head::parse(&parts);
        let running = self.counters.begin(head.as_ref().map_or(UNSUPPORTED, |head| head.name));
        let (id, client) = (RequestId::of(&parts.headers), address_of(&parts.extensions));
        let mut running = running.named(id, client);
        let mut body = running.receive(body);
        let throttle = HttpThrottle::new(&self.frontend, &parts, &running);
        let result = match head {
            Ok(head) => {
                let mut sender = None;
                running.entry.whole.object =
                    Object::bucket(head.path.split('/').nth(1).unwrap_or_default());
                let work = Box::pin(self.run(&parts, &head, &mut body, &throttle, &mut sender));
                let result = running.measure(work).await.map_err(|error| error.about(&head));
                sender.inspect(|access| running.entry.set_user(access));
                result
            }
            Err(error) => Err(error),
        };
        let is_read =
            body.is_end_stream() || matches!(result, Ok(Content::Created(_) | Content::Appended));
        throttle.report_to(&mut running);
        let mut response = reply::send(result, running);
        throttle.pace(response.body_mut());
        if !is_read || self.files.require_able().is_err() {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }

    /// Sets `sender` once it is known.
    async fn run(
        &self,
        parts: &Parts,
        head: &Head,
        body: &mut Body,
        throttle: &HttpThrottle<'_>,
        sender: &mut Option<Access>,
    ) -> Result<Content> {
        // After DNS rebinding, any page could otherwise write to a node that its user can reach.
        if parts.headers.contains_key(ORIGIN) && !parts.method.is_safe() {
            return Err(Exception::AccessControl
                .because("web pages cannot write through WebHDFS: use S3, with CORS rules"));
        }
        self.files.ready()?;
        self.files.require_able()?;
        let peer = parts.extensions.get::<Peer>().expect("the port adds it to every request");
        let access = authenticate(&self.frontend, peer, head).await?;
        let access = access.over(synod_frontend::channel_of(&parts.extensions));
        *sender = Some(access.clone());
        // By default, Hadoop's client retries nothing, so a request waits as long as it must.
        let admitted = throttle.admit(&access, 0, Duration::MAX).await;
        admitted.map_err(|reason| Exception::Retriable.because(reason.to_string()))?;
        throttle.pace(body);
        Call { files: &self.files, access, head, parts, is_encrypted: peer.is_encrypted }
            .run(body)
            .await
    }
}

impl Call<'_> {
    /// The replication that files appear to have: the cluster's setting, even if it has fewer members.
    pub(crate) fn copies(&self) -> u64 {
        self.access.copies().unwrap_or_default().count() as u64
    }

    async fn run(&self, body: &mut Body) -> Result<Content> {
        let value = match self.head.operation {
            Operation::Create => return write::create(self, body).await,
            Operation::Append => return write::append(self, body).await,
            Operation::Concat => return write::concat(self).await,
            Operation::Rename => return write::rename(self).await,
            Operation::SetOwner | Operation::SetPermission | Operation::SetTimes => {
                return write::set_attributes(self).await;
            }
            Operation::Open => return read::open(self).await,
            Operation::List => return read::list(self).await,
            Operation::CheckAccess => return read::check_access(self).await,
            Operation::Delete => json!({ "boolean": write::delete(self).await? }),
            Operation::MakeDirectories => {
                json!({ "boolean": write::make_directories(self).await? })
            }
            Operation::SetReplication => json!({ "boolean": write::set_replication(self).await? }),
            Operation::FileStatus => {
                json!({ "FileStatus": json::status("", &read::item(self).await?, self.copies()) })
            }
            Operation::AclStatus => json::acl_status(&read::item(self).await?),
            Operation::ListBatch => read::list_batch(self).await?,
            Operation::ContentSummary => {
                json::content_summary(read::summary(self).await?, self.copies())
            }
            Operation::QuotaUsage => json::quota_usage(read::summary(self).await?, self.copies()),
            Operation::BlockLocations => {
                json::block_locations(read::file_size(self).await?, read::range(self)?)
            }
            Operation::LocatedBlocks => {
                json::located_blocks(read::file_size(self).await?, read::range(self)?)
            }
            Operation::Status => read::capacity(self).await?,
            Operation::HomeDirectory => {
                return self.constant(json!({ "Path": format!("/user/{}", self.user()) })).await;
            }
            Operation::TrashRoot => {
                return self
                    .constant(json!({ "Path": format!("/user/{}/.Trash", self.user()) }))
                    .await;
            }
            Operation::ServerDefaults => {
                return self.constant(json::server_defaults(self.copies())).await;
            }
            // As HDFS without Kerberos, so that jobs go on with the credentials that they have.
            Operation::DelegationToken => return self.constant(json!({ "Token": null })).await,
        };
        Ok(Content::Json(value))
    }

    async fn constant(&self, value: serde_json::Value) -> Result<Content> {
        self.access.require_login().await?;
        Ok(Content::Json(value))
    }

    /// The owner of new files. Only without authentication does the client choose it.
    pub(crate) fn user(&self) -> &str {
        let claimed = || self.head.text("doas").or(self.head.text("user.name"));
        self.access.user().or_else(claimed).unwrap_or(ANONYMOUS)
    }

    /// The response to the first step of a transfer; `None` for the second one. HDFS sends clients to a data node here. They
    /// get this node again, by the name that has just worked.
    pub(crate) fn redirect(&self) -> Result<Option<Content>> {
        if self.head.flag("data")? == Some(true) {
            return Ok(None);
        }
        let invalid =
            || Exception::IllegalArgument.because("the request needs a valid Host header");
        let host = self.host().ok_or_else(invalid)?;
        let scheme = if self.client_uses_tls() { "https" } else { "http" };
        let (path, query) =
            (encoded(self.parts.uri.path()), encoded(self.parts.uri.query().unwrap_or_default()));
        let url = format!("{scheme}://{host}{path}?data=true&{query}");
        Ok(Some(match self.head.flag("noredirect")? {
            Some(true) => Content::Json(json!({ "Location": url })),
            _ => Content::Redirect(url.try_into().map_err(|_| invalid())?),
        }))
    }

    /// The URL by which Hadoop's file system finds the file of this request.
    pub(crate) fn file_url(&self) -> Option<HeaderValue> {
        let scheme = if self.client_uses_tls() { "swebhdfs" } else { "webhdfs" };
        let path = encoded(self.parts.uri.path().strip_prefix(PREFIX)?);
        format!("{scheme}://{}{path}", self.host()?).try_into().ok()
    }

    fn host(&self) -> Option<Authority> {
        self.parts.headers.get(HOST)?.as_bytes().try_into().ok()
    }

    fn client_uses_tls(&self) -> bool {
        self.is_encrypted
            || self.parts.headers.get("x-forwarded-proto").is_some_and(|it| it == "https")
    }
}

/// Hadoop's client sends other characters than ASCII as they are, and would misread them in a header.
fn encoded(text: &str) -> PercentEncode<'_> {
    utf8_percent_encode(text, CONTROLS)
}
