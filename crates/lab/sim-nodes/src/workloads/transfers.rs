//! DynamoDB's transactions move amounts between accounts in two tables, while those split. Every transactional read finds the sum 0.

use super::Workload;
use crate::clients::Client;
use crate::clients::dynamodb::{Table, key, send};
use crate::failure::{Attempt, Failure};
use async_trait::async_trait;
use serde_json::{Value as Json, json};
use std::cell::RefCell;
use std::time::Duration;
use synod_sim_os::elapsed;

const ACCOUNTS: [(Table, &str); 4] =
    [(CHECKING, "ann"), (CHECKING, "bob"), (SAVINGS, "ann"), (SAVINGS, "bob")];
const CHECKING: Table = Table("checking");
const SAVINGS: Table = Table("savings");

/// A transfer is sent so often with its token, while its outcome is unknown.
const ATTEMPTS_MAX: usize = 3;

/// A transfer that has succeeded is sent again for up to so long. Its token lasts ten minutes.
const REPEAT_AGE_MAX: Duration = Duration::from_mins(5);

#[derive(Default)]
pub(super) struct Transfers {
    done: RefCell<Vec<Transfer>>,
}

/// It also counts itself in an item of its own, which shows if its token has let it take effect twice.
#[derive(Clone)]
struct Transfer {
    token: String,
    request: Json,
    began: Duration,
}

fn add((table, name): (Table, &str), amount: i64) -> Json {
    json!({"Update": {
        "TableName": table.0,
        "Key": key(name),
        "UpdateExpression": "ADD balance :amount",
        "ExpressionAttributeValues": {":amount": {"N": amount.to_string()}},
    }})
}

impl Transfer {
    fn draw(client: &Client) -> Self {
        let token = format!("transfer-{}", client.world.new_value());
        let accounts = client.chance.sample(&ACCOUNTS, 2);
        let amount = 1 + client.chance.below(99) as i64;
        let updates =
            [add(accounts[0], -amount), add(accounts[1], amount), add((SAVINGS, &token), 1)];
        let request = json!({"TransactItems": updates, "ClientRequestToken": token});
        Self { token, request, began: elapsed() }
    }

    async fn send(&self, client: &Client) -> Attempt {
        let mut result = Err(Failure::unknown("it was not sent"));
        for _ in 0..ATTEMPTS_MAX {
            result = send(client, "TransactWriteItems", self.request.clone()).await;
            if !matches!(result, Err(Failure::Unknown(_))) {
                break;
            }
            client.move_on();
        }
        result.map(drop)
    }

    /// Both a condition and a read must find its count.
    async fn check_done_once(&self, client: &Client) -> Attempt {
        let token = &self.token;
        let check = |table: Table, function: &str| {
            let condition = format!("{function}(balance)");
            json!({"ConditionCheck": {"TableName": table.0, "Key": key(token), "ConditionExpression": condition}})
        };
        let checks = [check(SAVINGS, "attribute_exists"), check(CHECKING, "attribute_not_exists")];
        let checked = send(client, "TransactWriteItems", json!({"TransactItems": checks})).await;
        let is_missed = checked.is_err_and(|failure| failure.says("ConditionalCheckFailed"));
        require!(History, !is_missed, "a condition has missed {token}");
        let counted = balances(client, &[(SAVINGS, token)]).await?;
        require!(History, counted == [1], "{token} has taken effect {counted:?} times");
        Ok(())
    }
}

impl Transfers {
    async fn pay(&self, client: &Client) -> Attempt {
        client.chance.choose(&[CHECKING, SAVINGS]).maybe_split(client).await;
        let transfer = Transfer::draw(client);
        transfer.send(client).await?;
        client.world.acknowledged_writes.update(|writes| writes + 1);
        self.done.borrow_mut().push(transfer.clone());
        transfer.check_done_once(client).await
    }

    /// Takes the newest transfer, which this member may not have seen yet, or sends an older one again.
    async fn audit(&self, client: &Client) -> Attempt {
        self.done.borrow_mut().retain(|done| elapsed() < done.began + REPEAT_AGE_MAX);
        let Some(newest) = self.done.borrow().last().cloned() else { return Ok(()) };
        if client.chance.one_in(2) {
            return newest.check_done_once(client).await;
        }
        let older = client.chance.choose(&self.done.borrow());
        older.send(client).await?;
        older.check_done_once(client).await
    }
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
            self.pay(client).await?;
        } else {
            self.audit(client).await?;
            self.check(client).await?;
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
