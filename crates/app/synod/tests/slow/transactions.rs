//! Commits over several key spaces, znodes and files on real nodes, by `synod txn` and `synod-client`.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::Cluster;
use crate::common::command::{json, synod};
use crate::common::teams::{Team, assert_ends};
use crate::common::{TIMEOUT, until_some};
use bytes::Bytes;
use serde_json::{Value, json};
use std::fs;
use std::io::{Write, read_to_string};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Output};
use synod_client::transactions::{
    Commit, Expression, Item, Key, Outcome, Protocol, Transaction, Transactions,
};
use synod_client::{Client, Error, Options};
use synod_testkit::address;
use synod_testkit::synod_binary;
use synod_testkit::zookeeper::{Client as ZooKeeper, get};
use synod_zookeeper_rules::wire::{Acl, Auth, Create, DataAndStat, Request};
use tokio::task::JoinSet;

/// Exit codes.
const NO: i32 = 1;
const USAGE: i32 = 2;
const REFUSED: i32 = 5;

/// A cluster with the key space `orders`. Command lines have `|` between their arguments.
struct Shop {
    cluster: Cluster,
    orders: Team,
    zookeeper: SocketAddr,
    dynamodb: SocketAddr,
}

impl Shop {
    fn start(protocol: &str, names: &[&str]) -> Self {
        let mut cluster = Cluster::plan(protocol, names);
        let (zookeeper, dynamodb) = (address::free(), address::free());
        for node in 0..names.len() {
            let mut arguments = cluster.arguments(node);
            arguments.push("--files-reserve-bytes=1048576".into());
            arguments
                .extend((node == 0).then(|| format!("--listen-zookeeper-urls=http://{zookeeper}")));
            arguments
                .extend((node == 0).then(|| format!("--listen-dynamodb-urls=http://{dynamodb}")));
            cluster.launch_with(node, &arguments);
        }
        cluster.nodes.iter_mut().for_each(|node| drop(node.process().wait_for("ready ")));
        let orders = Team::create(&cluster, "orders", &[]);
        Self { cluster, orders, zookeeper, dynamodb }
    }

    fn single() -> Self {
        Self::start("raft", &["n1"])
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(synod_binary());
        command.args(["--endpoints", &self.cluster.endpoints().join(","), "--timeout", "60"]);
        command.args(line.split('|')).current_dir(self.cluster.directory.path());
        command
    }

    fn run(&self, line: &str) -> Output {
        self.command(line).output().unwrap()
    }

    #[track_caller]
    fn ends(&self, line: &str, code: i32, text: &str) {
        assert_ends(&self.run(line), code, text);
    }

    /// What a command that succeeds prints.
    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let output = self.run(line);
        assert_ends(&output, 0, "");
        String::from_utf8(output.stdout).unwrap()
    }

    fn json(&self, line: &str) -> Value {
        serde_json::from_slice(&self.run(&format!("-o|json|{line}")).stdout).unwrap()
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.cluster.directory.path().join(file), text).unwrap();
    }

    /// Runs commands with spaces between their arguments, as the administrator of an endpoint.
    #[track_caller]
    fn administer(&self, endpoint: String, lines: &[&str]) {
        for line in lines {
            let arguments: Vec<&str> = line.split(' ').chain(["--user", "root:secret"]).collect();
            assert_ends(&synod(std::slice::from_ref(&endpoint), &arguments), 0, "");
        }
    }

    /// Requires logins at an endpoint. The user `ann` may read and write the keys that begin with `ann/`.
    fn close(&self, endpoint: String) {
        self.write("password", "secret\n");
        let file = self.cluster.directory.path().join("password");
        let add = |name| format!("user add {name} --new-password-file {}", file.display());
        let lines = [
            &add("root"),
            "user grant-role root root",
            &add("ann"),
            "role add writer",
            "role grant-permission writer readwrite --prefix ann/",
            "user grant-role ann writer",
            "auth enable",
        ];
        self.administer(endpoint, &lines);
    }

    fn transactions(&self) -> Transactions {
        let options = Options { timeout: TIMEOUT, ..Options::default() };
        Client::connect(self.cluster.endpoints(), options).unwrap().transactions()
    }
}

const SALE: &str =
    "--if|value(stock) = 12|--then|put stock 11|--then|in orders put invoice \"1 bolt\"";

