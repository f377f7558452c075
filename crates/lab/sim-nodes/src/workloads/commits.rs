//! One commit over a key, a znode, an item, a file and a message. Once any of them was seen, all are there.

use super::Workload;
use super::feeds::create_feed;
use super::files::read_objects;
use super::keys::read_prefix;
use super::messages::value_in;
use super::znodes::create_parent;
use crate::checks::{History, State};
use crate::clients::dynamodb::{Table, item};
use crate::clients::kafka::Topic;
use crate::clients::s3::Bucket;
use crate::clients::{Client, zookeeper};
use crate::failure::{Attempt, Failure};
use crate::payload::{Value, payload, value_of};
use async_trait::async_trait;
use bytes::Bytes;
use synod_client::Get;
use synod_client::transactions::{Commit, Item, Message, Outcome};
use synod_kafka_wire::records::Record;

const KINDS: [&str; 5] = ["key", "znode", "item", "file", "message"];
const PREFIX: &str = "commits/";
const PARENT: &str = "/commits";
const BUCKET: Bucket = Bucket("commits");
const TABLE: Table = Table("commits");
const TOPIC: Topic = Topic { name: "commits", partitions: 2 };

/// The feed of the files that commits have renamed.
const FEED: Topic = Topic { name: "renamed", partitions: 1 };

#[derive(Default)]
pub(super) struct Commits {
    history: History,
}

fn with_part(commit: Commit, kind: &str, value: Value) -> Commit {
    let data = payload(value, 0);
    match kind {
        "key" => commit.put(format!("{PREFIX}{value}"), data),
        "znode" => commit.put(format!("zk:{PARENT}/{value}"), data),
        "item" => commit.put_item(Item::new(TABLE.0, item(&value.to_string(), &data).to_string())),
        "file" => commit
            .rename_file((BUCKET.0, format!("new/{value}")), (BUCKET.0, format!("done/{value}"))),
        _ => commit.produce(Message::new(TOPIC.name, data)),
    }
}

async fn read_part(client: &Client, kind: &str, value: &str) -> Attempt<Option<Bytes>> {
    Ok(match kind {
        "key" => client.etcd().get(Get::new(format!("{PREFIX}{value}"))).await?.value().cloned(),
        "znode" => {
            zookeeper::sync(client).await?;
            zookeeper::get(client, &format!("{PARENT}/{value}")).await?.and_then(|found| found.data)
        }
        "item" => TABLE.get(client, value).await?,
        _ => BUCKET.get(client, &format!("done/{value}")).await?.map(|(data, _)| data),
    })
}

async fn read_all(client: &Client) -> Attempt<State> {
    let stores = [
        ("key", read_prefix(&client.etcd(), PREFIX).await?),
        ("znode", zookeeper::read_children(client, PARENT).await?),
        ("item", TABLE.scan(client, None).await?),
        ("file", read_objects(client, BUCKET, "done/").await?),
    ];
    let mut all = State::new();
    for (kind, found) in stores {
        all.extend(found.iter().map(|(name, data)| (format!("{kind} {name}"), value_of(data))));
    }
    for (position, record) in TOPIC.read_all(client).await? {
        let value = value_in(&record);
        let is_new = all.insert(format!("message {value}"), value).is_none();
        require!(History, is_new, "message {value} is at {position:?} again");
    }
    Ok(all)
}

impl Commits {
    async fn commit(&self, client: &Client) -> Attempt {
        let (chance, value) = (&client.chance, client.world.new_value());
        let kinds = chance.sample(&KINDS, 2 + chance.below(4));
        if kinds.contains(&"file") {
            let data = payload(value, chance.choose(&[0, 0, 5000]));
            BUCKET.put(client, &format!("new/{value}"), data, None).await?;
        }
        let mut commit =
            kinds.iter().fold(Commit::new(), |commit, kind| with_part(commit, kind, value));
        if chance.one_in(2) {
            commit = commit.id(format!("commit-{value}"));
        }
        let request = async {
            match client.etcd().transactions().commit(commit).await?.outcome {
                Outcome::Committed => Ok(()),
                Outcome::Aborted => Err(Failure::NotDone("aborted".into())),
            }
        };
        let names = kinds.iter().map(|kind| format!("{kind} {value}")).collect();
        let result = self.history.write_all(client, (names, value), request).await;
        if matches!(result, Err(Failure::Unknown(_))) && kinds.contains(&"key") {
            // As an application would, to learn the outcome. Unlike that of another part, this read resolves no intent.
            client.move_on();
            self.look_at(client, &format!("key {value}")).await?;
        }
        result
    }

    async fn look_at(&self, client: &Client, name: &str) -> Attempt {
        let (kind, value) = name.split_once(' ').expect("a name has a kind");
        let request =
            async { Ok((read_part(client, kind, value).await?.map(|data| value_of(&data)), ())) };
        self.history.read(client, name, request).await.map(drop)
    }

    /// Reads the parts of the newest commit, which may be under way.
    async fn look(&self, client: &Client) -> Attempt {
        for name in self.history.newest_names().iter().filter(|name| !name.starts_with("message")) {
            self.look_at(client, name).await?;
        }
        Ok(())
    }
}

#[async_trait(?Send)]
impl Workload for Commits {
    async fn prepare(&self, client: &Client) -> Attempt {
        BUCKET.create(client).await?;
        TABLE.create(client, false).await?;
        TOPIC.create(client).await?;
        create_feed(client, FEED, &format!("s3://{}/done/", BUCKET.0)).await?;
        create_parent(client, PARENT).await
    }

    fn roles(&self) -> &'static [&'static str] {
        &["committer", "committer", "reader"]
    }

    async fn work(&self, role: &str, client: &Client) -> Attempt {
        if role == "reader" {
            self.look(client).await?;
        } else {
            self.commit(client).await?;
            // Another member must order the next commit behind this one, whose parts may still be under way.
            if client.chance.one_in(2) {
                client.move_on();
                self.commit(client).await?;
            }
        }
        client.succeeded().await;
        Ok(())
    }

    async fn check(&self, client: &Client) -> Attempt {
        self.history.read_all_and_check(client, read_all(client)).await?;
        let value_in_key = |(_, event): (_, Record)| {
            let key = String::from_utf8_lossy(&event.key.unwrap_or_default()).into_owned();
            key.trim_start_matches("done/").parse().expect("a file is named after its value")
        };
        let renamed = Vec::from_iter(FEED.read_all(client).await?.into_iter().map(value_in_key));
        self.history.check_order_in("the feed of files", &renamed);
        Ok(())
    }

    fn history(&self) -> Option<&History> {
        Some(&self.history)
    }

    async fn state(&self, client: &Client) -> Attempt<State> {
        read_all(client).await
    }
}
