//! Moves amounts between accounts in several key spaces, for `tests/transactions/`.
//!
//! Its argument is `HOST:PORT,...`. It reads one JSON request per line, and prints `{"outcome":...,"message":...}` for each:
//! `committed`, `failed` (a condition did not hold), `refused` (certainly not done) or `unknown`.
//!
//! ```text
//! {"commit":{"id":"t-1","three_phase":false,"conditions":[ENTRY],"puts":[ENTRY],"renames":[RENAME]}}
//! {"transfer":{"from":KEY,"to":KEY,"amount":3,"puts":[ENTRY]}}
//!
//! KEY     {"key_space":"orders","key":"account"}
//! ENTRY   {"key_space":"orders","key":"account","value":"12"}
//! RENAME  {"bucket":"shop","source":"new/1","target":"receipts/1"}
//! ```

use bytes::Bytes;
use serde_json::{Value, json};
use synod_client::transactions::{Commit, Key, Outcome, Protocol, Transaction, Transactions};
use synod_client::{Client, Compare, Error, Options};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let endpoints = std::env::args().nth(1).ok_or("usage: transfers HOST:PORT,...")?;
    let transactions = Client::connect(endpoints.split(','), Options::default())?.transactions();
    for line in std::io::stdin().lines() {
        let (outcome, message) = match execute(&transactions, serde_json::from_str(&line?)?).await {
            Ok(Outcome::Committed) => ("committed", String::new()),
            Ok(Outcome::Aborted) => ("failed", String::new()),
            Err(Error::Invalid(why)) => return Err(why.into()),
            Err(error) if error.is_certain() => ("refused", error.to_string()),
            Err(error) => ("unknown", error.to_string()),
        };
        println!("{}", json!({ "outcome": outcome, "message": message }));
    }
    Ok(())
}

async fn execute(transactions: &Transactions, request: Value) -> Result<Outcome, Error> {
    if let Some(request) = request.get("commit") {
        return Ok(transactions.commit(commit(request)?).await?.outcome);
    }
    transactions.run(|transaction| transfer(transaction, &request["transfer"])).await?;
    Ok(Outcome::Committed)
}

fn commit(request: &Value) -> Result<Commit, Error> {
    let mut commit = Commit::new().id(text(request, "id")?);
    if request["three_phase"] == true {
        commit = commit.protocol(Protocol::ThreePhase);
    }
    for condition in list(request, "conditions") {
        let Key { key_space, key } = key(condition)?;
        commit = commit.when_in(key_space, Compare::value(key, text(condition, "value")?));
    }
    for put in list(request, "puts") {
        commit = commit.put(key(put)?, text(put, "value")?);
    }
    for rename in list(request, "renames") {
        let file = |name| Ok::<_, Error>((text(rename, "bucket")?, text(rename, name)?));
        commit = commit.rename_file(file("source")?, file("target")?);
    }
    Ok(commit)
}

async fn transfer(transaction: Transaction, request: &Value) -> Result<(), Error> {
    let amount = request["amount"].as_i64().ok_or_else(|| invalid("amount"))?;
    for (account, change) in [(key(&request["from"])?, -amount), (key(&request["to"])?, amount)] {
        let before = balance(transaction.get(&account).await?)?;
        transaction.put(account, (before + change).to_string());
    }
    for put in list(request, "puts") {
        transaction.put(key(put)?, text(put, "value")?);
    }
    Ok(())
}

fn balance(value: Option<Bytes>) -> Result<i64, Error> {
    let number = value.and_then(|value| str::from_utf8(&value).ok()?.parse().ok());
    number.ok_or_else(|| invalid("an account"))
}

fn key(object: &Value) -> Result<Key, Error> {
    Ok((text(object, "key_space")?, text(object, "key")?).into())
}

fn text(object: &Value, field: &str) -> Result<String, Error> {
    object[field].as_str().map(str::to_owned).ok_or_else(|| invalid(field))
}

fn list<'a>(object: &'a Value, field: &str) -> &'a [Value] {
    object[field].as_array().map_or(&[], Vec::as_slice)
}

fn invalid(what: &str) -> Error {
    Error::Invalid(format!("{what} is missing or malformed"))
}
