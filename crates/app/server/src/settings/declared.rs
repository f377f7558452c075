//! Every setting of a cluster, and the rules between them.
//!
//! Backups, the expiry of uploads and the automatic upgrade cannot be undone, so they do not follow their fields. Each reads its
//! setting from the confirmed state of group 0 that it acts on.

use super::declaration::{Declaration, Flag, declare};
use super::values;
use crate::retention::{self, Amount, Mode};
use crate::timing::{self, Timing};
use std::time::Duration;
use synod_access::UpgradeDelay;
use synod_cli::duration::parse_duration;
use synod_cli::size::parse_size;
use synod_commit_server::IdLifetime;
use synod_files_server::limits::UPLOAD_EXPIRY_DAYS_DEFAULT;
use synod_frontend::ProxyNetwork;
use synod_s3_server::Domain;
use synod_saga_server::AllowedUrl;
use synod_service::limits::{REQUEST_BYTES_MAX, TXN_OPERATIONS_MAX};
use synod_table_server::GROUP_BYTES_DEFAULT;
use synod_zookeeper_rules::wire::FRAME_BYTES_MAX;

/// The least limit for the size of requests. With less, not even the request that raises it again might fit.
const REQUEST_BYTES_MIN: usize = 1024;

const DURATION: Flag = Flag::Value("DURATION");
const BYTES: Flag = Flag::Value("BYTES");
const COUNT: Flag = Flag::Value("COUNT");
const MILLISECONDS: Flag = Flag::Value("MILLISECONDS");

