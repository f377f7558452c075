//! What `synod produce` and `synod consume` share: finding the brokers, and delimiters.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, ValueEnum};
use synod_api::etcdserverpb::{AuthStatusRequest, auth_client::AuthClient};
use synod_api::synod::cluster::v1::{self as pb, cluster_client::ClusterClient};
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::ports::ports_of_members;
use synod_cli::problem::Problem;
use synod_cli::url::{HostPort, Scheme};
use synod_client::{Call, Kind};
use synod_kafka_client::{Client, Login, Mechanism, Options};
use synod_kafka_wire::records::Codec;

/// How to reach the brokers.
#[derive(Args, Clone, Debug)]
pub struct BrokerFlags {
    /// Addresses for Kafka's clients, of Synod or Kafka [default: ask --endpoints for them]
    #[arg(long, env = "SYNOD_BOOTSTRAP_SERVER", value_delimiter = ',', value_name = "HOST:PORT")]
    bootstrap_server: Vec<String>,
    /// How --user logs in
    #[arg(long, value_enum, ignore_case = true, default_value_t, value_name = "NAME")]
    sasl_mechanism: MechanismFlag,
}

/// A SASL mechanism.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, ValueEnum)]
pub enum MechanismFlag {
    /// Never sends the password.
    #[default]
    #[value(name = "scram-sha-256")]
    ScramSha256,
    /// The same with SHA-512.
    #[value(name = "scram-sha-512")]
    ScramSha512,
    /// Sends the password; use it with TLS.
    Plain,
}

impl From<MechanismFlag> for Mechanism {
    fn from(flag: MechanismFlag) -> Self {
        match flag {
            MechanismFlag::ScramSha256 => Self::ScramSha256,
            MechanismFlag::ScramSha512 => Self::ScramSha512,
            MechanismFlag::Plain => Self::Plain,
        }
    }
}

/// What ends a message in the input or the output.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, ValueEnum)]
pub(crate) enum Delimiter {
    /// A line feed.
    #[default]
    Newline,
    /// A zero byte.
    Nul,
    /// Nothing: the whole input is one message, and the output has only the messages' bytes.
    None,
}

impl Delimiter {
    pub(crate) fn byte(self) -> Option<u8> {
        match self {
            Self::Newline => Some(b'\n'),
            Self::Nul => Some(0),
            Self::None => None,
        }
    }
}

/// Parses `--compression`.
pub fn codec() -> impl TypedValueParser<Value = Codec> {
    let by_name = |name: String| Codec::ALL.into_iter().find(|codec| codec.name() == name);
    PossibleValuesParser::new(Codec::ALL.map(Codec::name))
        .map(move |name| by_name(name).unwrap_or_default())
}

impl BrokerFlags {
    /// A client of the brokers, which is not connected yet.
    pub async fn client(&self, cluster: &Cluster, global: &Global) -> Result<Client, Problem> {
        let tls = global.tls.load()?;
        let mut user = cluster.user();
        let bootstrap = if self.bootstrap_server.is_empty() {
            if user.is_some() && is_authentication_disabled(cluster).await {
                user = None;
            }
            discover(cluster, global, tls.is_some()).await?
        } else {
            let members = synod_cli::global::members(&self.bootstrap_server, global)
                .map_err(Problem::Usage)?;
            members.into_iter().map(|(address, _)| address).collect()
        };
        let mechanism = self.sasl_mechanism.into();
        let login = user.map(|(user, password)| Login { user, password, mechanism });
        Ok(Client::new(Options { bootstrap, tls, login, timeout: global.timeout }))
    }
}

/// Other commands ignore `--user` then, but SCRAM would still check it.
async fn is_authentication_disabled(cluster: &Cluster) -> bool {
    let ask = |call: Call| async move {
        AuthClient::new(call.user_channel()).auth_status(AuthStatusRequest {}).await
    };
    cluster.client().call(Kind::Read, ask).await.is_ok_and(|status| !status.enabled)
}

/// Asks one member for its port, and all of them only if that one has none.
async fn discover(
    cluster: &Cluster,
    global: &Global,
    has_tls: bool,
) -> Result<Vec<String>, Problem> {
    let ask = |call: Call| async move {
        ClusterClient::new(call.user_channel()).ports(pb::PortsRequest {}).await
    };
    let own = cluster.client().call(Kind::Read, ask).await?.ports;
    match addresses(&own, has_tls) {
        Ok(addresses) => Ok(addresses),
        Err(_) => addresses(&ports_of_members(cluster, global).await?.concat(), has_tls),
    }
}

/// The ports for Kafka's clients that fit the TLS flags.
fn addresses(ports: &[pb::Port], has_tls: bool) -> Result<Vec<String>, Problem> {
    let kafka = ports.iter().filter(|port| port.protocol == "kafka");
    let parsed = kafka.filter_map(|port| {
        Some((HostPort::parse("", &port.url).ok()?, port.url.split_once("://")?.1.to_owned()))
    });
    let (mut fitting, others): (Vec<_>, Vec<_>) =
        parsed.partition(|(url, _)| (url.scheme == Scheme::Https) == has_tls);
    // A member's loopback address means another machine here.
    if fitting.iter().any(|(url, _)| !url.is_loopback()) {
        fitting.retain(|(url, _)| !url.is_loopback());
    }
    if !fitting.is_empty() {
        return Ok(fitting.into_iter().map(|(_, address)| address).collect());
    }
    Err(Problem::Usage(match others.first() {
        None => "no member that responds has a port for Kafka's clients: start the nodes with \
                 --listen-kafka-urls, as `synod dev` does"
            .into(),
        Some((_, address)) if has_tls => format!(
            "the port for Kafka's clients has no TLS: use --bootstrap-server {address} without the TLS flags"
        ),
        Some((_, address)) => format!(
            "the port for Kafka's clients has TLS: use --bootstrap-server {address} with --cacert"
        ),
    }))
}

/// Checks `--partition` against the number of a topic's partitions.
pub(crate) fn check_partition(asked: Option<i32>, topic: &str, count: i32) -> Result<(), Problem> {
    match asked {
        Some(partition) if partition >= count => Err(Problem::Absent(format!(
            "the topic `{topic}` has no partition {partition}; its last one is {}",
            count - 1
        ))),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_with_tls_never_gets_a_port_without() {
        let port = |protocol: &str, url: &str| pb::Port {
            protocol: protocol.into(),
            url: url.into(),
            ..pb::Port::default()
        };
        let ports = [
            port("s3", "https://a:9000"),
            port("kafka", "http://127.0.0.1:1"),
            port("kafka", "http://a:9092"),
        ];
        assert_eq!(addresses(&ports, false), Ok(vec!["a:9092".to_owned()]));
        assert_eq!(addresses(&ports[..2], false), Ok(vec!["127.0.0.1:1".to_owned()]));
        assert!(addresses(&ports, true).is_err());
    }
}
