//! `synod lock --list`.

use crate::lease::leased_keys;
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::text;
use synod_client::Get;
use synod_lock::{Claim, LeaseId, LockName, Revision, Standing, standing};

/// Lists the claims of one lock, or of all.
pub(super) async fn list(cluster: &Cluster, name: Option<Vec<u8>>) -> Result<Report, Problem> {
    let locks: BTreeSet<LockName> = match name {
        Some(name) => [LockName::new(&name)].into(),
        None => {
            let keys = leased_keys(cluster).await?;
            keys.iter()
                .filter_map(|(lease, key)| LockName::of_claim(key, LeaseId(*lease)))
                .collect()
        }
    };
    let (mut rows, mut objects) = (Vec::new(), Vec::new());
    for lock in locks {
        let keys = cluster.client().get(Get::prefix(lock.prefix().clone())).await?.kvs;
        let claims = keys.iter().filter_map(|it| {
            lock.claim_of(&it.key, Revision(it.create_revision), LeaseId(it.lease))
        });
        let mut claims: Vec<Claim> = claims.collect();
        claims.sort_by(|one, other| one.place().cmp(&other.place()));
        let holders = claims
            .partition_point(|it| standing(&claims, &it.key, it.generation) == Standing::Holds);
        for (at, claim) in claims.iter().enumerate() {
            let state = if at < holders { "holds" } else { "waits" };
            let (mode, lease) = (claim.mode.to_string(), format!("{:x}", claim.lease.0));
            let mut object = Map::new();
            text::put(&mut object, "lock", lock.name());
            object.extend(
                [("state", state), ("mode", &mode), ("lease", &lease)]
                    .map(|(name, text)| (name.into(), text.into())),
            );
            object.insert("generation".into(), claim.generation.0.into());
            objects.push(Value::from(object));
            rows.push(vec![
                text::readable(lock.name()),
                state.into(),
                mode,
                claim.generation.to_string(),
                lease,
            ]);
        }
    }
    Ok(Report {
        plain: rows.iter().map(|row| row.join("\t") + "\n").collect::<String>().into_bytes(),
        columns: vec!["lock", "state", "mode", "generation", "lease"],
        json: objects.into(),
        negative: rows.is_empty(),
        rows,
        ..Report::default()
    })
}
