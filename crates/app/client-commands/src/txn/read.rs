//! `synod txn --read`: keys of several key spaces as of one moment.

use super::credentials::CredentialFlags;
use super::parse;
use crate::get;
use serde_json::{Map, Value, json};
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::text;
use synod_client::KeyValue;
use synod_client::transactions::Key;

pub(super) async fn run(
    cluster: &Cluster,
    credentials: &CredentialFlags,
    texts: &[String],
) -> Result<Report, Problem> {
    let keys: Vec<Key> = texts.iter().map(|text| parse::key(text)).collect::<Result<_, _>>()?;
    let transactions = credentials.load(cluster, keys.iter().map(|key| key.key_space.as_str()))?;
    let found = transactions.read(&keys).await?;
    let results = || keys.iter().zip(found.iter().map(Option::as_ref));
    let existing = || results().filter_map(|(key, kv)| Some((&key.key_space, kv?)));
    let line = |(key_space, kv): (&String, &KeyValue)| {
        [key_space.as_bytes(), b"\t", &kv.key, b"\t", &kv.value, b"\n"].concat()
    };
    let row = |(key_space, kv): (&String, _)| [vec![key_space.clone()], get::row(kv)].concat();
    Ok(Report {
        plain: existing().flat_map(line).collect(),
        columns: [&["key space"][..], &get::COLUMNS].concat(),
        rows: existing().map(row).collect(),
        json: json!({ "keys": results().map(|(key, kv)| object(key, kv)).collect::<Vec<_>>() }),
        negative: found.contains(&None),
        ..Report::default()
    })
}

fn object(key: &Key, found: Option<&KeyValue>) -> Value {
    let only_the_key = || {
        let mut object = Map::new();
        text::put(&mut object, "key", &key.key);
        Value::Object(object)
    };
    let mut object = found.map_or_else(only_the_key, get::object);
    object["key_space"] = key.key_space.as_str().into();
    object["exists"] = found.is_some().into();
    object
}
