//! The settings of Hadoop's clients inside Spark. Pure.

use super::discovery::Storage;
use super::properties::Setting;
use synod_contract::files::REGION;

/// All cores, and four attempts for a task, as on a cluster. With Spark's default of one, a job fails if the node that
/// it is writing to dies.
pub(super) const LOCAL_MASTER: &str = "local[*,4]";

/// How long a client waits for a dead machine before it tries the next member. Hadoop's default is a minute.
const CONNECT_TIMEOUT: &str = "5s";

const FAILOVER_PROVIDER: &str =
    "org.apache.hadoop.hdfs.server.namenode.ha.ConfiguredFailoverProxyProvider";

fn hadoop(name: &str, value: &str) -> Setting {
    (format!("spark.hadoop.{name}"), value.to_owned())
}

/// Presents the members as the name nodes of one HA name service, which is the default file system.
pub(super) fn webhdfs(storage: &Storage) -> Vec<Setting> {
    let file_system = storage.name_service();
    let service = &file_system.authority;
    let names: Vec<_> = (1..=storage.addresses.len()).map(|number| format!("m{number}")).collect();
    let mut settings = vec![
        hadoop("fs.defaultFS", &file_system.url()),
        hadoop("dfs.nameservices", service),
        hadoop(&format!("dfs.client.failover.proxy.provider.{service}"), FAILOVER_PROVIDER),
        hadoop("dfs.webhdfs.socket.connect-timeout", CONNECT_TIMEOUT),
        hadoop(&format!("dfs.ha.namenodes.{service}"), &names.join(",")),
    ];
    let scheme = if storage.has_tls { "https" } else { "http" };
    for (name, address) in names.iter().zip(&storage.addresses) {
        settings.push(hadoop(&format!("dfs.namenode.{scheme}-address.{service}.{name}"), address));
    }
    settings
}

/// Maps `hdfs://HOST/PATH` to `/PATH`. A mount table with only a fallback also covers buckets that the job creates.
pub(super) fn hdfs_hosts(storage: &Storage, hosts: &[String]) -> Vec<Setting> {
    if hosts.is_empty() {
        return Vec::new();
    }
    let root = storage.name_service().url() + "/";
    let table = |host| hadoop(&format!("fs.viewfs.mounttable.{host}.linkFallback"), &root);
    let scheme = [
        hadoop("fs.hdfs.impl", "org.apache.hadoop.fs.viewfs.ViewFileSystemOverloadScheme"),
        hadoop("fs.viewfs.ignore.port.in.mount.table.name", "true"),
    ];
    scheme.into_iter().chain(hosts.iter().map(table)).collect()
}

/// Makes streams use Hadoop's `FileSystem` for checkpoints. Their default, `FileContext`, ignores [`hdfs_hosts`].
///
/// `has_class` tells whether Spark has a class: this one has moved between releases.
pub(super) fn checkpoint_manager(has_class: impl Fn(&str) -> bool) -> Option<Setting> {
    let class = |package| {
        format!("org.apache.spark.sql.execution.{package}.FileSystemBasedCheckpointFileManager")
    };
    let found =
        ["streaming.checkpointing", "streaming"].map(class).into_iter().find(|it| has_class(it))?;
    Some(("spark.sql.streaming.checkpointFileManagerClass".into(), found))
}

/// Sends `s3a://` to a member's port for S3, if there is one. Spark copies the access key from the driver's variables.
pub(super) fn s3a(storage: &Storage) -> Vec<Setting> {
    let Some(url) = &storage.s3_url else { return Vec::new() };
    let mut settings = vec![
        hadoop("fs.s3a.endpoint", url),
        hadoop("fs.s3a.endpoint.region", REGION),
        hadoop("fs.s3a.path.style.access", "true"),
        // The default providers would ask the metadata service of EC2.
        hadoop(
            "fs.s3a.aws.credentials.provider",
            "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider",
        ),
    ];
    if !storage.has_authentication {
        // Requests must be signed, but any key will do.
        settings.extend([hadoop("fs.s3a.access.key", "any"), hadoop("fs.s3a.secret.key", "any")]);
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_tls_the_addresses_and_links_use_it() {
        let storage = Storage {
            addresses: vec!["a:1".into(), "b:2".into()],
            has_tls: true,
            ..Storage::default()
        };
        let settings = [webhdfs(&storage), hdfs_hosts(&storage, &["old".into()])].concat();
        for (name, value) in [
            ("fs.defaultFS", "swebhdfs://synod"),
            ("dfs.ha.namenodes.synod", "m1,m2"),
            ("dfs.namenode.https-address.synod.m2", "b:2"),
            ("fs.viewfs.mounttable.old.linkFallback", "swebhdfs://synod/"),
        ] {
            assert!(settings.contains(&hadoop(name, value)), "{name}: {settings:?}");
        }
    }

    #[test]
    fn no_placeholder_hides_the_access_key_of_a_user() {
        let has_placeholder = |has_authentication| {
            let storage = Storage {
                s3_url: Some("http://a:1".into()),
                has_authentication,
                ..Storage::default()
            };
            s3a(&storage).contains(&hadoop("fs.s3a.access.key", "any"))
        };
        assert_eq!([false, true].map(has_placeholder), [true, false]);
    }
}
