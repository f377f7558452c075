//! The pages of the console of a real node, without a browser. `tests/console/` has the checks that need one.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::command::json;
use crate::common::teams::{assert_ends, at};
use crate::common::until_some;
use std::io::Write;
use std::net::TcpStream;

struct Console {
    cluster: Cluster,
    /// The header lines of each request, beside the host.
    headers: String,
}

impl Console {
    fn start() -> Self {
        let mut cluster = Cluster::plan("raft", &["n1"]);
        cluster.start_all();
        Self { cluster, headers: String::new() }
    }

    /// Returns what the command prints, which for some is nothing.
    fn run(&self, line: &str) -> serde_json::Value {
        let output = at(&self.cluster, 0, &line.split(' ').collect::<Vec<_>>());
        assert_ends(&output, 0, "");
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    fn send(&self, line: &str, host: &str, headers: &str, body: &str) -> String {
        let mut stream = TcpStream::connect(self.cluster.nodes[0].client).unwrap();
        let head = format!(
            "Host: {host}\r\nConnection: close\r\nContent-Length: {}\r\n{headers}",
            body.len()
        );
        stream.write_all(format!("{line} HTTP/1.1\r\n{head}\r\n{body}").as_bytes()).unwrap();
        std::io::read_to_string(stream).unwrap()
    }

    #[track_caller]
    fn get(&self, path: &str, status: u16) -> String {
        let response = self.send(&format!("GET {path}"), "localhost:1", &self.headers, "");
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{path}: {response}");
        response
    }

    fn post_login(&self, origin: &str, form: &str) -> String {
        self.send(
            "POST /console/keys?prefix=a",
            "localhost:1",
            &format!("Origin: {origin}\r\n"),
            form,
        )
    }
}

/// The address of the first link that has this text.
fn link(page: &str, text: &str) -> Option<String> {
    let before = &page[..page.find(&format!(">{text}"))?];
    let address = before.rsplit_once("href=\"")?.1.split_once('"')?.0;
    Some(address.replace("&#38;", "&"))
}

#[test]
fn the_address_of_a_member_leads_to_the_overview_and_programs_keep_their_404() {
    let mut console = Console::start();
    assert!(console.get("/", 303).contains("location: /console/\r\n"));
    until_some("a cluster that is well", || {
        let page = console.get("/console/", 200);
        // The disk is the host's.
        // On a busy host, doctor rightly warns of starved processes and slow disks.
        ["The cluster is well.", "All members work", "% full, with "]
            .iter()
            .find_map(|it| page.find(it))
    });
    assert!(console.get("/other", 404).ends_with("\r\n404 page not found\n"));
    console.headers = "Accept: text/html,*/*\r\n".into();
    for path in ["/other", "/console/other"] {
        assert_eq!(link(&console.get(path, 404), "Go to the overview").unwrap(), "/console/");
    }
    assert!(console.get("/version", 200).contains("etcdserver"));
    until_some("the group of files", || {
        let page = console.send("GET /console/file?bucket=absent&key=a", "localhost:1", "", "");
        (!page.contains("not ready for files")).then_some(())
    });
    for path in
        ["key?key=absent", "key?key=a&revision=99", "lease?id=7", "file?bucket=absent&key=a"]
    {
        console.get(&format!("/console/{path}"), 404);
    }
    for path in ["key?key=a&revision=x", "lease?id=x", "locks?from=x"] {
        console.get(&format!("/console/{path}"), 400);
    }
}

#[test]
fn a_name_that_a_foreign_page_could_have_pointed_here_gets_no_data() {
    let console = Console::start();
    console.run("put key secret");
    let response = console.send("GET /console/keys", "foreign.example:2379", "", "");
    assert!(response.starts_with("HTTP/1.1 403") && !response.contains("secret"), "{response}");
    assert!(console.get("/console/keys", 200).contains("secret"));
}

#[test]
fn names_stay_text_and_long_ones_can_be_opened() {
    let console = Console::start();
    console.run("put <script> <b>value");
    let long = "k".repeat(9_999);
    console.run(&format!("put {long}1 first"));
    console.run(&format!("put {long}2 second"));
    let list = console.get("/console/keys", 200);
    assert!(
        list.contains("&#60;script&#62;") && !list.contains("<script>") && !list.contains("<b>")
    );
    let second = &list[list.find("first").unwrap()..];
    let page = console.get(&link(second, "kkk").unwrap(), 200);
    assert!(page.contains(&format!(">{long}2<")) && page.contains("second"));
}

#[test]
fn a_directory_is_one_row_and_pages_have_every_row_once() {
    let console = Console::start();
    for number in 0..3 {
        let puts = (0..40).map(|it| {
            format!("--then=put row{number}{it:02} v|--then=put row{number}{it:02}/a/b v")
        });
        let words = format!("txn|{}", puts.collect::<Vec<_>>().join("|"));
        json(&at(&console.cluster, 0, &words.split('|').collect::<Vec<_>>()));
    }
    let (mut next, mut rows) = (Some("/console/keys?prefix=row".to_owned()), Vec::new());
    while let Some(path) = next {
        let page = console.get(&path, 200);
        rows.extend(
            page.split("<bdi>row").skip(1).map(|it| it.split_once('<').unwrap().0.to_owned()),
        );
        next = link(&page, "Next page");
    }
    let names = (0..3).flat_map(|number| (0..40).map(move |it| format!("{number}{it:02}")));
    assert_eq!(rows, names.flat_map(|name| [name.clone(), name + "/"]).collect::<Vec<_>>());
}

#[test]
fn the_history_of_a_deleted_key_is_shown() {
    let console = Console::start();
    for line in ["put key first", "put key second", "del key"] {
        console.run(line);
    }
    let page = console.get("/console/key?key=key", 200);
    assert!(
        ["deleted at revision 4", ">first<", ">second<"].iter().all(|it| page.contains(it)),
        "{page}"
    );
}

#[test]
fn a_user_needs_a_login_and_sees_only_what_it_may_read() {
    let mut console = Console::start();
    let lease = console.run("lease grant 3600")["lease"].as_str().unwrap().to_owned();
    let password = console.cluster.directory.path().join("password");
    std::fs::write(&password, "a b").unwrap();
    for name in ["app", "hidden"] {
        console.run(&format!("put {name}/lock/{lease} {name} --lease {lease}"));
        console.run(&format!("put {name}/service/a:1 {{\"Addr\":\"a:1\"}} --lease {lease}"));
        console.run(&format!("role add {name}"));
    }
    for name in ["root", "app"] {
        console.run(&format!("user add {name} --new-password-file {}", password.display()));
        console.run(&format!("user grant-role {name} {name}"));
    }
    assert_eq!(console.run("lock --list")[1]["lock"], "hidden/lock");
    assert_eq!(console.run("service list")[1]["service"], "hidden/service");
    console.run("role grant-permission app read --prefix app/");
    console.run("auth enable");

    let pages = ["keys", "leases", &format!("lease?id={lease}"), "locks", "services", "users"];
    for page in pages {
        assert!(!console.get(&format!("/console/{page}"), 401).contains("app/"));
    }
    assert!(
        console
            .post_login("http://foreign.example", "name=app&password=a+b")
            .starts_with("HTTP/1.1 403")
    );
    assert!(
        console.post_login("http://localhost:1", "name=app&password=a").starts_with("HTTP/1.1 401")
    );
    let response = console.post_login("http://localhost:1", "name=app&password=a+b");
    assert!(response.contains("location: /console/keys?prefix=a\r\n"), "{response}");
    let cookie = response.split_once("set-cookie: ").unwrap().1.split_once(';').unwrap().0;
    console.headers = format!("Cookie: other=1; {cookie}\r\n");
    for page in pages {
        let shown = console.get(&format!("/console/{page}"), 200);
        assert!(
            shown.contains("app/") && !shown.contains("hidden/") && !shown.contains(">hidden<"),
            "{shown}"
        );
    }
    for page in
        [&format!("key?key=hidden/lock/{lease}"), "key?key=absent", "lock?name=hidden/lock", "slow"]
    {
        console.get(&format!("/console/{page}"), 403);
    }
    // The cookie is no login for the API, so no other page can use it there.
    let range =
        console.send("POST /v3/kv/range", "localhost:1", &console.headers, r#"{"key":"YXBwL2E="}"#);
    assert!(range.starts_with("HTTP/1.1 400"), "{range}");
}
