//! A key with a lease lives as long as the last acknowledged renewal has promised, and not for ever.

use super::Workload;
use super::keys::read_prefix;
use crate::clients::Client;
use crate::failure::{Attempt, expect};
use crate::world::CLOCK_DRIFT_PPM_MAX;
use async_trait::async_trait;
use std::time::Duration;
use synod_client::{Get, Put};
use synod_sim_os::elapsed;
use tokio::time::sleep;

const PREFIX: &str = "leases/";

pub(super) struct Leases;

/// The true time in which the fastest clock measures `duration`.
pub(super) fn least_true_time(duration: Duration) -> Duration {
    duration.mul_f64(1.0 - CLOCK_DRIFT_PPM_MAX as f64 / 1e6)
}

fn promise(asked_at: Duration, ttl_seconds: i64) -> Duration {
    asked_at + least_true_time(Duration::from_secs(ttl_seconds.unsigned_abs()))
}

#[async_trait(?Send)]
impl Workload for Leases {
    fn roles(&self) -> &'static [&'static str] {
        &["holder", "holder", "holder"]
    }

    async fn work(&self, _: &str, client: &Client) -> Attempt {
        let (key, asked_at) = (format!("{PREFIX}{}", client.world.new_value()), elapsed());
        let granted = client.etcd().lease_grant(client.chance.choose(&[2, 5])).await?;
        let mut promised = promise(asked_at, granted.ttl_seconds);
        client.etcd().put_with(Put::new(key.clone(), "").lease(granted.lease)).await?;
        client.world.acknowledged_writes.update(|writes| writes + 2);
        let mut renewals = client.chance.below(10);
        // Returns whether the lease is alive.
        let mut look = async |promised: &mut Duration| -> Attempt<bool> {
            let asked_at = elapsed();
            if renewals == 0 || client.chance.one_in(2) {
                return Ok(client.etcd().get(Get::new(key.clone())).await?.count == 1);
            }
            renewals -= 1;
            let renewed = client.etcd().lease_keep_alive(granted.lease).await?;
            *promised = renewed.map_or(*promised, |ttl_seconds| promise(asked_at, ttl_seconds));
            Ok(renewed.is_some())
        };
        loop {
            match look(&mut promised).await {
                Ok(true) => client.succeeded().await,
                Ok(false) => break,
                Err(failure) if elapsed() > promised => return Err(failure),
                Err(_) => {
                    client.move_on();
                    sleep(Duration::from_millis(100)).await;
                }
            }
        }
        require!(History, elapsed() >= promised, "{key} is gone, and was promised {promised:?}");
        Ok(())
    }

    async fn check(&self, client: &Client) -> Attempt {
        let left = read_prefix(&client.etcd(), PREFIX).await?;
        expect(left.is_empty(), format!("{left:?} outlive their leases"))
    }
}