#[test]
fn an_id_has_one_outcome() {
    let shop = Shop::single();
    shop.ok("put|stock|12");
    let first = shop.json(&format!("txn|--id|sale|{SALE}"));
    let revision = &shop.json("get|stock")["keys"][0]["mod_revision"];
    let expected = json!({"succeeded": true, "revision": revision, "failed_condition": null, "repeated": false});
    assert_eq!(first, expected);
    let invoice = json(&shop.orders.at(&shop.cluster, 0, &["get", "invoice"]));
    assert_eq!(invoice["keys"][0]["value"], "1 bolt");
    let again = shop.json(&format!("txn|--id|sale|{SALE}"));
    assert_eq!((&again["succeeded"], &again["repeated"]), (&json!(true), &json!(true)));
    shop.ends("txn|--outcome|sale", 0, "committed");
    shop.ends("txn|--id|sale|--then|put stock 0", REFUSED, "sale belongs to another commit");

    let failed = "condition 1 did not hold: value(stock) = 12";
    shop.ends(&format!("txn|--id|late|{SALE}"), NO, failed);
    shop.ends("txn|--outcome|unsent", NO, "aborted");
    shop.ok("put|stock|12");
    shop.ends(&format!("txn|--id|late|{SALE}"), NO, failed);
    shop.ends("txn|--outcome|late", NO, "aborted");
    shop.ends(&format!("txn|--id|unsent|{SALE}"), NO, "another id");
    let read = shop.ok("txn|--read|in orders invoice|--read|stock");
    assert_eq!(read, "orders\tinvoice\t1 bolt\n\tstock\t12\n");

    shop.ok("txn|--id|brief|--id-lifetime|1s|--then|in orders put brief 1");
    let ids = || shop.ok("get|--prefix|synod/commits/|--keys-only").replace("synod/commits/", "");
    until_some("the end of the id", || (ids() == "late\nsale\nunsent\n").then_some(()));
    shop.ok("txn|--read|in orders brief");
}

