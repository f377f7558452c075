//! `synod topic`.

mod feed;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::Subcommand;
use serde_json::{Map, Value, json};
use synod_api::synod::streams::v1 as pb;
use synod_api::synod::streams::v1::streams_client::StreamsClient;
use synod_cli::connection::Cluster;
use synod_cli::output::{Report, table};
use synod_cli::problem::Problem;
use synod_cli::size::parse_size;
use synod_cli::text::readable;
use synod_client::{Kind, UserChannel};

const CREATE_HELP: &str = "\
A producer also creates a topic, with the defaults, when it first uses it.

Examples:
  synod topic create orders --partitions 12 --config retention.ms=86400000
  synod topic create uploads --follow s3://shop/new/
  synod topic create stock --follow stock/ --snapshot --config cleanup.policy=compact";

/// Subcommands of `synod topic`.
#[derive(Subcommand, Clone, Debug)]
pub enum Topic {
    /// List the topics, each with its numbers of partitions, messages and bytes
    List,
    /// Create a topic
    #[command(after_help = CREATE_HELP)]
    Create {
        /// Its name
        name: String,
        /// How many partitions it has [default: the node's --kafka-num-partitions]
        #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
        partitions: Option<u32>,
        /// A setting by Kafka's name, such as retention.ms; can be repeated
        #[arg(long = "config", value_name = "NAME=VALUE", value_parser = parse_setting)]
        settings: Vec<pb::Setting>,

        #[command(flatten)]
        feed: feed::FeedFlags,
    },
    /// Stop the change feed of a topic; its source no longer keeps history for it
    Stop {
        /// The topic
        name: String,
    },
    /// Let a change feed continue where it has stopped, with your rights from now on
    Resume {
        /// The topic
        name: String,

        /// Accept a gap, and continue with the next change
        #[arg(long, conflicts_with_all = ["snapshot", "from_revision"])]
        from_now: bool,

        #[command(flatten)]
        start: feed::StartFlags,
    },
    /// Show the settings of a topic, and the leader, offsets and size of each partition
    Describe {
        /// Its name
        name: String,
    },
    /// Show the size of a topic and its quota, or set the quota
    Quota {
        /// The topic
        name: String,
        /// Refuse messages from this size on, such as 10GiB; 0 removes the quota. For administrators
        #[arg(value_parser = parse_size)]
        size: Option<u64>,
    },
    /// Delete a topic with its messages and committed offsets
    Delete {
        /// Its name
        name: String,
    },
    /// List the open transactions of producers with their age and what they hold back, or abort one
    Transactions {
        /// Abort the open transaction of this transactional id, and fence its producer
        #[arg(long, value_name = "ID")]
        abort: Option<String>,
    },
}

fn parse_setting(text: &str) -> Result<pb::Setting, String> {
    let (name, value) = text.split_once('=').ok_or("write it as NAME=VALUE")?;
    Ok(pb::Setting { name: name.to_owned(), value: value.to_owned(), is_default: false })
}

pub(crate) fn client(channel: UserChannel) -> StreamsClient<UserChannel> {
    StreamsClient::new(channel).max_decoding_message_size(usize::MAX)
}

impl Topic {
    pub(crate) async fn run(self, cluster: &Cluster) -> Result<Report, Problem> {
        match self {
            Self::List => list(cluster).await,
            Self::Create { name, partitions, settings, feed } => {
                let partitions = partitions.unwrap_or(0);
                let request = pb::CreateTopicRequest { topic: name, partitions, settings };
                feed.create(cluster, request).await
            }
            Self::Stop { name } => {
                let request = pb::StopFeedRequest { topic: name };
                let stop = |channel| async { client(channel).stop_feed(request.clone()).await };
                cluster.call(Kind::Repeatable, stop).await.map(|_| Report::default())
            }
            Self::Resume { name, from_now, start } => start.resume(cluster, name, from_now).await,
            Self::Describe { name } => {
                let topic = describe(cluster, &name).await?;
                Ok(topic.as_ref().map_or_else(|| not_found("topic"), described))
            }
            Self::Quota { name, size } => quota(cluster, &name, size).await,
            Self::Delete { name } => {
                let request = pb::DeleteTopicRequest { topic: name };
                let delete =
                    |channel| async { client(channel).delete_topic(request.clone()).await };
                let deleted = cluster.call(Kind::Once, delete).await?.deleted;
                Ok(if deleted { Report::default() } else { not_found("topic") })
            }
            Self::Transactions { abort: None } => transactions(cluster).await,
            Self::Transactions { abort: Some(transactional_id) } => {
                let request = pb::AbortTransactionRequest { transactional_id };
                let abort =
                    |channel| async { client(channel).abort_transaction(request.clone()).await };
                let negative = !cluster.call(Kind::Once, abort).await?.aborted;
                if negative {
                    eprintln!(
                        "synod: this id has no open transaction: `synod topic transactions` shows those that have"
                    );
                }
                Ok(Report { negative, ..Report::default() })
            }
        }
    }
}

