//! A key space and a table are deleted and created again, while clients use them. Nothing of the old one shows in the new one.

use super::Workload;
use super::keys::NAME_IS_TAKEN;
use crate::checks::{History, State};
use crate::clients::Client;
use crate::clients::dynamodb::{Table, item, send};
use crate::failure::{Attempt, Failure, tolerate};
use crate::payload::{Value, payload, value_of};
use async_trait::async_trait;
use serde_json::json;
use std::time::Duration;
use synod_api::synod::keyspace::v1::key_spaces_client::KeySpacesClient;
use synod_api::synod::keyspace::v1::{CreateRequest, DeleteRequest};
use synod_client::Get;
use tokio::time::sleep;

/// The name of both, and of the one key or item in each.
const NAME: &str = "temporary";
const PORT: u16 = 2403;
const TABLE: Table = Table(NAME);

/// Each of them is a register.
const KEY_SPACE: &str = "key space";
const REGISTERS: [&str; 2] = [KEY_SPACE, "table"];

const LIFETIME_MAX: Duration = Duration::from_secs(12);

#[derive(Default)]
pub(super) struct Recreation {
    history: History,
}

async fn create(client: &Client, register: &str) -> Attempt {
    if register != KEY_SPACE {
        return TABLE.create(client, false).await;
    }
    let request = CreateRequest { name: NAME.into(), port: PORT.into(), ..Default::default() };
    tolerate(NAME_IS_TAKEN, call!(client, KeySpacesClient::create, request))
}

async fn delete(client: &Client, register: &str) -> Attempt {
    if register == KEY_SPACE {
        return call!(client, KeySpacesClient::delete, DeleteRequest { name: NAME.into() })
            .map(drop);
    }
    let request = json!({"TableName": NAME});
    send(client, "DeleteTable", request.clone()).await?;
    // The deletion is complete once the table is gone.
    loop {
        match send(client, "DescribeTable", request.clone()).await {
            Ok(_) => sleep(Duration::from_millis(100)).await,
            Err(failure) if failure.says("ResourceNotFound") => return Ok(()),
            Err(failure) => return Err(Failure::unknown(failure)),
        }
    }
}

async fn put(client: &Client, register: &str, value: Value) -> Attempt {
    if register == KEY_SPACE {
        return Ok(client.etcd_at(PORT).put(NAME, payload(value, 0)).await.map(drop)?);
    }
    let request = json!({"TableName": NAME, "Item": item(NAME, &payload(value, 0))});
    send(client, "PutItem", request).await.map(drop)
}

async fn get(client: &Client, register: &str) -> Attempt<Option<Value>> {
    let found = match register {
        KEY_SPACE => client.etcd_at(PORT).get(Get::new(NAME)).await?.value().cloned(),
        _ => TABLE.get(client, NAME).await?,
    };
    Ok(found.map(|data| value_of(&data)))
}

#[async_trait(?Send)]
impl Workload for Recreation {
    async fn prepare(&self, client: &Client) -> Attempt {
        create(client, REGISTERS[0]).await?;
        create(client, REGISTERS[1]).await
    }

    fn roles(&self) -> &'static [&'static str] {
        &["owner", "user", "user"]
    }

    fn creates_groups(&self) -> bool {
        true
    }

    async fn work(&self, role: &str, client: &Client) -> Attempt {
        let register = client.chance.choose(&REGISTERS);
        if role == "owner" {
            self.prepare(client).await?;
            sleep(client.chance.up_to(LIFETIME_MAX)).await;
            self.history.write(client, (register, None), delete(client, register)).await?;
            client.note_success();
            return Ok(());
        }
        self.history
            .read(client, register, async { Ok((get(client, register).await?, ())) })
            .await?;
        let value = client.world.new_value();
        self.history.write(client, (register, Some(value)), put(client, register, value)).await?;
        client.succeeded().await;
        Ok(())
    }

    fn history(&self) -> Option<&History> {
        Some(&self.history)
    }

    async fn state(&self, client: &Client) -> Attempt<State> {
        self.prepare(client).await?;
        let mut all = State::new();
        for register in REGISTERS {
            all.extend(get(client, register).await?.map(|value| (register.to_owned(), value)));
        }
        Ok(all)
    }
}
