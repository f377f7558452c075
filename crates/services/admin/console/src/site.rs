//! The routes of the console, and what every request passes.

use crate::cpu::CpuSamples;
use crate::limits::{READERS_MAX, REQUESTS_MAX};
use crate::pages::{self, accounts, backups, files, jobs, key, key_spaces, keys, leases, locks};
use crate::problem::Problem;
use crate::query::{Link, ROOT};
use crate::view::Page;
use crate::visitor::Visitor;
use crate::{hosts, login};
use axum::Router;
use axum::extract::Extension;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{MethodRouter, get, post};
use http::header::{ACCEPT, CONTENT_TYPE, HOST};
use http::uri::Authority;
use http::{HeaderValue, Method, Request, StatusCode};
use parking_lot::Mutex;
use std::sync::{Arc, LazyLock};
use synod_auth::Need;
use synod_frontend::http::Services;
use synod_frontend::{Frontend, Site};
use tokio::sync::Semaphore;
use tonic::body::Body;
use tower::{ServiceExt, service_fn};

/// The console, for the extensions of a `Frontend`.
pub const SITE: Site = Site(before);

/// The headers of every response. A page loads nothing from elsewhere, runs no script of its own text, and is kept nowhere.
const HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// The names, types and contents of the files that pages refer to.
const ASSETS: [(&str, &str, &str); 3] = [
    ("console.css", "text/css; charset=utf-8", include_str!("../assets/console.css")),
    ("console.js", "text/javascript; charset=utf-8", include_str!("../assets/console.js")),
    ("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

/// The pages that only say how the cluster is doing, by their titles.
const DIAGNOSES: [&str; 5] = ["Overview", "Doctor", "Last seven days", "Clients", "Slow requests"];

/// The console of one port.
pub(crate) struct Console {
    pub(crate) frontend: Frontend,
    pub(crate) readers: Arc<Semaphore>,
    pub(crate) cpu_samples: CpuSamples,
    requests: Semaphore,
    calls: Mutex<Services>,
}

impl Console {
    pub(crate) fn calls(&self) -> Services {
        self.calls.lock().clone()
    }

    async fn answer(self: Arc<Self>, mut request: Request<Body>) -> Response {
        let Ok(_running) = self.requests.try_acquire() else {
            let text = "synod: the console has too many requests; try again\n";
            return (StatusCode::SERVICE_UNAVAILABLE, text).into_response();
        };
        let named =
            request.headers().get(HOST).and_then(|it| Authority::try_from(it.as_bytes()).ok());
        let Some(host) = request.uri().authority().cloned().or(named) else {
            return (StatusCode::BAD_REQUEST, "synod: the request names no host\n").into_response();
        };
        let visitor = Visitor::new(Arc::clone(&self), host, &request);
        let advertised = visitor.access.members().into_iter().flat_map(|it| it.client_urls);
        let urls = advertised.chain(self.frontend.origins.with(|it| it.listed().to_vec()));
        if !visitor.is_encrypted && !hosts::is_own(&visitor.host, urls) {
            let text = "synod: the console does not answer under this host name, which a foreign web page \
                        could have pointed here. Use the member's address or advertised URL, use TLS, or \
                        start the member with --cors http://NAME:PORT\n";
            return (StatusCode::FORBIDDEN, text).into_response();
        }
        request.extensions_mut().insert(visitor);
        let Ok(response) = ROUTES.clone().oneshot(request).await;
        response
    }
}

fn before(frontend: Frontend, calls: Services, others: Services) -> Services {
    let console = Arc::new(Console {
        frontend,
        readers: Arc::new(Semaphore::new(READERS_MAX)),
        cpu_samples: CpuSamples::default(),
        requests: Semaphore::new(REQUESTS_MAX),
        calls: Mutex::new(calls),
    });
    let own = service_fn(move |request: Request<Body>| {
        let console = Arc::clone(&console);
        async move {
            let mut response = console.answer(request).await;
            for (name, value) in HEADERS {
                response.headers_mut().insert(name, HeaderValue::from_static(value));
            }
            Ok(response.map(Body::new))
        }
    });
    let own = Services::new(own);
    Services::new(service_fn(move |request: Request<Body>| {
        if is_own(&request) { own.clone() } else { others.clone() }.oneshot(request)
    }))
}

/// Whether the console answers a request. It has the paths that nothing else has only for browsers, since programs know etcd's 404.
fn is_own(request: &Request<Body>) -> bool {
    let (path, method) = (request.uri().path(), request.method());
    if path.starts_with(ROOT) {
        return true;
    }
    let wants_html = || {
        let accepted = request.headers().get(ACCEPT);
        accepted.is_some_and(|accepted| accepted.as_bytes().starts_with(b"text/html"))
    };
    let is_taken =
        || path.starts_with("/v3") || synod_frontend::PAGES.iter().any(|it| path.starts_with(it));
    (method == Method::GET || method == Method::HEAD)
        && (path == "/" || (wants_html() && !is_taken()))
}

/// The route of a page, which needs a login if the cluster has users.
fn page<F>(title: &'static str, content: fn(Visitor) -> F) -> MethodRouter
where
    F: Future<Output = Result<Page, Problem>> + Send + 'static,
{
    let show = move |Extension(visitor): Extension<Visitor>| async move {
        let diagnosing = visitor.clone().for_diagnosis();
        let may_diagnose = diagnosing.access.allows(&Need::Login) && !visitor.is_at_team();
        let visitor = if may_diagnose && DIAGNOSES.contains(&title) { diagnosing } else { visitor };
        if !visitor.access.allows(&Need::Login) {
            let message = match (visitor.has_token(), may_diagnose) {
                (_, true) => {
                    "You logged in while this member had no majority, so you can only see how the cluster is doing."
                }
                (true, false) => "Your login has expired.",
                (false, false) => "",
            };
            return login::form(&visitor, message);
        }
        match content(visitor.clone()).await {
            Ok(page) => page.respond(&visitor, StatusCode::OK),
            Err(problem) => Page::of_problem(title, &problem).respond(&visitor, problem.status()),
        }
    };
    get(show).post(login::log_in)
}

async fn not_found(Extension(visitor): Extension<Visitor>) -> Response {
    let problem = Problem::NotFound("There is no page at this address.".into());
    Page::of_problem("Not found", &problem).respond(&visitor, problem.status())
}

static ROUTES: LazyLock<Router> = LazyLock::new(|| {
    let pages = [
        ("", page("Overview", pages::overview::show)),
        ("doctor", page("Doctor", pages::doctor::show)),
        ("history", page("Last seven days", pages::past::show)),
        ("clients", page("Clients", pages::clients::show)),
        ("slow", page("Slow requests", pages::slow::show)),
        ("keys", page("Keys", keys::keys)),
        ("znodes", page("Znodes", keys::znodes)),
        ("key", page("Key", key::show)),
        ("leases", page("Leases", leases::list)),
        ("lease", page("Lease", leases::one)),
        ("locks", page("Locks", locks::list)),
        ("lock", page("Lock", locks::one)),
        ("services", page("Services", pages::services::show)),
        ("files", page("Files", files::list)),
        ("file", page("File", files::one)),
        ("topics", page("Topics", pages::streams::topics)),
        ("topic", page("Topic", pages::streams::topic)),
        ("messages", page("Messages", pages::messages::list)),
        ("message", page("Message", pages::messages::one)),
        ("consumer-groups", page("Consumer groups", pages::streams::consumer_groups)),
        ("consumer-group", page("Consumer group", pages::streams::consumer_group)),
        ("tables", page("Tables", pages::tables::list)),
        ("table", page("Table", pages::tables::one)),
        ("sagas", page("Sagas", pages::sagas::list)),
        ("saga", page("Saga", pages::sagas::one)),
        ("jobs", page("Jobs", jobs::show)),
        ("key-spaces", page("Key spaces", key_spaces::show)),
        ("users", page("Users and roles", accounts::show)),
        ("backups", page("Backups", backups::show)),
        ("log-out", post(login::log_out)),
    ];
    let assets = ASSETS.map(|(name, kind, text)| {
        (name, get(move || async move { ([(CONTENT_TYPE, kind)], text) }))
    });
    let to_overview = get(async || Redirect::to(ROOT));
    let router = Router::new().route("/", to_overview.clone()).route("/console", to_overview);
    let add = |router: Router, (name, route)| router.route(&Link::to(name).to_string(), route);
    pages.into_iter().chain(assets).fold(router, add).fallback(not_found)
});