/// `command` is the one whose `list` shows the names.
pub(crate) fn not_found(command: &str) -> Report {
    eprintln!(
        "synod: there is no such {}: `synod {command} list` shows the names",
        command.replace('-', " ")
    );
    Report { negative: true, ..Report::default() }
}

/// A report whose plain form has the rows, separated by tabs.
pub(crate) fn listing(columns: &[&'static str], rows: Vec<Vec<String>>, json: Value) -> Report {
    let plain = rows.iter().map(|row| row.join("\t") + "\n").collect::<String>().into_bytes();
    Report { plain, columns: columns.to_vec(), rows, json, ..Report::default() }
}

pub(crate) fn or_dash(value: Option<impl ToString>) -> String {
    value.map(|it| it.to_string()).filter(|it| !it.is_empty()).unwrap_or_else(|| "-".to_owned())
}

/// What `topic quota` and `table quota` print. `kind` is the heading of the name.
pub(crate) fn usage(kind: &'static str, name: &str, bytes: u64, quota: Option<u64>) -> Report {
    let row = vec![name.to_owned(), bytes.to_string(), or_dash(quota)];
    let json = json!({ "name": name, "bytes": bytes, "quota_bytes": quota });
    listing(&[kind, "bytes", "quota"], vec![row], json)
}

/// Adds a last column with the quota of each row, if any has one. So scripts that know no quotas keep their columns.
pub(crate) fn add_quotas(
    columns: &mut Vec<&'static str>,
    rows: &mut [Vec<String>],
    quotas: impl Iterator<Item = Option<u64>> + Clone,
) {
    if quotas.clone().all(|quota| quota.is_none()) {
        return;
    }
    columns.push("quota");
    for (row, quota) in rows.iter_mut().zip(quotas) {
        row.push(or_dash(quota));
    }
}

/// The line of a description about the quota; empty if there is none.
pub(crate) fn quota_line(bytes: u64, quota: Option<u64>) -> String {
    quota.map(|quota| format!("quota: {bytes} of {quota} bytes used\n")).unwrap_or_default()
}

pub(crate) fn warn_of_unavailable(partitions: u32) {
    if partitions > 0 {
        eprintln!(
            "synod: the sums leave out {partitions} partitions whose replicas have no majority: see `synod cluster health`"
        );
    }
}

async fn describe(cluster: &Cluster, name: &str) -> Result<Option<pb::Topic>, Problem> {
    let request = pb::DescribeTopicRequest { topic: name.to_owned() };
    let describe = |channel| async { client(channel).describe_topic(request.clone()).await };
    Ok(cluster.call(Kind::Read, describe).await?.topic)
}

async fn quota(cluster: &Cluster, name: &str, size: Option<u64>) -> Result<Report, Problem> {
    let Some(mut topic) = describe(cluster, name).await? else { return Ok(not_found("topic")) };
    if let Some(size) = size {
        let request = pb::SetTopicQuotaRequest { topic: name.to_owned(), quota_bytes: Some(size) };
        let set = |channel| async { client(channel).set_topic_quota(request.clone()).await };
        cluster.call(Kind::Repeatable, set).await?;
        topic.quota_bytes = (size > 0).then_some(size);
    }
    warn_of_unavailable(topic.unavailable_partitions);
    Ok(usage("topic", name, topic.bytes, topic.quota_bytes))
}

async fn list(cluster: &Cluster) -> Result<Report, Problem> {
    let mut all = Vec::<pb::Topic>::new();
    loop {
        let after = all.last().map(|topic| topic.name.clone()).unwrap_or_default();
        let request = pb::ListTopicsRequest { after };
        let list = |channel| async { client(channel).list_topics(request.clone()).await };
        let page = cluster.call(Kind::Read, list).await?;
        all.extend(page.topics);
        if !page.more {
            break;
        }
    }
    warn_of_unavailable(all.iter().map(|topic| topic.unavailable_partitions).sum());
    let row = |it: &pb::Topic| {
        let known = |sum| or_dash((it.unavailable_partitions < it.partition_count).then_some(sum));
        vec![it.name.clone(), it.partition_count.to_string(), known(it.messages), known(it.bytes)]
    };
    let mut columns = vec!["topic", "partitions", "messages", "bytes"];
    let mut rows: Vec<_> = all.iter().map(row).collect();
    add_quotas(&mut columns, &mut rows, all.iter().map(|topic| topic.quota_bytes));
    Ok(listing(&columns, rows, all.iter().map(summary).collect()))
}

async fn transactions(cluster: &Cluster) -> Result<Report, Problem> {
    let list =
        |channel| async { client(channel).list_transactions(pb::ListTransactionsRequest {}).await };
    let pb::ListTransactionsResponse { transactions, more, .. } =
        cluster.call(Kind::Read, list).await?;
    if more {
        eprintln!("synod: these are only the {} oldest transactions", transactions.len());
    }
    let names = |names: &[String]| or_dash(Some(readable(names.join(",").as_bytes())));
    let row = |it: &pb::Transaction| {
        let (id, age) =
            (readable(it.transactional_id.as_bytes()), format!("{}s", it.age_ms / 1000));
        vec![id, it.state.clone(), age, names(&it.partitions), names(&it.consumer_groups)]
    };
    let object = |it: &pb::Transaction| {
        json!({
            "transactional_id": it.transactional_id,
            "state": it.state,
            "age_ms": it.age_ms,
            "partitions": it.partitions,
            "consumer_groups": it.consumer_groups,
        })
    };
    let columns = ["transactional id", "state", "age", "partitions", "consumer groups"];
    Ok(listing(
        &columns,
        transactions.iter().map(row).collect(),
        transactions.iter().map(object).collect(),
    ))
}

fn summary(topic: &pb::Topic) -> Value {
    let mut json = json!({
        "name": topic.name,
        "partition_count": topic.partition_count,
        "messages": topic.messages,
        "bytes": topic.bytes,
        "quota_bytes": topic.quota_bytes,
        "unavailable_partitions": topic.unavailable_partitions,
    });
    topic.feed.iter().for_each(|it| json["feed"] = feed::json(it));
    json
}

fn described(topic: &pb::Topic) -> Report {
    warn_of_unavailable(topic.unavailable_partitions);
    let row = |it: &pb::Partition| {
        let replica = |name: &String| match it.unreachable_replicas.contains(name) {
            true => format!("{name}(unreachable)"),
            false => name.clone(),
        };
        vec![
            it.index.to_string(),
            or_dash(Some(&it.leader)),
            it.replicas.iter().map(replica).collect::<Vec<_>>().join(","),
            or_dash(it.extent.map(|it| it.start_offset)),
            or_dash(it.extent.map(|it| it.end_offset)),
            or_dash(it.extent.map(|it| it.bytes)),
        ]
    };
    let partition = |it: &pb::Partition| {
        json!({
            "partition": it.index,
            "leader": Some(&it.leader).filter(|name| !name.is_empty()),
            "replicas": it.replicas,
            "unreachable_replicas": it.unreachable_replicas,
            "start_offset": it.extent.map(|it| it.start_offset),
            "end_offset": it.extent.map(|it| it.end_offset),
            "bytes": it.extent.map(|it| it.bytes),
        })
    };
    // As Kafka's tools print it. A member of release 0.5 sends none.
    let id = Some(URL_SAFE_NO_PAD.encode(&topic.id)).filter(|id| !id.is_empty());
    let mut json = summary(topic);
    json["id"] = json!(id);
    json["partitions"] = topic.partitions.iter().map(partition).collect();
    let settings = topic.settings.iter().map(|it| (it.name.clone(), it.value.clone().into()));
    json["settings"] = settings.collect::<Map<_, _>>().into();
    let is_shown = |it: &&pb::Setting| !it.is_default || it.name.starts_with("retention.");
    let settings = topic.settings.iter().filter(is_shown);
    let settings: String = settings.map(|it| [&it.name, "=", &it.value, "\n"].concat()).collect();
    let columns = vec!["partition", "leader", "replicas", "start", "end", "bytes"];
    let rows: Vec<_> = topic.partitions.iter().map(row).collect();
    let feed = topic.feed.as_ref().map(feed::lines).unwrap_or_default();
    let quota = quota_line(topic.bytes, topic.quota_bytes);
    let id = id.map(|id| format!("id: {id}\n")).unwrap_or_default();
    let plain = format!("{id}{feed}{quota}{settings}\n{}", table(&columns, &rows)).into_bytes();
    Report { plain, columns, rows, json, ..Report::default() }
}