declare! {
    /// How long a finding must last before the webhook and the history get it
    alert_after_seconds: u32 = values::between::<u32>(1, 86_400), Flag::None.or(60);

    /// URL that gets each lasting finding and its end
    alert_webhook: Option<String> = values::outside_url, Flag::None.traits().secret();

    /// How long a simple token is valid after its last use at a node, in seconds; 0 is the default
    auth_token_ttl: Duration = values::token_ttl, Flag::Value("SECONDS").or(300);

    /// Unit of --auto-compaction-retention: periodic (a duration) or revision (a number of
    /// revisions)
    auto_compaction_mode: Mode = retention::parse_mode, Flag::Value("MODE").or("periodic");

    /// How much history to keep, such as 30m; without a unit, a period is a number of hours. 0 keeps
    /// all history until a client compacts it [default: 1h, in either mode]
    auto_compaction_retention: Option<Amount> = retention::parse_amount, Flag::Value("RETENTION").traits();

    /// Buckets whose objects no backup saves, separated by commas
    backup_skip_buckets: String = values::skipped_names, Flag::None.traits();

    /// Topics whose messages no backup saves, separated by commas
    backup_skip_topics: String = values::skipped_names, Flag::None.traits();

    /// Cost of the hash with which a new password is stored, from 4 to 31; one more doubles it
    bcrypt_cost: u32 = values::between::<u32>(4, 31), Flag::Value("COST").or(10);

    /// With --builtin-ca: further hosts under which clients reach this node, such as a load balancer
    cert_hosts: Vec<String> = values::certified_hosts, Flag::List("HOSTS").traits();

    /// How long the id of a commit is kept unless the commit says otherwise: at least 1h, or 0 for
    /// ever
    commit_id_lifetime: IdLifetime = values::id_lifetime, DURATION.or("168h");

    /// Origins of web pages that may send requests to the client port and DynamoDB's; * allows all
    cors: Vec<String> = values::list::<String>, Flag::List("ORIGINS").traits();

    /// For development: tables accept DynamoDB's settings for encryption and point-in-time recovery,
    /// although they have no effect
    dynamodb_emulate_protection: bool = values::switch, Flag::Switch.traits();

    /// State that the data directories are on encrypted volumes, so that tables accept DynamoDB's
    /// setting for encryption
    dynamodb_encrypted_disks: bool = values::switch, Flag::Switch.traits();

    /// Time without a heartbeat after which a node may start an election, in milliseconds: at least
    /// five heartbeat intervals [default: 500, or five heartbeat intervals]
    election_timeout: Option<Duration> = timing::parse, MILLISECONDS.traits().after_restart();

    /// How long the chunks of a deleted or replaced file are kept, so that downloads can finish
    files_keep_deleted: Duration = parse_duration, DURATION.or("1h");

    /// How far from now a retention of object lock may end [default: 87840h, which is ten years]
    files_retention_max: Option<Duration> = parse_duration, DURATION.traits();

    /// Days without a new part after which a multipart upload is aborted, or `never`
    files_upload_expiry_days: Option<u32> = values::days_or_never, Flag::None.or(UPLOAD_EXPIRY_DAYS_DEFAULT);

    /// Interval between the leader's heartbeats, in milliseconds [default: 100]
    heartbeat_interval: Option<Duration> = timing::parse, MILLISECONDS.traits().after_restart();

    /// URL that is called each minute while there is a majority
    heartbeat_url: Option<String> = values::outside_url, Flag::None.traits().secret();

    /// Create a topic on first use, if the client allows that
    kafka_auto_create_topics: bool = values::switch, Flag::Value("BOOL").or(true);

    /// The partitions of a topic that is created on first use, or without a number
    kafka_num_partitions: i32 = values::partitions, COUNT.or(1);

    /// The longest transaction.timeout.ms that Kafka's producers may ask for, up to 24d. Flink asks
    /// for 1h
    kafka_transaction_max_timeout: i32 = values::kafka_timeout_ms, DURATION.or("15m");

    /// Maximum size of a client's request, in bytes, up to 2 MiB
    max_request_bytes: usize = values::request_bytes, BYTES.or(REQUEST_BYTES_MAX);

    /// Maximum number of operations in a transaction
    max_txn_ops: usize = values::count::<usize>, COUNT.or(TXN_OPERATIONS_MAX);

    /// Whether members try each other's ports for clients
    probe_ports: bool = values::switch, Flag::None.or(true);

    /// Size of the data, in bytes, above which writes that add data are refused; 0 and negative
    /// numbers set no limit [default: 8 GiB, or a quarter of a smaller disk]
    quota_backend_bytes: Option<u64> = values::quota, BYTES.traits();

    /// Recreate a member's replicas of key spaces elsewhere once it has been unreachable this long
    repair_after: Duration = parse_duration, DURATION.or("10m");

    /// Host names of S3's endpoint whose subdomains are buckets, as in BUCKET.s3.example.org,
    /// besides localhost and --service-name
    s3_domains: Vec<Domain> = values::list::<Domain>, Flag::List("DOMAINS").traits();

    /// How long a finished saga can be queried, and its gid is recognized
    saga_keep_finished: Duration = values::saga_lifetime, DURATION.or("24h");

    /// The services that sagas may call, such as http://stock:9001 or https://pay.example/api; a
    /// port of * allows all ports. Without it, sagas are refused
    saga_urls: Vec<AllowedUrl> = values::list::<AllowedUrl>, Flag::List("URLS").traits();

    /// Host name that leads clients to any member, by DNS or a load balancer. Certificates of the
    /// built-in CA have it, and `synod user add-app` gives it to clients that take one address
    service_name: Option<String> = values::host, Flag::Value("HOST").traits();

    /// Size of the messages of topics on a node, in bytes, above which producers are refused; 0
    /// sets no limit
    streams_quota_bytes: u64 = parse_size, BYTES.or(0);

    /// Spread a table over more groups once it has more than this in each
    table_split_bytes: u64 = values::split_bytes, BYTES.or(GROUP_BYTES_DEFAULT);

    /// Addresses or networks from which proxies connect, such as 10.0.0.9 or 10.0.1.0/28. Only these
    /// can name a client's address and TLS, by the PROXY protocol or by X-Forwarded-For and -Proto
    trusted_proxies: Vec<ProxyNetwork> = values::list::<ProxyNetwork>, Flag::List("NETWORKS").traits();

    /// How long all members must run a new release before the cluster's version is raised; `never`
    /// holds it
    upgrade_after_hours: Option<UpgradeDelay> = values::upgrade_delay, Flag::None.or(UpgradeDelay::DEFAULT_HOURS);

    /// Interval of progress notifications for idle watches that request them, such as 30s
    watch_progress_notify_interval: Duration = values::progress_interval, DURATION.or("10m");

    /// The ports that ask for no client certificate, despite --trusted-ca-file: any of s3, webhdfs,
    /// kafka, dynamodb and postgres. Their clients log in, so enable authentication first
    without_client_certs: Vec<String> = values::waived_ports, Flag::List("PORTS").traits().after_restart();

    /// Confirm every read of ZooKeeper's clients by a quorum, and not only those after a sync
    zookeeper_linearizable_reads: bool = values::switch, Flag::Switch.traits();

    /// Maximum size of a request of ZooKeeper's clients, in bytes, as ZooKeeper's jute.maxbuffer; up
    /// to 2031616
    zookeeper_max_request_bytes: usize = values::zookeeper_request_bytes, BYTES.or(FRAME_BYTES_MAX);

    /// Longest session timeout of ZooKeeper's clients, in milliseconds
    zookeeper_max_session_timeout: Duration = values::session_timeout, MILLISECONDS.or(40_000);

    /// Shortest session timeout of ZooKeeper's clients, in milliseconds
    zookeeper_min_session_timeout: Duration = values::session_timeout, MILLISECONDS.or(4000);

    /// Digest of a client of ZooKeeper's protocol that may do everything, as
    /// `user:base64(sha1(user:password))`
    zookeeper_super_digest: Option<String> = values::digest, Flag::Value("DIGEST").traits().secret();
}

impl ClusterSettings {
    /// Says which values do not fit each other.
    pub(crate) fn check(&self) -> Result<(), String> {
        self.timing()?;
        if let Some(amount) = self.auto_compaction_retention {
            retention::of(self.auto_compaction_mode, amount)?;
        }
        let (min, max) = (self.zookeeper_min_session_timeout, self.zookeeper_max_session_timeout);
        if min > max {
            return Err(format!(
                "--zookeeper-min-session-timeout {} is above --zookeeper-max-session-timeout {}",
                min.as_millis(),
                max.as_millis()
            ));
        }
        Ok(())
    }

    /// Refuses what one node may try with a flag, but what the whole cluster could not take back.
    pub(crate) fn check_for_cluster(&self) -> Result<(), String> {
        timing::check_for_cluster(self.heartbeat_interval, self.election_timeout)?;
        if self.max_request_bytes < REQUEST_BYTES_MIN || self.max_txn_ops == 0 {
            return Err(format!(
                "the cluster would refuse almost every request: max-request-bytes must be at least \
                 {REQUEST_BYTES_MIN}, and max-txn-ops at least 1"
            ));
        }
        Ok(())
    }

    /// The timers, with the default for one that is not set.
    pub(crate) fn timing(&self) -> Result<Timing, String> {
        Timing::of(self.heartbeat_interval, self.election_timeout)
    }
}
