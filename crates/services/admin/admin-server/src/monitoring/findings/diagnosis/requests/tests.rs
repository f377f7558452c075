use super::*;
use synod_frontend::accounting::{CONNECT, Cause, Period};

fn row(protocol: &str, call: &str, requests: u64) -> Row {
    let account = pb::Account {
        protocol: protocol.to_owned(),
        address: "10.0.0.7".to_owned(),
        user: "shop".to_owned(),
        object_kind: "topic".to_owned(),
        object: "orders".into(),
        call: call.to_owned(),
        requests,
        received_bytes: requests << 14,
        sent_bytes: requests << 10,
        ..Default::default()
    };
    Row { account, cause: None, idle_seconds: 0 }
}

fn failed(mut row: Row, cause: Cause) -> Row {
    (row.account.errors, row.cause) = (row.account.requests, Some(cause.into()));
    row
}

fn requests(seconds: u64, rows: &[Row]) -> Requests {
    let period =
        Period { milliseconds: seconds * 1000, clients: rows.into(), objects: rows.into() };
    let accounts = Accounts { peak: period.clone(), period, ..Default::default() };
    let partitions = BTreeMap::from([(b"orders".to_vec(), 6)]);
    Requests { seconds, by_member: vec![("n1".to_owned(), accounts)], partitions }
}

fn kinds(requests: &Requests) -> Vec<String> {
    [requests.causes(), requests.symptoms()].concat().iter().map(|it| it.kind.to_string()).collect()
}

#[test]
fn names_appear_only_in_the_fields_that_a_bundle_leaves_out() {
    let rows: Vec<_> = (0..20)
        .filter_map(|it| Cause::try_from(it).ok())
        .map(|it| failed(row("kafka", "Produce", 50), it))
        .collect();
    let requests = requests(10, &rows);
    let findings = [requests.causes(), requests.symptoms()].concat();
    assert!(findings.len() >= 9, "{findings:?}");
    for Finding { text, evidence, remedy, client, object, .. } in findings {
        assert_eq!((client.as_str(), object.as_str()), ("10.0.0.7, user shop", "topic orders"));
        let public = format!("{text}{evidence}{remedy}");
        assert!(["10.0.0.7", "shop", "orders"].iter().all(|it| !public.contains(it)), "{public}");
    }
}

#[test]
fn every_cause_has_a_finding() {
    for cause in (0..100).filter_map(|it| Cause::try_from(it).ok()) {
        assert_eq!(
            kinds(&requests(10, &[failed(row("s3", "GetObject", 5), cause)])).len(),
            1,
            "{cause:?}"
        );
    }
}

#[test]
fn a_few_errors_and_a_busy_client_are_no_trouble() {
    let mut connects = row("s3", CONNECT, 400);
    connects.account.user.clear();
    let rows = [
        failed(row("etcd", "Authenticate", 4), Cause::Login),
        row("s3", "GetObject", 100_000),
        failed(row("s3", "GetObject", 500), Cause::Missing),
        connects,
        row("kafka", "Fetch", 50_000),
        row("kafka", "Metadata", 20),
        row("kafka", "Rebalance", 2),
    ];
    assert_eq!(kinds(&requests(10, &rows)), [""; 0]);
}

#[test]
fn a_partition_is_skewed_with_four_times_its_share() {
    let kinds_with = |counts: [u64; 2]| {
        let mut rows = counts.map(|count| row("kafka", "Produce", count));
        (rows[0].account.partition, rows[1].account.partition) = (Some(0), Some(1));
        kinds(&requests(10, &rows))
    };
    assert_eq!(kinds_with([700, 300]), ["partition-skewed"]);
    assert_eq!([kinds_with([600, 400]), kinds_with([40, 0])], [[""; 0]; 2]);
}

#[test]
fn a_surge_names_the_client_that_has_risen() {
    let mut other = row("s3", "PutObject", 60_000);
    other.account.address = "10.0.0.8".to_owned();
    let mut requests = requests(10, &[row("s3", "PutObject", 10_000), other]);
    let usual = |count| Period {
        milliseconds: 100_000,
        clients: vec![row("s3", "PutObject", count)],
        objects: Vec::new(),
    };
    requests.by_member[0].1.before_peak = usual(100_000);
    let [surge] = &requests.symptoms()[..] else { panic!() };
    assert_eq!((surge.client.as_str(), surge.is_advice), ("10.0.0.8, user shop", true));
    requests.by_member[0].1.before_peak = usual(200_000);
    assert_eq!(requests.symptoms(), []);
}

#[test]
fn a_surge_of_one_user_suggests_half_of_its_load() {
    let command_for = |user: &str| {
        let mut surging = row("s3", "PutObject", 10_000);
        surging.account.user = user.to_owned();
        let mut requests = requests(10, &[surging]);
        requests.by_member[0].1.before_peak.milliseconds = 100_000;
        let mut findings = requests.symptoms();
        requests.suggest_limits(&mut findings);
        findings[0].command.join(" ")
    };
    assert_eq!(command_for("shop"), "user limit --requests=500 --bytes=9MiB shop");
    assert_eq!(command_for("root"), "top");
    assert_eq!(command_for(""), "top");
}

#[test]
fn a_client_that_only_asks_for_metadata_reaches_no_broker() {
    let mut rows = vec![row("kafka", CONNECT, 1), row("kafka", "Metadata", 4)];
    assert_eq!(kinds(&requests(10, &rows)), ["brokers-unreached"]);
    rows.push(row("kafka", "Fetch", 1));
    assert_eq!(kinds(&requests(10, &rows)), [""; 0]);
}

#[test]
fn a_refused_health_check_is_no_trouble() {
    let mut probes = failed(row("etcd", "Range", 50), Cause::Denied);
    probes.account.object = "health".into();
    assert_eq!(kinds(&requests(10, &[probes])), [""; 0]);
}

#[test]
fn the_command_asks_for_no_more_than_members_keep() {
    let findings = requests(3610, &[failed(row("s3", "GetObject", 50), Cause::Login)]).causes();
    assert_eq!(findings[0].command.last().unwrap(), "3600s");
}
