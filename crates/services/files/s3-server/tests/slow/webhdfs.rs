//! WebHDFS, on the objects of S3's clients.

use crate::client::{Request, Response, pattern, request};
use crate::server::Server;
use serde_json::{Value, json};

/// A line such as `GET /bucket?op=LISTSTATUS`.
fn call(line: &str) -> Request {
    request(line.replacen(' ', " /webhdfs/v1", 1))
}

fn send(server: &Server, line: &str) -> Response {
    server.connect_webhdfs().send(&call(line))
}

fn json_of(response: &Response) -> Value {
    assert_eq!(response.header("content-type"), "", "Spark's client cannot parse it");
    serde_json::from_slice(&response.body).unwrap_or_default()
}

/// The status, and the exception or the boolean if there is one.
fn outcome(server: &Server, line: &str) -> String {
    let response = send(server, line);
    let json = json_of(&response);
    let result = json["boolean"].as_bool().map(|it| it.to_string());
    let result = json["RemoteException"]["exception"].as_str().or(result.as_deref());
    format!("{} {}", response.status, result.unwrap_or_default()).trim().into()
}

#[track_caller]
fn assert_outcomes(server: &Server, suffix: &str, expected: &[(&str, &str)]) {
    for (line, expected) in expected {
        assert_eq!(outcome(server, &format!("{line}{suffix}")), *expected, "{line}");
    }
}

/// Both steps of a transfer.
fn transfer(server: &Server, line: &str, body: &[u8]) -> Response {
    let (mut connection, method) = (server.connect_webhdfs(), line.split(' ').next().unwrap());
    let redirect = connection.send(&call(line));
    assert_eq!(redirect.status, 307, "{}", redirect.text());
    let target = redirect.header("location").strip_prefix("http://localhost").unwrap();
    connection.send(&request(format!("{method} {target}")).body(body))
}

fn names(statuses: &Value) -> Vec<&str> {
    statuses["FileStatuses"]["FileStatus"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["pathSuffix"].as_str().unwrap())
        .collect()
}

#[test]
fn both_protocols_have_the_same_files() {
    let (server, bytes) = (Server::start(), pattern(100_000));
    let created = transfer(
        &server,
        "PUT /My_Data/d/ä+%20%25;?op=CREATE&user.name=ann&permission=600",
        &bytes,
    );
    assert_eq!(created.status, 201);
    assert!(server.ok(request("GET /My_Data/d/%C3%A4%2B%20%25%3B")).body == bytes);
    assert_eq!(
        [server.outcome(request("PUT /My_Data")), server.outcome(request("PUT /My_Other"))],
        ["200", "400 InvalidBucketName"]
    );
    assert_outcomes(
        &server,
        "",
        &[
            ("PUT /My_Data/d/ä+%20%25;?op=RENAME&destination=%2Fbucket%2Fa+b", "200 true"),
            ("PUT /bucket/a%20b?op=SETOWNER&group=staff", "200"),
            ("PUT /bucket/a%20b?op=SETTIMES&modificationtime=5&accesstime=-1", "200"),
        ],
    );
    let status = &json_of(&send(&server, "GET /bucket/a%20b?op=getfilestatus"))["FileStatus"];
    let fields = ["type", "length", "owner", "group", "permission", "modificationTime"]
        .map(|it| &status[it]);
    assert_eq!(json!(fields), json!(["FILE", 100_000, "ann", "staff", "600", 5]));
    assert!(names(&json_of(&send(&server, "GET /My_Data/d?op=LISTSTATUS"))).is_empty());

    server.ok(request("PUT /bucket/implied/file").body(&bytes));
    assert_eq!(names(&json_of(&send(&server, "GET /bucket/?op=LISTSTATUS"))), ["a b", "implied"]);
    let part = transfer(&server, "GET /bucket/implied/file?op=OPEN&offset=99990&length=500", b"");
    assert_eq!(part.body, bytes[99_990..]);
    assert!(server.metrics().contains("RENAME"));
}

