//! Finds the members that run a binary without the engine.

use futures::future::join_all;
use synod_access::Member;
use synod_consensus::StoreId;

use super::dial::Dialer;

/// Returns the names of those `members` that can be reached and offer no engine, with advice. `None` if there is none.
pub(crate) async fn missing_engines(dialer: &Dialer, members: Vec<Member>) -> Option<String> {
    let probes = members
        .into_iter()
        .map(async |member| dialer.lacks_engine(StoreId(member.id)).await.then_some(member.name));
    let mut names: Vec<String> = join_all(probes).await.into_iter().flatten().collect();
    names.sort();
    let advice = "install the package synod-compute there, or build with `--features compute`";
    (!names.is_empty()).then(|| format!("no compute engine on {}: {advice}", names.join(", ")))
}
