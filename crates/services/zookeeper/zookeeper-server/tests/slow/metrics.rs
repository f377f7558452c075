//! What requests leave in the node's metrics.

use crate::servers::Server;
use synod_testkit::zookeeper::{Client, get, set};
use synod_zookeeper_rules::Options;
use synod_zookeeper_rules::wire::Request;

#[test]
fn requests_but_no_pings_are_counted_and_found_by_session_and_number() {
    let server = Server::start(Options::default());
    let mut client = Client::new(server.address);
    client.create("/a", "", 0);
    client.ask(&Request::Ping);
    client.ask(&get("/missing", false));
    let xid = client.send(&set("/a", "new", -1));
    client.receive().unwrap();
    let slow = server.metrics.slow_requests();
    let mut calls: Vec<_> = slow.iter().map(|it| it.call.as_str()).collect();
    calls.sort_unstable();
    assert_eq!(calls, ["create2", "createSession", "getData", "setData"]);
    let written = slow.iter().find(|it| it.call == "setData").unwrap();
    assert_eq!(written.id, format!("{:#x}:{xid}", client.session.session));
    assert_eq!([&written.protocol, &written.client], ["zookeeper", "127.0.0.1"]);
    let traffic = server.metrics.traffic();
    let requests: u64 = traffic.iter().flat_map(|step| &step.counts).sum();
    assert_eq!((requests, traffic.iter().map(|step| step.failures).sum::<u64>()), (4, 0));
}
