//! The client protocols that have ports of their own. A new one gets its flags in [`ProtocolFlags`], and a line in
//! [`ProtocolFlags::offers`]. Checking its URLs, binding, TLS, limits, starting and stopping are the same for all.

pub(crate) mod kafka_listeners;
pub(crate) mod table_protection;
#[cfg(test)]
mod tests;

use crate::node_settings::NodeSettings;
use crate::threads::KafkaOnOwnThreads;
use crate::zookeeper::ZookeeperFlags;
use clap::{ArgAction, Args, value_parser};
use std::sync::Arc;
use synod_cli::duration::parse_days;
use synod_cli::url::HostPort;
use synod_frontend::{Protocol, ProxyNetwork, TrustedProxies};
use synod_kafka_rules::limits::PARTITIONS_MAX;
use synod_kafka_server::StreamsOptions;
use synod_s3_server::{Domain, S3};

/// The flags of all such protocols.
#[derive(Args, Clone, Debug)]
pub(crate) struct ProtocolFlags {
    /// Addresses or networks from which proxies connect, such as 10.0.0.9 or 10.0.1.0/28. Only these
    /// can name a client's address and TLS, by the PROXY protocol or by X-Forwarded-For and -Proto
    #[arg(long, value_delimiter = ',', value_name = "NETWORKS")]
    trusted_proxies: Vec<ProxyNetwork>,

    /// URLs to serve ZooKeeper's protocol on
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_zookeeper_urls: Vec<String>,

    #[command(flatten)]
    zookeeper: ZookeeperFlags,

    /// URLs to serve files on, with S3's API
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_s3_urls: Vec<String>,

    /// Host names of S3's endpoint whose subdomains are buckets, as in BUCKET.s3.example.org,
    /// besides localhost and --service-name
    #[arg(long, value_delimiter = ',', value_name = "DOMAINS")]
    s3_domains: Vec<Domain>,

    /// Ask clients of S3 for no certificate, despite --trusted-ca-file: its tools and browsers have
    /// none. Enable authentication first, or anyone who can connect can read and write all files
    #[arg(long)]
    s3_without_client_certs: bool,

    /// URLs to serve files on with WebHDFS, for Hadoop and Spark
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_webhdfs_urls: Vec<String>,

    /// Ask clients of WebHDFS for no certificate, despite --trusted-ca-file: jobs send tokens instead.
    /// Enable authentication first, or anyone who can connect can read and write all files
    #[arg(long)]
    webhdfs_without_client_certs: bool,

    /// URLs to serve Kafka's protocol on
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_kafka_urls: Vec<String>,

    /// URLs that this node advertises to Kafka's clients: one for each of --listen-kafka-urls, in the same order
    /// [default: those that it listens on]
    #[arg(long, value_delimiter = ',', value_name = "URLS", requires = "listen_kafka_urls")]
    pub(crate) advertise_kafka_urls: Vec<String>,

    /// Ask Kafka's clients for no certificate, despite --trusted-ca-file: they log in by SASL instead.
    /// Enable authentication first, or anyone who can connect can read and write all topics
    #[arg(long)]
    kafka_without_client_certs: bool,

    /// The partitions of a topic that is created on first use, or without a number
    #[arg(long, default_value_t = 1, value_name = "COUNT")]
    #[arg(value_parser = value_parser!(i32).range(1..=PARTITIONS_MAX as i64))]
    kafka_num_partitions: i32,

    /// Create a topic on first use, if the client allows that
    #[arg(long, default_value_t = true, action = ArgAction::Set, value_name = "BOOL")]
    kafka_auto_create_topics: bool,

    /// The longest transaction.timeout.ms that Kafka's producers may ask for. Flink asks for 1h
    #[arg(long, default_value = "15m", value_parser = parse_timeout_ms, value_name = "DURATION")]
    kafka_transaction_max_timeout: i32,

    /// URLs to serve tables on, with DynamoDB's API
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_dynamodb_urls: Vec<String>,

    /// Ask DynamoDB's clients for no certificate, despite --trusted-ca-file: they sign their requests instead.
    /// Enable authentication first, or anyone who can connect can read and write all tables
    #[arg(long)]
    dynamodb_without_client_certs: bool,

    #[command(flatten)]
    pub(crate) table_protection: table_protection::ProtectionFlags,

    /// Spread a table over more groups once it has more than this in each
    #[arg(long, default_value_t = synod_table_server::GROUP_BYTES_DEFAULT, value_name = "BYTES")]
    #[arg(value_parser = value_parser!(u64).range(1..))]
    pub(crate) table_split_bytes: u64,

    /// URLs to serve SQL queries and views on, with PostgreSQL's protocol; needs the compute engine
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    listen_postgres_urls: Vec<String>,