#[test]
fn wrong_requests_get_the_exceptions_of_hdfs() {
    let server = Server::start();
    server.ok(request("PUT /bucket/d/f").body("abc"));
    server.ok(request("PUT /bucket/g").body("g"));
    assert_outcomes(
        &server,
        "",
        &[
            ("GET /bucket", "400 UnsupportedOperationException"),
            ("GET /bucket?op=NOTHING", "400 IllegalArgumentException"),
            ("GET /bucket?op=MKDIRS", "400 IllegalArgumentException"),
            ("POST /bucket/g?op=TRUNCATE", "400 UnsupportedOperationException"),
            ("GET /bucket/%zz?op=GETFILESTATUS", "400 IllegalArgumentException"),
            ("GET /bucket/d/../g?op=GETFILESTATUS", "400 InvalidPathException"),
            ("GET /no%20bucket?op=GETFILESTATUS", "404 FileNotFoundException"),
            ("GET /bucket/d?op=OPEN", "404 FileNotFoundException"),
            ("GET /bucket/d/f?op=OPEN&offset=3", "403 IOException"),
            ("GET /bucket/d/f?op=OPEN&offset=-1", "400 IllegalArgumentException"),
            ("PUT /no%20bucket?op=MKDIRS", "400 InvalidPathException"),
            ("PUT /bucket/g?op=MKDIRS", "403 FileAlreadyExistsException"),
            ("PUT /bucket/g/a/b?op=MKDIRS", "403 ParentNotDirectoryException"),
            ("PUT /bucket/e?op=MKDIRS&permission=2000", "400 IllegalArgumentException"),
            ("PUT /top?op=CREATE", "403 IOException"),
            ("PUT /bucket/g?op=CREATE", "403 FileAlreadyExistsException"),
            ("PUT /bucket/d?op=CREATE&overwrite=True", "403 FileAlreadyExistsException"),
            ("PUT /bucket/e/f?op=CREATE&createparent=false", "404 FileNotFoundException"),
            ("PUT /bucket/g?op=CREATE&createflag=append", "400 IllegalArgumentException"),
            ("PUT /bucket/g?op=RENAME&destination=relative", "400 IllegalArgumentException"),
            ("PUT /bucket/g?op=RENAME&destination=/bucket/d/f", "200 false"),
            ("PUT /bucket/d?op=RENAME&destination=/bucket/d", "200 false"),
            ("PUT /?op=RENAME&destination=/bucket", "200 false"),
            (
                "PUT /bucket/g?op=RENAME&destination=/bucket/d/f&renameoptions=NONE",
                "403 FileAlreadyExistsException",
            ),
            (
                "PUT /bucket/g?op=RENAME&destination=/bucket/d&renameoptions=OVERWRITE",
                "403 IOException",
            ),
            ("DELETE /bucket/d?op=DELETE", "403 PathIsNotEmptyDirectoryException"),
            ("DELETE /?op=DELETE&recursive=true", "200 false"),
        ],
    );
    let of_page = call("DELETE /bucket/g?op=DELETE").header("origin", "http://example.com");
    assert_eq!(server.connect_webhdfs().send(&of_page).status, 403);
    assert_eq!(server.ok(request("GET /bucket?list-type=2")).all("Key"), ["d/f", "g"]);
    assert_eq!(
        outcome(&server, "PUT /bucket/g?op=RENAME&destination=/bucket/d/f&renameoptions=OVERWRITE"),
        "200"
    );
    assert_eq!(server.ok(request("GET /bucket/d/f")).text(), "g");
}

#[test]
fn a_stream_that_breaks_off_changes_nothing() {
    let server = Server::start();
    server.ok(request("PUT /bucket/old").body("old"));
    for path in ["/bucket/old", "/other/new"] {
        let mut connection = server.connect_webhdfs();
        let create = call(&format!("PUT {path}?op=CREATE&overwrite=true&data=true"));
        connection.write(create.header("transfer-encoding", "chunked").head());
        connection.write([b"10000\r\n", &pattern(0x10000)[..], b"\r\n"].concat());
        connection.end_writing();
        assert!(connection.response().text().contains("broke off"));
    }
    assert_eq!(server.ok(request("GET /bucket/old")).text(), "old");
    assert_eq!(names(&json_of(&send(&server, "GET /?op=LISTSTATUS"))), ["bucket"]);
}

