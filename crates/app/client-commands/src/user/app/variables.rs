//! What each kind of client needs, as environment variables. Where clients read variables, these have their names.

use crate::hadoop_token::{Credential, FileSystem, TOKEN_VARIABLE};
use std::path::Path;
use synod_api::synod::cluster::v1::Port;
use synod_cli::output::Report;
use synod_cli::ports::without_scheme;
use synod_cli::problem::Problem;
use synod_text::quote;
use synod_tls::host_of;

/// A comment, and the variables below it. Those with empty values are left out.
type Section = (String, Vec<(&'static str, String)>);

/// An application's credentials, and the cluster's addresses.
pub(super) struct App<'a> {
    pub(super) name: &'a str,
    pub(super) password: &'a str,
    pub(super) key: Credential,
    pub(super) endpoints: Vec<String>,
    pub(super) ports: Vec<Port>,
    /// Empty if the cluster has none.
    pub(super) service_name: &'a str,
    pub(super) ca_file: Option<&'a Path>,
}

impl App<'_> {
    pub(super) fn report(&self) -> Result<Report, Problem> {
        let sections = [
            Some(self.etcd()),
            self.zookeeper(),
            self.s3(),
            self.dynamodb(),
            self.webhdfs()?,
            self.kafka(),
            self.postgres(),
            self.sagas(),
        ];
        let mut report = Report { columns: vec!["variable", "value"], ..Report::default() };
        let mut paragraphs = Vec::new();
        for (comment, variables) in sections.into_iter().flatten() {
            let mut text = format!("# {comment}\n");
            for (name, value) in variables.into_iter().filter(|(_, value)| !value.is_empty()) {
                text += &format!("{name}={}\n", quote(&value));
                report.json[name] = value.as_str().into();
                report.rows.push(vec![name.to_owned(), value]);
            }
            paragraphs.push(text);
        }
        Ok(Report { plain: paragraphs.join("\n").into_bytes(), ..report })
    }

    fn etcd(&self) -> Section {
        let variables = vec![
            ("SYNOD_ENDPOINTS", self.endpoints.join(",")),
            ("SYNOD_CACERT", self.ca_file()),
            ("SYNOD_USER", self.login()),
            ("ETCDCTL_ENDPOINTS", self.endpoints.join(",")),
            ("ETCDCTL_CACERT", self.ca_file()),
            ("ETCDCTL_USER", self.login()),
        ];
        (format!("synod and etcd: the keys below {}/", self.name), variables)
    }

    fn zookeeper(&self) -> Option<Section> {
        let urls = self.urls("zookeeper")?;
        let variables = vec![
            ("ZOOKEEPER_HOSTS", joined(&urls, without_scheme)),
            ("ZOOKEEPER_CA_FILE", self.ca_file_for(urls[0])),
            ("ZOOKEEPER_DIGEST", self.login()),
        ];
        Some((format!("ZooKeeper, with the scheme digest: the znode /{}", self.name), variables))
    }

    fn s3(&self) -> Option<Section> {
        let url = self.urls("s3")?[0];
        Some((
            format!("S3: the bucket {}", self.name),
            [vec![("AWS_ENDPOINT_URL", url.to_owned())], self.access_key(url)].concat(),
        ))
    }

    fn dynamodb(&self) -> Option<Section> {
        let url = self.urls("dynamodb")?[0];
        let key = if self.urls("s3").is_some() { Vec::new() } else { self.access_key(url) };
        let endpoints = vec![
            ("AWS_ENDPOINT_URL_DYNAMODB", url.to_owned()),
            ("AWS_ENDPOINT_URL_DYNAMODB_STREAMS", url.to_owned()),
        ];
        Some((format!("DynamoDB: the tables {}.*", self.name), [endpoints, key].concat()))
    }

    fn access_key(&self, url: &str) -> Vec<(&'static str, String)> {
        vec![
            ("AWS_CA_BUNDLE", self.ca_file_for(url)),
            ("AWS_REGION", "us-east-1".to_owned()),
            // boto3 reads only this one.
            ("AWS_DEFAULT_REGION", "us-east-1".to_owned()),
            ("AWS_ACCESS_KEY_ID", self.key.id.clone()),
            ("AWS_SECRET_ACCESS_KEY", self.key.secret.clone()),
        ]
    }

    fn webhdfs(&self) -> Result<Option<Section>, Problem> {
        let Some(url) = self.urls("webhdfs").map(|urls| urls[0]) else { return Ok(None) };
        let system =
            FileSystem { has_tls: has_tls(url), authority: without_scheme(url).to_owned() };
        let variables =
            vec![("WEBHDFS_URL", system.url()), (TOKEN_VARIABLE, self.key.tokens(&[system])?)];
        Ok(Some((format!("WebHDFS: the directory /{}", self.name), variables)))
    }

    fn kafka(&self) -> Option<Section> {
        let urls = self.urls("kafka")?;
        let protocol = if has_tls(urls[0]) { "SASL_SSL" } else { "SASL_PLAINTEXT" };
        let variables = vec![
            ("KAFKA_BOOTSTRAP_SERVERS", joined(&urls, without_scheme)),
            ("KAFKA_SECURITY_PROTOCOL", protocol.to_owned()),
            ("KAFKA_SSL_CA_LOCATION", self.ca_file_for(urls[0])),
            ("KAFKA_SASL_MECHANISM", "SCRAM-SHA-256".to_owned()),
            ("KAFKA_SASL_USERNAME", self.name.to_owned()),
            ("KAFKA_SASL_PASSWORD", self.password.to_owned()),
        ];
        Some((
            format!("Kafka: the topics, consumer groups and transactional ids {}.*", self.name),
            variables,
        ))
    }

    fn postgres(&self) -> Option<Section> {
        let urls = self.urls("postgres")?;
        let variables = vec![
            ("PGHOST", joined(&urls, host_of)),
            ("PGPORT", joined(&urls, |url| url.rsplit(':').next().unwrap_or_default())),
            ("PGSSLMODE", if has_tls(urls[0]) { "verify-full" } else { "" }.to_owned()),
            ("PGSSLROOTCERT", self.ca_file_for(urls[0])),
            ("PGDATABASE", "synod".to_owned()),
            ("PGUSER", self.name.to_owned()),
            ("PGPASSWORD", self.password.to_owned()),
        ];
        Some(("PostgreSQL: SQL on the data above".to_owned(), variables))
    }

    fn sagas(&self) -> Option<Section> {
        let endpoint = at_service(self.endpoints.first()?, self.service_name);
        let (scheme, address) = endpoint.split_once("://")?;
        let password = synod_contract::sagas::password_of(&self.key.secret);
        let url = format!("{scheme}://{}:{password}@{address}/api/dtmsvr", self.key.id);
        Some((
            format!("dtm, if the nodes have --saga-urls: the gids {}.*", self.name),
            vec![("DTM_URL", url)],
        ))
    }

    /// The URLs of a protocol, only those with TLS if there are any; `None` if no member serves it.
    fn urls(&self, protocol: &str) -> Option<Vec<&str>> {
        let urls = self.ports.iter().filter(|it| it.protocol == protocol).map(|it| it.url.as_str());
        let (encrypted, plain): (Vec<_>, Vec<_>) = urls.partition(|url| has_tls(url));
        [encrypted, plain].into_iter().find(|urls| !urls.is_empty())
    }

    fn login(&self) -> String {
        format!("{}:{}", self.name, self.password)
    }

    fn ca_file(&self) -> String {
        let path = self.ca_file.and_then(|file| std::path::absolute(file).ok());
        path.unwrap_or_default().display().to_string()
    }

    fn ca_file_for(&self, url: &str) -> String {
        if has_tls(url) { self.ca_file() } else { String::new() }
    }
}

/// The URL with the cluster's name in the place of its host, if the cluster has one.
pub(super) fn at_service(url: &str, service_name: &str) -> String {
    let parts = url.split_once("://").zip(url.rsplit_once(':'));
    match parts.filter(|_| !service_name.is_empty()) {
        Some(((scheme, _), (_, port))) if service_name.contains(':') => {
            format!("{scheme}://[{service_name}]:{port}")
        }
        Some(((scheme, _), (_, port))) => format!("{scheme}://{service_name}:{port}"),
        None => url.to_owned(),
    }
}

fn has_tls(url: &str) -> bool {
    url.starts_with("https://")
}

fn joined(urls: &[&str], part: fn(&str) -> &str) -> String {
    urls.iter().copied().map(part).collect::<Vec<_>>().join(",")
}