    /// Ask PostgreSQL's clients for no certificate, despite --trusted-ca-file: they send passwords instead.
    /// Enable authentication first, or anyone who can connect can read all data
    #[arg(long)]
    postgres_without_client_certs: bool,
}

/// Kafka's protocol has timeouts in 31 bits.
fn parse_timeout_ms(text: &str) -> Result<i32, String> {
    let timeout_ms = i32::try_from(parse_days(text)?.as_millis()).ok().filter(|it| *it > 0);
    timeout_ms.ok_or_else(|| "write a duration from 1ms to 24d".to_owned())
}

/// A protocol, and the URLs to serve it on.
#[derive(Clone, Debug)]
pub(crate) struct Offer<Url = String> {
    /// The flag with the URLs, without dashes.
    pub(crate) flag: &'static str,
    pub(crate) urls: Vec<Url>,
    pub(crate) protocol: Arc<dyn Protocol>,
    /// Whether its clients need no certificate, whatever those of the client port need.
    pub(crate) waives_certificates: bool,
}

impl Offer {
    fn new(flag: &'static str, urls: &[String], protocol: impl Protocol + 'static) -> Self {
        Self { flag, urls: urls.to_vec(), protocol: Arc::new(protocol), waives_certificates: false }
    }
}

impl ProtocolFlags {
    /// Every protocol. One without URLs is not served.
    ///
    /// # Errors
    /// Returns a message that names the invalid flag.
    pub(crate) fn offers(&self, node: &NodeSettings<'_>) -> Result<Vec<Offer>, String> {
        let zookeeper = self.zookeeper.protocol(node)?;
        if !cfg!(feature = "compute") && !self.listen_postgres_urls.is_empty() {
            return Err("--listen-postgres-urls needs the compute engine: install the package synod-compute, or build with `--features compute`".to_owned());
        }
        Ok(vec![
            Offer::new("listen-zookeeper-urls", &self.listen_zookeeper_urls, zookeeper),
            Offer {
                waives_certificates: self.s3_without_client_certs,
                ..Offer::new("listen-s3-urls", &self.listen_s3_urls, self.s3(node))
            },
            Offer {
                waives_certificates: self.webhdfs_without_client_certs,
                ..Offer::new(
                    "listen-webhdfs-urls",
                    &self.listen_webhdfs_urls,
                    synod_webhdfs_server::WebHdfs,
                )
            },
            Offer {
                waives_certificates: self.kafka_without_client_certs,
                ..Offer::new("listen-kafka-urls", &self.listen_kafka_urls, KafkaOnOwnThreads)
            },
            Offer {
                waives_certificates: self.dynamodb_without_client_certs,
                ..Offer::new(
                    "listen-dynamodb-urls",
                    &self.listen_dynamodb_urls,
                    synod_dynamodb_server::DynamoDb,
                )
            },
            #[cfg(feature = "compute")]
            Offer {
                waives_certificates: self.postgres_without_client_certs,
                ..Offer::new(
                    "listen-postgres-urls",
                    &self.listen_postgres_urls,
                    synod_postgres_server::Postgres,
                )
            },
        ])
    }

    pub(crate) fn streams(&self) -> StreamsOptions {
        StreamsOptions {
            num_partitions: self.kafka_num_partitions,
            auto_create_topics: self.kafka_auto_create_topics,
            transaction_timeout_ms_max: self.kafka_transaction_max_timeout,
        }
    }

    pub(crate) fn trusted_proxies(&self) -> TrustedProxies {
        TrustedProxies::new(&self.trusted_proxies)
    }

    /// The wildcard for the buckets below the service's name, for the built-in certificate.
    ///
    /// A name of one label, such as `localhost`, gets none. OpenSSL never matches such a wildcard, and rustls rejects the whole
    /// certificate for it if the CA has name constraints.
    pub(crate) fn bucket_hosts(&self, service_name: Option<&str>) -> Option<String> {
        let name = service_name.filter(|_| !self.listen_s3_urls.is_empty())?;
        let can_have_wildcard =
            name.parse::<Domain>().is_ok() && name.trim_end_matches('.').contains('.');
        can_have_wildcard.then(|| format!("*.{name}"))
    }

    fn s3(&self, node: &NodeSettings<'_>) -> S3 {
        let listened =
            self.listen_s3_urls.iter().filter_map(|it| HostPort::parse("", it.trim()).ok());
        let hosts = node.urls.iter().cloned().chain(listened).map(|url| url.host);
        let machine = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let mut own_names: Vec<_> = hosts.chain([node.name.to_owned(), machine]).collect();
        own_names.extend_from_slice(node.certified_hosts);

        // The service's name may be an address, which has no subdomains.
        let of_service = node.service_name.and_then(|name| name.parse().ok());
        let domains = self.s3_domains.iter().cloned().chain(of_service).collect();
        S3::new(domains, &own_names)
    }
}
