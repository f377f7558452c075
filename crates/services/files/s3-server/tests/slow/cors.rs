//! Requests of web pages.

use crate::client::request;
use crate::server::Server;

const APP: &str = "https://app.example.org";

#[test]
fn a_web_page_may_do_what_the_rules_of_the_bucket_allow() {
    let server = Server::start();
    let preflight = |origin| {
        let request = request("OPTIONS /bucket/key?X-Amz-Signature=a").header("origin", origin);
        request
            .header("access-control-request-method", "PUT")
            .header("access-control-request-headers", "content-type")
    };
    let put = |origin| request("PUT /bucket/key").body("data").header("origin", origin);
    assert_eq!(server.outcome(preflight(APP)), "403 AccessForbidden");
    server.ok(request("PUT /bucket?cors").body(format!(
        "<CORSConfiguration><CORSRule><AllowedOrigin>{APP}</AllowedOrigin><AllowedMethod>PUT</AllowedMethod>\
         <AllowedMethod>GET</AllowedMethod><AllowedHeader>*</AllowedHeader><ExposeHeader>ETag</ExposeHeader></CORSRule>\
         </CORSConfiguration>"
    )));
    assert_eq!(server.ok(request("GET /bucket?cors")).all("AllowedMethod"), ["PUT", "GET"]);
    assert_eq!(server.ok(preflight(APP)).header("access-control-allow-headers"), "content-type");

    // Without authentication, nothing else keeps a page from writing to a node on its user's machine.
    assert_eq!(server.outcome(preflight("https://other.example.org")), "403 AccessForbidden");
    assert_eq!(server.outcome(put("https://other.example.org")), "403 AccessForbidden");
    let absent = server.connect().send(&request("GET /bucket/key").header("origin", APP));
    assert_eq!((absent.status, absent.header("access-control-allow-origin")), (404, APP));
    assert_eq!(server.ok(put(APP)).header("access-control-expose-headers"), "ETag");
    assert!(server.ok(request("GET /bucket/key")).header("vary").contains("Origin"));

    assert_eq!(server.outcome(request("OPTIONS /bucket/key")), "400 InvalidRequest");
    assert_eq!(server.outcome(request("DELETE /bucket?cors")), "204");
    assert_eq!(server.outcome(preflight(APP)), "403 AccessForbidden");
}
