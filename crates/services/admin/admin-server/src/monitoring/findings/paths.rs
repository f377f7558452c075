//! Ports that members cannot connect to, and links that lose large packets.

use super::super::observation::{Observation, ObservedMember};
use super::super::probes::peer_host;
use super::super::reports::PortProbe;
use std::collections::BTreeSet;
use synod_access::FindingKind;
use synod_service::{Finding, list};
use synod_tls::host_of;

const PORT_UNREACHABLE: FindingKind = FindingKind::new("port-unreachable");
pub(super) const LARGE_PACKETS_LOST: FindingKind = FindingKind::new("large-packets-lost");

/// Clients may reach addresses that members cannot, so a port counts only if it is the exception: others connect to the same
/// protocol of another member, and to the same host.
pub(super) fn unreachable_ports(cluster: &Observation) -> Vec<Finding> {
    let probes = || cluster.reports().flat_map(|(_, state)| &state.probes);
    let reached = || probes().filter(|it| it.is_reached);
    let mut findings = Vec::new();
    for (member, _) in cluster.reports() {
        let is_exception = |port: &&PortProbe| {
            let host = host_of(&port.url);
            !reached().any(|it| it.url == port.url)
                && reached().any(|it| it.protocol == port.protocol && it.member != port.member)
                && (host == peer_host(&member.known.member)
                    || reached().any(|it| host_of(&it.url) == host))
        };
        let failed = probes().filter(|it| it.member == member.id()).filter(is_exception);
        let ports: BTreeSet<_> = failed.map(|it| (&it.protocol, &it.url)).collect();
        findings
            .extend(ports.into_iter().map(|(protocol, url)| unreachable(member, protocol, url)));
    }
    findings
}

fn unreachable(member: &ObservedMember, protocol: &str, url: &str) -> Finding {
    let name = member.name();
    let text = format!(
        "The other members cannot connect to the {protocol} port of {name}, {url}, so its clients probably cannot either."
    );
    let remedy = "Open the port in the firewall of that machine, or correct the address that it advertises. If only \
                  clients may reach it, run `synod config set probe-ports false`.";
    Finding::new(PORT_UNREACHABLE, format!("{name} {url}"), text).on(name).remedy(remedy, &[])
}

/// Blames as few members as it can: first the one with the most such links.
pub(super) fn large_packets(cluster: &Observation) -> Vec<Finding> {
    let mut links = BTreeSet::new();
    for (member, state) in cluster.reports() {
        let link = |other: &u64| [member.id().min(*other), member.id().max(*other)];
        links.extend(state.loses_large_packets.iter().map(link));
    }
    let mut findings = Vec::new();
    loop {
        let count = |id: &u64| links.iter().filter(|link| link.contains(id)).count();
        let Some(blamed) = links.iter().flatten().copied().max_by_key(count) else {
            return findings;
        };
        let others = links.iter().filter(|link| link.contains(&blamed)).flatten();
        let others = others.filter(|id| **id != blamed).map(|id| cluster.name_of(*id));
        let (name, others) = (cluster.name_of(blamed), list(others).unwrap_or_default());
        let text =
            format!("Small packets pass between {name} and {others}, but large ones are lost.");
        let remedy = "The MTU of a network interface is larger than that of a switch or tunnel on the way. Lower it, or \
                      let the ICMP messages about packets that are too large pass. `ping -M do -s 1472 HOST` tests it.";
        let finding = Finding::new(LARGE_PACKETS_LOST, &name, text).on(name).critical();
        findings.push(finding.remedy(remedy, &[]));
        links.retain(|link| !link.contains(&blamed));
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::healthy;
    use super::*;

    /// Each member tries the ports for S3 and Kafka of the others. `kafka_of` gives the host of the latter, and the result.
    fn members_with_findings(kafka_of: fn(u64) -> (&'static str, bool)) -> Vec<String> {
        let mut cluster = healthy();
        for own in 1..=5 {
            for member in (1..=5).filter(|it| *it != own) {
                let (host, is_reached) = kafka_of(member);
                let probe = |protocol: &str, url, is_reached| PortProbe {
                    member,
                    protocol: protocol.into(),
                    url,
                    is_reached,
                };
                cluster.state(own as usize).probes.extend([
                    probe("s3", format!("http://n{member}:9000"), true),
                    probe("kafka", format!("http://{host}{member}:9092"), is_reached),
                ]);
            }
        }
        unreachable_ports(&cluster).into_iter().map(|it| it.member).collect()
    }

    #[test]
    fn a_port_is_reported_only_if_it_is_the_exception() {
        assert_eq!(members_with_findings(|member| ("n", member != 4)), ["n4"]);
        assert_eq!(members_with_findings(|_| ("n", true)), [""; 0]);
        assert_eq!(members_with_findings(|_| ("n", false)), [""; 0], "only clients may connect");
        let public = |member| if member == 4 { ("public", false) } else { ("n", true) };
        assert_eq!(members_with_findings(public), [""; 0], "only clients know that host");
    }

    #[test]
    fn the_member_that_all_lossy_links_have_in_common_is_named() {
        let mut cluster = healthy();
        cluster.state(1).loses_large_packets = vec![3];
        cluster.state(3).loses_large_packets = vec![1, 5];
        let texts: Vec<_> = large_packets(&cluster).into_iter().map(|it| it.text).collect();
        assert_eq!(
            texts,
            ["Small packets pass between n3 and n1 and n5, but large ones are lost."]
        );
    }
}