#[test]
fn a_directory_may_have_more_names_than_a_page() {
    let server = Server::start();
    let expected: Vec<String> = (0..1008).map(|it| format!("{it:04}")).collect();
    std::thread::scope(|scope| {
        for names in expected.chunks(63) {
            scope.spawn(|| {
                names.iter().for_each(|name| {
                    drop(server.ok(request(format!("PUT /bucket/d/{name}")).body("")))
                })
            });
        }
    });
    assert_eq!(names(&json_of(&send(&server, "GET /bucket/d?op=LISTSTATUS"))), expected);
    for (after, range, remaining) in [("", 0..1000, 1), ("0999", 1000..1008, 0)] {
        let batch = &json_of(&send(
            &server,
            &format!("GET /bucket/d?op=LISTSTATUS_BATCH&startafter={after}"),
        ))["DirectoryListing"];
        assert!(
            names(&batch["partialListing"]) == expected[range]
                && batch["remainingEntries"] == remaining
        );
    }
    assert_outcomes(
        &server,
        "",
        &[
            ("DELETE /bucket?op=DELETE&recursive=true", "200 true"),
            ("DELETE /bucket?op=DELETE", "200 false"),
        ],
    );
}

#[test]
fn a_token_has_the_rights_of_its_user_and_a_name_none() {
    let server = Server::start();
    for key in ["bob/secret", "annex"] {
        server.ok(request(format!("PUT /bucket/{key}")).body("secret"));
    }
    let key = server.enable_authentication();
    for credentials in
        ["&user.name=root", "&delegation=*", &format!("&delegation={}:wrong", key.id)]
    {
        let lines = [
            "GET /?op=GETFILESTATUS",
            "GET /?op=GETHOMEDIRECTORY",
            "GET /bucket/annex?op=OPEN",
            "PUT /a?op=MKDIRS",
        ];
        assert_outcomes(&server, credentials, &lines.map(|it| (it, "401 SecurityException")));
    }
    let (token, denied) = (
        format!("&user.name=root&delegation={}:{}", key.id, key.secret),
        "403 AccessControlException",
    );
    assert_eq!(
        transfer(&server, &format!("PUT /bucket/ann/d/f?op=CREATE{token}"), b"own").status,
        201
    );
    assert_eq!(
        json_of(&send(&server, &format!("GET /bucket/ann/d/f?op=GETFILESTATUS{token}")))["FileStatus"]
            ["owner"],
        "ann"
    );
    assert_outcomes(
        &server,
        &token,
        &[
            ("GET /bucket?op=GETFILESTATUS", "200"),
            ("PUT /bucket?op=MKDIRS", "200 true"),
            ("GET /bucket/ann?op=LISTSTATUS", "200"),
            ("PUT /bucket/ann/d/f?op=RENAME&destination=/bucket/ann", "200 true"),
            ("GET /bucket/ann?op=GETFILESTATUS&doas=root", denied),
            ("GET /bucket?op=LISTSTATUS", denied),
            ("GET /bucket?op=GETCONTENTSUMMARY", denied),
            ("GET /bucket/annex?op=GETFILESTATUS", denied),
            ("GET /bucket/bob/secret?op=OPEN", denied),
            ("PUT /bucket/bob/secret?op=SETPERMISSION", denied),
            ("PUT /bucket/bob/secret?op=RENAME&destination=/bucket/ann", denied),
            ("PUT /bucket/ann/f?op=RENAME&destination=/bucket/bob", denied),
            ("PUT /other/ann?op=MKDIRS", denied),
            ("DELETE /bucket?op=DELETE&recursive=true", denied),
            ("DELETE /bucket/ann/d?op=DELETE", "200 true"),
            // The right to `ann/` does not cover a file `ann`.
            ("DELETE /bucket/ann?op=DELETE&recursive=true", "200 true"),
            ("PUT /bucket/ann?op=CREATE", denied),
        ],
    );
}

#[test]
fn the_response_to_a_create_has_the_url_of_the_file() {
    let server = Server::start();
    let create = request("PUT /webhdfs/v1/bucket/a%20b?op=CREATE&data=true").body("data");
    let created = server.connect_webhdfs().send(&create);
    assert_eq!(
        (created.status, created.header("location")),
        (201, "webhdfs://localhost/bucket/a%20b")
    );
}