#[test]
fn bad_input_is_refused_by_name_and_writes_nothing() {
    let shop = Shop::single();
    for (rest, code, text) in [
        ("--then|in nowhere put a 1", REFUSED, "nowhere"),
        ("--then|put zk:/no/parent 1", REFUSED, "/no/parent"),
        ("--then|in orders put twice 1|--then|in orders del twice", REFUSED, "twice"),
        ("--then|mv s3://absent/a s3://absent/b", REFUSED, "absent"),
        ("--commit|three-phase", REFUSED, "three"),
        ("--then|get a", USAGE, "`get`"),
        ("--then|del a --prefix", USAGE, "--prefix"),
        ("--else|put a 1", USAGE, "--else"),
        ("--if|version(a) = 0|--if|in orders value(owner) = x", NO, "condition 2"),
    ] {
        shop.ends(&format!("txn|--then|put x 1|--then|in orders put x 1|{rest}"), code, text);
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let large = Commit::new().put("x", "1").put(("orders", "x"), vec![0; 1_600_000]);
    let refusal = runtime.block_on(async { shop.transactions().commit(large).await }).unwrap_err();
    let has_numbers = |text: &str| text.contains("1600") && text.contains("1572864");
    assert!(matches!(&refusal, Error::Refused(it) if has_numbers(&it.message)), "{refusal}");
    let at_its_port = shop.orders.at(&shop.cluster, 0, &["txn", "--id", "a", "--then", "put x 1"]);
    assert_ends(&at_its_port, REFUSED, "client port of the cluster");

    let absent = |key_space| json!({"key_space": key_space, "key": "x", "exists": false});
    let read = "txn|--read|x|--read|in orders x";
    assert_eq!(shop.json(read), json!({"keys": [absent(""), absent("orders")]}));
    shop.ends(read, NO, "");
    shop.ends("txn|--read|s3://shop/a", USAGE, "synod files get");
    shop.json("txn|--then|put zk:/a 1");
    shop.ends("txn|--then|put zk:/a 2|--then|get x", USAGE, "`get`");
}

#[test]
fn each_key_space_checks_its_own_users() {
    let shop = Shop::single();
    let (cluster, orders) =
        (shop.cluster.nodes[0].endpoint(), shop.orders.endpoint(&shop.cluster, 0));
    let both = "--then|put ann/a 1|--then|in orders put ann/a 1";
    let (here, there) = ("--user=ann:secret", "--keyspace-user=orders=ann:secret");
    shop.ok(&format!("txn|{here}|{there}|--then|in orders put open 1"));
    shop.close(cluster.clone());
    shop.close(orders.clone());
    for (line, text) in [
        (format!("{here}|{both}"), "orders"),
        (format!("--user=root:secret|{both}"), "orders"),
        (format!("{here}|--read|in orders ann/a"), "orders"),
        (format!("{there}|{both}"), "user"),
        (format!("{here}|--keyspace-user=orders=ann:wrong|{both}"), "orders"),
        (format!("{here}|{there}|{both}|--then|in orders put bob/a 1"), "bob/a"),
        (format!("{here}|{there}|{both}|--if|in orders version(bob/a) = 0"), "bob/a"),
        (format!("{here}|{there}|--read|in orders bob/a"), "bob/a"),
        (format!("{here}|{there}|{both}|--then|put bob/a 1"), "bob/a"),
        (format!("{here}|{there}|{both}|--id|a"), "synod/commits/a"),
        (format!("{here}|--outcome|a"), "synod/commits/a"),
    ] {
        shop.ends(&format!("txn|{line}"), REFUSED, text);
    }
    let read = shop.run(&format!("txn|{here}|{there}|--read|ann/a|--read|in orders ann/a"));
    assert_eq!((read.status.code(), &read.stdout[..]), (Some(NO), &b""[..]), "{read:?}");

    shop.administer(cluster, &["role grant-permission writer readwrite --prefix synod/commits/"]);
    let mut command = shop.command(&format!("txn|{here}|--id|a|{both}"));
    command.env("SYNOD_KEYSPACE_USER", "other=bob,orders=ann");
    command.env("SYNOD_KEYSPACE_PASSWORD_FILE", "orders=password");
    assert_ends(&command.output().unwrap(), 0, "");
    shop.ok(&format!("txn|{there}|--then|in orders put ann/b 1"));

    // A new password ends the token, even if it is the same.
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let client =
        runtime.block_on(async { shop.transactions().with_user("orders", "ann", "secret") });
    let put = || runtime.block_on(client.commit(Commit::new().put(("orders", "ann/c"), "1")));
    assert_eq!(put().unwrap().outcome, Outcome::Committed);
    let file = shop.cluster.directory.path().join("password");
    let passwd = format!("user passwd ann --new-password-file {}", file.display());
    shop.administer(orders.clone(), &[&passwd]);
    assert_eq!(put().unwrap().outcome, Outcome::Committed);
    shop.administer(orders, &["role revoke-permission writer --prefix ann/"]);
    assert!(matches!(put(), Err(Error::Refused(_))));
}

#[test]
fn znodes_obey_their_acls() {
    let shop = Shop::single();
    // A new session each time, since an idle one ends.
    let owner = || {
        let mut client = ZooKeeper::new(shop.zookeeper);
        let auth = Auth { kind: 0, scheme: "digest".into(), data: Some("ann:secret".into()) };
        assert_eq!(client.ask(&Request::Auth(auth)).error(), None);
        client
    };
    let acl = vec![Acl { permissions: 31, scheme: "auth".into(), id: "".into() }];
    let create = Create { path: "/safe".into(), data: None, acl, flags: 0 };
    assert_eq!(owner().ask(&Request::Create(create)).error(), None);
    shop.write("right", "ann:secret\n");
    shop.write("wrong", "ann:guess\n");
    for line in [
        "--then|in orders put x 1|--then|put zk:/safe 1",
        "--then|in orders put x 1|--then|put zk:/safe/child 1",
        "--then|in orders put x 1|--if|value(zk:/safe) = 1",
        "--read|zk:/safe",
    ] {
        shop.ends(&format!("txn|{line}"), REFUSED, "/safe");
        shop.ends(&format!("txn|{line}|--digest-file|wrong"), REFUSED, "/safe");
        shop.ok(&format!("txn|{line}|--digest-file|right"));
    }
    let DataAndStat { data, stat } = owner().ask(&get("/safe", false)).fields();
    assert_eq!((data.as_deref(), stat.version, stat.children), (Some(&b"1"[..]), 1, 1));

    shop.ok("txn|--then|put zk:/a 1|--then|put zk:/a/b 2");
    shop.ends("txn|--then|del zk:/a", REFUSED, "/a");
    shop.ok("txn|--then|del zk:/a/b|--then|del zk:/a");
    assert!(owner().ask(&get("/a", false)).error().is_some());
}

#[test]
fn a_file_is_published_with_its_key_by_those_who_may() {
    let shop = Shop::single();
    shop.write("invoice", "1 bolt");
    shop.ok("files|put|invoice|shop/new/42|--create-bucket");
    let cluster = shop.cluster.nodes[0].endpoint();
    shop.close(cluster.clone());
    let publish = "txn|--user=ann:secret|--then|mv s3://shop/new/42 s3://shop/paid/42\
                   |--then|in orders put paid 42";
    let grant = |files: &str| {
        let line = format!("role grant-permission writer readwrite --files {files}");
        shop.administer(cluster.clone(), &[&line]);
    };
    shop.ends(publish, REFUSED, "new/42");
    grant("shop/new/");
    shop.ends(publish, REFUSED, "paid/42");
    shop.ends("txn|--user=ann:secret|--then|del s3://shop/paid/42", REFUSED, "paid/42");
    grant("shop/paid/");
    shop.ends(&format!("{publish}|--if|in orders version(paid) = 1"), NO, "condition 1");
    let files = || shop.ok("files|ls|-r|shop|--user=root:secret");
    assert!(files().ends_with("new/42\n"), "{}", files());
    shop.ends("txn|--user=ann:secret|--read|in orders paid", NO, "");

    shop.ok(publish);
    assert_eq!(shop.ok("files|get|shop/paid/42|-|--user=ann:secret"), "1 bolt");
    shop.ends(publish, REFUSED, "new/42");
    shop.ok("txn|--user=ann:secret|--then|del s3://shop/paid/42|--then|in orders del paid");
    assert_eq!(shop.run("files|ls|-r|shop|--user=root:secret").stdout, b"");
}

fn number(value: Option<Bytes>) -> i64 {
    value.map_or(0, |value| str::from_utf8(&value).unwrap().parse().unwrap())
}

/// Moves 1 from the first account to the second.
async fn transfer(
    transaction: Transaction,
    accounts: [Key; 2],
    protocol: Protocol,
) -> Result<(), Error> {
    transaction.protocol(protocol);
    for (account, change) in accounts.iter().zip([-1, 1]) {
        let before = number(transaction.get(account).await?);
        transaction.put(account, (before + change).to_string());
    }
    Ok(())
}

/// Reads the accounts one by one.
async fn balances(transaction: Transaction, accounts: &[Key]) -> Result<Vec<i64>, Error> {
    let mut balances = Vec::new();
    for account in accounts {
        balances.push(number(transaction.get(account).await?));
    }
    Ok(balances)
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_closures_lose_no_update_with_either_protocol() {
    const TRANSFERS: i64 = 8;

    let shop = Shop::start("paxos", &["n1", "n2", "n3"]);
    Team::create(&shop.cluster, "billing", &[]);
    let accounts: [Key; 4] =
        [("orders", "a").into(), ("billing", "a").into(), "a".into(), "zk:/a".into()];
    let mut clients = JoinSet::new();
    for (from, to, protocol) in [
        (0, 1, Protocol::ThreePhase),
        (0, 1, Protocol::ThreePhase),
        (0, 2, Protocol::TwoPhase),
        (1, 3, Protocol::TwoPhase),
    ] {
        let (transactions, pair) = (shop.transactions(), [from, to].map(|it| accounts[it].clone()));
        clients.spawn(async move {
            for _ in 0..TRANSFERS {
                transactions.run(|it| transfer(it, pair.clone(), protocol)).await.unwrap();
            }
        });
    }
    let reader = shop.transactions();
    while !clients.is_empty() {
        let found = reader.read(&accounts).await.unwrap();
        assert_eq!(found.into_iter().map(|kv| number(kv.map(|kv| kv.value))).sum::<i64>(), 0);
        clients.try_join_next().transpose().unwrap();
    }
    let found = reader.run(|it| balances(it, &accounts)).await.unwrap();
    assert_eq!(found, [-3, 1, 1, 1].map(|transfers| transfers * TRANSFERS));

    let three = "txn|--commit|three-phase|--then|in orders put b 1|--then|in billing put b 1";
    shop.ends(&format!("{three}|--id|a"), REFUSED, "three");
    shop.ends(&format!("{three}|--if|in billing version(b) = 1"), NO, "condition 1");
    shop.ok(three);
    assert_eq!(
        shop.ok("txn|--read|in orders b|--read|in billing b"),
        "orders\tb\t1\nbilling\tb\t1\n"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closure_never_returns_what_it_concluded_from_two_moments() {
    let shop = Shop::single();
    let transactions = &shop.transactions();
    let accounts: &[Key; 2] = &["a".into(), ("orders", "a").into()];
    for ending in ["reads", "fails", "writes"] {
        let torn = |transaction: Transaction| async move {
            let first = number(transaction.get(&accounts[0]).await?);
            if transaction.attempt() == 1 {
                transactions.run(|it| transfer(it, accounts.clone(), Protocol::TwoPhase)).await?;
            }
            let sum = first + number(transaction.get(&accounts[1]).await?);
            match ending {
                "fails" if sum != 0 => return Err(Error::Invalid("money is missing".into())),
                "writes" => transaction.put("sum", sum.to_string()),
                _ => {}
            }
            Ok((sum, transaction.attempt()))
        };
        assert_eq!(transactions.run(torn).await, Ok((0, 2)), "{ending}");
    }
    let gives_up = |transaction: Transaction| async move {
        transaction.put("sum", "7");
        Err::<(), _>(Error::Invalid(number(transaction.get("sum").await?).to_string()))
    };
    assert_eq!(transactions.run(gives_up).await, Err(Error::Invalid("7".into())));
    assert_eq!(shop.ok("get|sum"), "0\n");
}

/// The commit neither waits in the key space with an unknown outcome, nor demands a leader of the default one.
#[test]
fn a_key_space_without_a_leader_refuses_a_commit_for_certain() {
    use synod_api::outcome;
    use synod_api::synod::transactions::v1::{self as pb, transactions_client::TransactionsClient};
    let mut shop = Shop::start("raft", &["n1", "n2", "n3"]);
    shop.ok("txn|--then|in orders put a 0");
    shop.cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
    let put = pb::Put { key_space: "orders".into(), key: "a".into(), value: "1".into() };
    let operations = vec![pb::Operation { kind: Some(pb::operation::Kind::Put(put)) }];
    let protocol = Protocol::ThreePhase.into();
    let commit = pb::CommitRequest { operations, protocol, ..Default::default() };
    let (endpoint, runtime) =
        (shop.cluster.nodes[0].endpoint(), tokio::runtime::Runtime::new().unwrap());
    let url = format!("http://{}", endpoint.trim_start_matches("http://"));
    let channel =
        runtime.block_on(tonic::transport::Endpoint::new(url).unwrap().connect()).unwrap();
    let has_no_leader = || shop.cluster.metrics(0).contains("\netcd_server_has_leader 0");
    until_some("the loss of the leader", || has_no_leader().then_some(()));
    let refusal = until_some("a certain refusal", || {
        let mut request = tonic::Request::new(commit.clone());
        request.metadata_mut().insert("hasleader", "true".parse().unwrap());
        let error =
            runtime.block_on(TransactionsClient::new(channel.clone()).commit(request)).unwrap_err();
        (error.metadata().get(outcome::KEY).unwrap() == outcome::REFUSED).then_some(error)
    });
    assert!(refusal.message().contains("\"orders\""), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_closures_sell_no_more_than_an_item_has() {
    let shop = Shop::single();
    let table = json!({
        "TableName": "parts", "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    })
    .to_string();
    let head = "POST / HTTP/1.0\r\nX-Amz-Target: DynamoDB_20120810.CreateTable";
    let mut stream = TcpStream::connect(shop.dynamodb).unwrap();
    write!(stream, "{head}\r\nContent-Length: {}\r\n\r\n{table}", table.len()).unwrap();
    let response = read_to_string(stream).unwrap();
    assert!(response.contains("200 OK"), "{response}");

    let key = || Item::new("parts", r#"{"id": {"S": "bolt"}}"#);
    let add = |count: i64| {
        Expression::new("ADD stock :n").values(json!({":n": {"N": count.to_string()}}).to_string())
    };
    _ = shop.transactions().commit(Commit::new().update_item(key(), add(3))).await.unwrap();
    let sell = move |it: Transaction| async move {
        let is_left = !it.get_item(key()).await?.unwrap().contains(r#""0""#);
        if is_left {
            it.update_item(key(), add(-1));
            it.put(("orders", "sold"), "yes");
        }
        Ok::<_, Error>(usize::from(is_left))
    };
    let mut buyers = JoinSet::new();
    for transactions in (0..6).map(|_| shop.transactions()) {
        buyers.spawn(async move { transactions.run(sell).await.unwrap() });
    }
    assert_eq!(buyers.join_all().await.iter().sum::<usize>(), 3);
    let (keys, items) = shop
        .transactions()
        .read_with_items(vec![("orders", "sold").into()], vec![key()])
        .await
        .unwrap();
    assert!(keys[0].is_some());
    assert_eq!(items[0].json.as_deref(), Some(r#"{"id":{"S":"bolt"},"stock":{"N":"0"}}"#));
}
