//! Kafka's listeners of a development cluster, for clients in containers. Pure.

use super::nodes::NodePlan;
use clap::Args;
use synod_cli::url::HostPort;

/// The distance between the ports of two nodes, as for all other ports.
const PORT_STEP: u16 = 2;

/// Leaves room for the ports of a hundred nodes: the number of a removed node is not used again.
const PORT_MAX: u16 = u16::MAX - 100 * PORT_STEP;

/// The flags that replace the port for Kafka's clients.
#[derive(Args, Clone, Debug)]
pub(super) struct KafkaListeners {
    /// URLs on which the first node serves Kafka's protocol. Each further node adds 2 to the ports
    #[arg(long, value_delimiter = ',', value_name = "URLS", value_parser = parse_url)]
    listen_kafka_urls: Vec<HostPort>,

    /// URLs that it advertises, one for each of those. Each further node adds 2 to the ports
    #[arg(long, value_delimiter = ',', value_name = "URLS", value_parser = parse_url)]
    #[arg(requires = "listen_kafka_urls")]
    advertise_kafka_urls: Vec<HostPort>,

    /// Allow those listeners beyond loopback without TLS: anyone who can connect can read and write all topics
    #[arg(long, requires = "listen_kafka_urls")]
    insecure: bool,
}

impl KafkaListeners {
    /// Removes the default port from a node's settings, if the flags replace it.
    pub(super) fn replace_default_port(&self, plan: &mut NodePlan) {
        if !self.listen_kafka_urls.is_empty() {
            plan.kafka_port = None;
        }
    }

    /// The further arguments of the node with this number.
    pub(super) fn arguments(&self, number: u16) -> Vec<String> {
        let flags =
            [("listen", &self.listen_kafka_urls), ("advertise", &self.advertise_kafka_urls)];
        let mut arguments = Vec::new();
        for (verb, urls) in flags.into_iter().filter(|(_, urls)| !urls.is_empty()) {
            let urls: Vec<_> = urls.iter().map(|url| url_of_node(url, number)).collect();
            arguments.push(format!("--{verb}-kafka-urls={}", urls.join(",")));
        }
        arguments.extend(self.insecure.then(|| "--insecure".to_owned()));
        arguments
    }

    /// Says where the clients of each listener connect. Empty without the flags.
    pub(super) fn welcome(&self, plans: &[&NodePlan]) -> String {
        let is_advertised = !self.advertise_kafka_urls.is_empty();
        let urls = if is_advertised { &self.advertise_kafka_urls } else { &self.listen_kafka_urls };
        let line = |url: &HostPort| {
            let urls: Vec<_> = plans.iter().map(|plan| url_of_node(url, plan.number)).collect();
            let addresses = urls.join(",").replace("http://", "").replace("https://", "");
            format!("\nKafka's clients connect to {addresses}\n")
        };
        urls.iter().map(line).collect()
    }
}

fn parse_url(text: &str) -> Result<HostPort, String> {
    let url =
        HostPort::parse("", text.trim()).ok().filter(|url| (1..=PORT_MAX).contains(&url.port));
    url.ok_or_else(|| format!("write http://HOST:PORT, with a port from 1 to {PORT_MAX}"))
}

fn url_of_node(url: &HostPort, number: u16) -> String {
    let offset = (number - 1).saturating_mul(PORT_STEP);
    url.with_port(url.port.saturating_add(offset)).to_string()
}
