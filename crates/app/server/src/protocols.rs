//! The client protocols that have ports of their own. A new one gets its flags in [`ProtocolFlags`], and a line in
//! [`ProtocolFlags::offers`]. Checking its URLs, binding, TLS, limits, starting and stopping are the same for all.

pub(crate) mod kafka_listeners;
pub(crate) mod table_protection;
#[cfg(test)]
mod tests;

use crate::node_settings::NodeSettings;
use crate::settings::ClusterSettings;
use crate::threads::KafkaOnOwnThreads;
use crate::zookeeper;
use clap::Args;
use std::sync::Arc;
use synod_cli::url::HostPort;
use synod_frontend::Protocol;
use synod_s3_server::{Domain, Hosts, S3};

/// The flags of all such protocols.
#[derive(Args, Clone, Debug)]
pub(crate) struct ProtocolFlags {
    /// URLs to serve ZooKeeper's protocol on
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_zookeeper_urls: Vec<String>,

    /// URLs to serve files on, with S3's API
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_s3_urls: Vec<String>,

    /// URLs to serve files on with WebHDFS, for Hadoop and Spark
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_webhdfs_urls: Vec<String>,

    /// URLs to serve Kafka's protocol on
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_kafka_urls: Vec<String>,

    /// URLs that this node advertises to Kafka's clients: one for each of --listen-kafka-urls, in the same order
    /// [default: those that it listens on]
    #[arg(long, value_delimiter = ',', value_name = "URLS", requires = "listen_kafka_urls")]
    pub(crate) advertise_kafka_urls: Vec<String>,

    /// URLs to serve tables on, with DynamoDB's API
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_dynamodb_urls: Vec<String>,

    /// URLs to serve SQL queries and views on, with PostgreSQL's protocol; needs the compute engine
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_postgres_urls: Vec<String>,
}

/// A protocol, and the URLs to serve it on.
#[derive(Clone, Debug)]
pub(crate) struct Offer<Url = String> {
    /// The flag with the URLs, without dashes.
    pub(crate) flag: &'static str,
    pub(crate) urls: Vec<Url>,
    pub(crate) protocol: Arc<dyn Protocol>,
}

impl Offer {
    fn new(flag: &'static str, urls: &[String], protocol: impl Protocol + 'static) -> Self {
        Self { flag, urls: urls.to_vec(), protocol: Arc::new(protocol) }
    }
}

impl<Url> Offer<Url> {
    /// The protocol's name, such as `s3`.
    pub(crate) fn name(&self) -> &'static str {
        self.flag.trim_start_matches("listen-").trim_end_matches("-urls")
    }

    /// Whether it is among the ports of the setting `without-client-certs`.
    pub(crate) fn is_among(&self, ports: &[String]) -> bool {
        ports.iter().any(|port| port == self.name())
    }
}

impl ProtocolFlags {
    /// Every protocol. One without URLs is not served.
    ///
    /// # Errors
    /// Returns a message that names the invalid flag.
    pub(crate) fn offers(&self, node: &NodeSettings<'_>) -> Result<Vec<Offer>, String> {
        if !cfg!(feature = "compute") && !self.listen_postgres_urls.is_empty() {
            return Err("--listen-postgres-urls needs the compute engine: install the package synod-compute, or build with `--features compute`".to_owned());
        }
        Ok(vec![
            Offer::new(
                "listen-zookeeper-urls",
                &self.listen_zookeeper_urls,
                zookeeper::protocol(node),
            ),
            Offer::new("listen-s3-urls", &self.listen_s3_urls, self.s3(node)),
            Offer::new(
                "listen-webhdfs-urls",
                &self.listen_webhdfs_urls,
                synod_webhdfs_server::WebHdfs,
            ),
            Offer::new("listen-kafka-urls", &self.listen_kafka_urls, KafkaOnOwnThreads),
            Offer::new(
                "listen-dynamodb-urls",
                &self.listen_dynamodb_urls,
                synod_dynamodb_server::DynamoDb,
            ),
            #[cfg(feature = "compute")]
            Offer::new(
                "listen-postgres-urls",
                &self.listen_postgres_urls,
                synod_postgres_server::Postgres,
            ),
        ])
    }

    /// The flags of the protocols that the node does not serve.
    pub(crate) fn closed_ports(&self) -> impl Iterator<Item = &'static str> {
        let all = [
            ("listen-zookeeper-urls", &self.listen_zookeeper_urls),
            ("listen-s3-urls", &self.listen_s3_urls),
            ("listen-webhdfs-urls", &self.listen_webhdfs_urls),
            ("listen-kafka-urls", &self.listen_kafka_urls),
            ("listen-dynamodb-urls", &self.listen_dynamodb_urls),
            ("listen-postgres-urls", &self.listen_postgres_urls),
        ];
        all.into_iter().filter(|(_, urls)| urls.is_empty()).map(|(flag, _)| flag)
    }

    fn s3(&self, node: &NodeSettings<'_>) -> S3 {
        let listened =
            self.listen_s3_urls.iter().filter_map(|it| HostPort::parse("", it.trim()).ok());
        let hosts = node.urls.iter().cloned().chain(listened).map(|url| url.host);
        let machine = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let mut own_names: Vec<_> = hosts.chain([node.name.to_owned(), machine]).collect();
        own_names.extend_from_slice(node.certified_hosts);
        let hosts = node.shared.follow(move |settings| {
            // The service's name may be an address, which has no subdomains.
            let of_service = settings.service_name.as_ref().and_then(|name| name.parse().ok());
            let domains = settings.s3_domains.iter().cloned().chain(of_service).collect();
            Hosts::new(domains, &[own_names.as_slice(), &settings.cert_hosts].concat())
        });
        S3 { hosts }
    }
}

/// The wildcard for the buckets below the service's name, for the built-in certificate.
///
/// A name of one label, such as `localhost`, gets none. OpenSSL never matches such a wildcard, and rustls rejects the whole
/// certificate for it if the CA has name constraints.
pub(crate) fn bucket_hosts(settings: &ClusterSettings) -> Option<String> {
    let name = settings.service_name.as_ref()?;
    let can_have_wildcard =
        name.parse::<Domain>().is_ok() && name.trim_end_matches('.').contains('.');
    can_have_wildcard.then(|| format!("*.{name}"))
}
