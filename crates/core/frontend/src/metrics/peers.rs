//! The links to the other members, under etcd's names and labels.

use synod_access::LinkMetrics;
use synod_metrics::Text;

const ACTIVE: &str = "etcd_network_active_peers";
const DISCONNECTED: &str = "etcd_network_disconnected_peers_total";
const SENT: &str = "etcd_network_peer_sent_bytes_total";
const RECEIVED: &str = "etcd_network_peer_received_bytes_total";
const DROPPED: &str = "etcd_network_peer_sent_failures_total";
const ROUND_TRIPS: &str = "etcd_network_peer_round_trip_time_seconds";

pub(super) fn write(text: &mut Text, member: u64, links: &[LinkMetrics]) {
    text.family(ACTIVE, "gauge", "1 if this member has a connection to the peer, 0 otherwise.");
    text.family(DISCONNECTED, "counter", "Connections to the peer that have ended.");
    text.family(SENT, "counter", "Bytes of messages to the peer.");
    text.family(RECEIVED, "counter", "Bytes of messages from the peer.");
    text.family(DROPPED, "counter", "Messages to the peer that were dropped unsent.");
    text.family(ROUND_TRIPS, "histogram", "Round trips of pings to the peer, in seconds.");
    let local = format!("{member:x}");
    for link in links {
        let remote = format!("{:x}", link.store.0);
        let (both, to) = ([("Local", &*local), ("Remote", &*remote)], [("To", &*remote)]);
        text.sample(ACTIVE, &both, u8::from(link.is_connected));
        text.sample(DISCONNECTED, &both, link.disconnections);
        text.sample(SENT, &to, link.sent_bytes);
        text.sample(RECEIVED, &[("From", &remote)], link.received_bytes);
        text.sample(DROPPED, &to, link.dropped);
        text.histogram(ROUND_TRIPS, &to, &link.round_trips);
    }
}
