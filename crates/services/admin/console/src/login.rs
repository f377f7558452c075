//! The login. Its form takes the place of the page that was asked for, and is sent to the same address, which then shows that page.
//!
//! The cookie has a token of etcd's API, so a login ends as those of other clients do. Without a majority, it opens only
//! the pages that say how the cluster is doing.

use crate::limits::{FORM_BYTES_MAX, LOGIN_TIMEOUT};
use crate::query::{Query, ROOT};
use crate::view::Page;
use crate::visitor::Visitor;
use axum::extract::{Extension, Request};
use axum::response::{IntoResponse, Redirect, Response};
use http::header::{COOKIE, ORIGIN, SET_COOKIE, WWW_AUTHENTICATE};
use http::uri::Authority;
use http::{HeaderMap, StatusCode, Uri};
use synod_api::DIAGNOSIS_KEY;
use synod_api::etcdserverpb::AuthenticateRequest;
use synod_api::etcdserverpb::auth_client::AuthClient;
use tokio::time::timeout;
use tonic::Code;
use tonic::metadata::MetadataValue;

/// Browsers share cookies between the ports of a host, and each key space has its own users.
fn cookie_name(host: &Authority) -> String {
    format!("synod-{}", host.port_u16().unwrap_or(0))
}

pub(crate) fn token<'a>(host: &Authority, headers: &'a HeaderMap) -> Option<&'a str> {
    let name = cookie_name(host);
    let lines = headers.get_all(COOKIE).iter().filter_map(|line| line.to_str().ok());
    let mut cookies = lines.flat_map(|line| line.split(';'));
    cookies.find_map(|cookie| cookie.trim().strip_prefix(&name)?.strip_prefix('='))
}

/// Sets the cookie, or without a token removes it.
fn set_cookie(visitor: &Visitor, token: Option<&str>, is_secure: bool) -> String {
    let (name, value) = (cookie_name(&visitor.host), token.unwrap_or("; Max-Age=0"));
    let secure = if is_secure { "; Secure" } else { "" };
    format!("{name}={value}; Path={ROOT}; HttpOnly; SameSite=Lax{secure}")
}

/// The origin of a form, if that is a page of the console.
fn own_origin(visitor: &Visitor, headers: &HeaderMap) -> Option<Uri> {
    let origin: Uri = headers.get(ORIGIN)?.to_str().ok()?.parse().ok()?;
    // A reverse proxy may pass on another host than the browser has named.
    let is_same = headers.get("sec-fetch-site").is_some_and(|site| site == "same-origin");
    (is_same || origin.authority() == Some(&visitor.host)).then_some(origin)
}

fn foreign_form() -> Response {
    (StatusCode::FORBIDDEN, "synod: this form was not sent by a page of the console\n")
        .into_response()
}

pub(crate) fn form(visitor: &Visitor, message: &str) -> Response {
    let page = Page { login: Some(message.to_owned()), ..Page::new("", "Log in") };
    let mut response = page.respond(visitor, StatusCode::UNAUTHORIZED);
    response.headers_mut().insert(WWW_AUTHENTICATE, http::HeaderValue::from_static("Cookie"));
    response
}

pub(crate) async fn log_in(Extension(visitor): Extension<Visitor>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let Some(origin) = own_origin(&visitor, &head.headers) else { return foreign_form() };
    let same_page = Redirect::to(head.uri.path_and_query().map_or(ROOT, |it| it.as_str()));
    if !visitor.access.checks_rights() {
        return same_page.into_response();
    }
    let verified = timeout(LOGIN_TIMEOUT, verify(&visitor, body)).await;
    match verified.unwrap_or_else(|_| Err(unavailable("no answer in time"))) {
        Ok(token) => {
            let is_secure = origin.scheme_str() == Some("https");
            ([(SET_COOKIE, set_cookie(&visitor, Some(&token), is_secure))], same_page)
                .into_response()
        }
        Err(message) => form(&visitor, &message),
    }
}

/// Returns a token, or what to tell the user.
async fn verify(visitor: &Visitor, body: axum::body::Body) -> Result<String, String> {
    const WRONG: &str = "The name or the password is wrong.";
    let form = Query::parse(&axum::body::to_bytes(body, FORM_BYTES_MAX).await.map_err(|_| WRONG)?);
    let (name, password) = (form.text("name"), form.text("password"));
    let mut request = tonic::Request::new(AuthenticateRequest { name, password });
    if !visitor.is_at_team() {
        request.metadata_mut().insert(DIAGNOSIS_KEY, MetadataValue::from_static("1"));
    }
    match AuthClient::new(visitor.channel_with(None)).authenticate(request).await {
        Ok(response) => Ok(response.into_inner().token),
        Err(status) if status.code() == Code::InvalidArgument => Err(WRONG.into()),
        Err(status) => Err(unavailable(status.message())),
    }
}

fn unavailable(cause: &str) -> String {
    format!(
        "The password cannot be verified now ({cause}). That needs a majority of the members; \
         /health shows without a login whether there is one."
    )
}

pub(crate) async fn log_out(
    Extension(visitor): Extension<Visitor>,
    headers: HeaderMap,
) -> Response {
    if own_origin(&visitor, &headers).is_none() {
        return foreign_form();
    }
    ([(SET_COOKIE, set_cookie(&visitor, None, false))], Redirect::to(ROOT)).into_response()
}
