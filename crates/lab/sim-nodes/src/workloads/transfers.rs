//! DynamoDB's transactions move amounts between accounts in two tables. Every transactional read finds the sum 0.

use super::Workload;
use crate::clients::Client;
use crate::clients::dynamodb::{Table, key, send};
use crate::failure::{Attempt, Failure};
use async_trait::async_trait;
use serde_json::{Value as Json, json};

const ACCOUNTS: [(Table, &str); 4] =
    [(CHECKING, "ann"), (CHECKING, "bob"), (SAVINGS, "ann"), (SAVINGS, "bob")];
const CHECKING: Table = Table("checking");
const SAVINGS: Table = Table("savings");

/// A transfer is sent so often with its token, while its outcome is unknown.
const ATTEMPTS_MAX: usize = 3;

pub(super) struct Transfers;

fn add((table, name): (Table, &str), amount: i64) -> Json {
    json!({"Update": {
        "TableName": table.0,
        "Key": key(name),
        "UpdateExpression": "ADD balance :amount",
        "ExpressionAttributeValues": {":amount": {"N": amount.to_string()}},
    }})
}

/// Each transfer also counts itself in an item of its own, which shows if its token has let it take effect twice.
async fn transfer(client: &Client) -> Attempt {
    let token = format!("transfer-{}", client.world.new_value());
    let (accounts, amount) =
        (client.chance.sample(&ACCOUNTS, 2), 1 + client.chance.below(99) as i64);
    let updates = [add(accounts[0], -amount), add(accounts[1], amount), add((SAVINGS, &token), 1)];
    let request = json!({"TransactItems": updates, "ClientRequestToken": token});
    let mut result = Err(Failure::unknown("it was not sent"));
    for _ in 0..ATTEMPTS_MAX {
        result = send(client, "TransactWriteItems", request.clone()).await;
        if !matches!(result, Err(Failure::Unknown(_))) {
            break;
        }
        client.move_on();
    }
    result?;
    client.world.acknowledged_writes.update(|writes| writes + 1);
    let counted = balances(client, &[(SAVINGS, &token)]).await?;
    require!(History, counted == [1], "{token} has taken effect {counted:?} times");
    Ok(())
}

async fn balances(client: &Client, accounts: &[(Table, &str)]) -> Attempt<Vec<i64>> {
    let get =
        |(table, name): &(Table, &str)| json!({"Get": {"TableName": table.0, "Key": key(name)}});
    let request = json!({"TransactItems": Vec::from_iter(accounts.iter().map(get))});
    let found = send(client, "TransactGetItems", request).await?;
    let balance = |found: &Json| found["Item"]["balance"]["N"].as_str().map_or(Ok(0), str::parse);
    let balances = found["Responses"].as_array().into_iter().flatten().map(balance);
    Ok(balances.map(|balance| balance.expect("a balance is a number")).collect())
}

#[async_trait(?Send)]
impl Workload for Transfers {
    async fn prepare(&self, client: &Client) -> Attempt {
        CHECKING.create(client, false).await?;
        SAVINGS.create(client, false).await
    }

    fn roles(&self) -> &'static [&'static str] {
        &["payer", "payer", "auditor"]
    }

    async fn work(&self, role: &str, client: &Client) -> Attempt {
        if role == "payer" {
            transfer(client).await?
        } else {
            self.check(client).await?
        }
        client.succeeded().await;
        Ok(())
    }

    async fn check(&self, client: &Client) -> Attempt {
        let balances = balances(client, &ACCOUNTS).await?;
        let is_whole = balances.len() == ACCOUNTS.len() && balances.iter().sum::<i64>() == 0;
        require!(History, is_whole, "the accounts have {balances:?}");
        Ok(())
    }
}
