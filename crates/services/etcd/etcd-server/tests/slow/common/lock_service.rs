//! Requests about locks and elections, the same for every server. They start with an empty key
//! space, and each part continues from the state that the one before left.

use super::clients::Clients;
use super::transcript::{Normalise, Transcript};
use std::future::Future;
use std::time::Duration;
use synod_etcd_server::proto::{etcdserverpb as pb, v3electionpb as election, v3lockpb as lock};
use tokio::task::JoinHandle;
use tonic::{Request, Response, Status};

/// Has the conversation; what was said.
pub async fn run(clients: Clients) -> String {
    let mut t = Transcript::new(clients);
    locks(&mut t).await;
    odd_locks(&mut t).await;
    waits(&mut t).await;
    cancelled(&mut t).await;
    elections(&mut t).await;
    successions(&mut t).await;
    observers(&mut t).await;
    t.finish()
}

async fn grant(t: &mut Transcript, id: i64) {
    let request = pb::LeaseGrantRequest { ttl: 600, id };
    t.clients.lease.lease_grant(request).await.unwrap();
}

async fn revoke(t: &mut Transcript, id: i64) {
    t.clients.lease.lease_revoke(pb::LeaseRevokeRequest { id }).await.unwrap();
}

fn lock_of(name: &str, lease: i64) -> lock::LockRequest {
    lock::LockRequest { name: name.to_owned().into(), lease }
}

fn unlock_of(key: &str) -> lock::UnlockRequest {
    lock::UnlockRequest { key: key.to_owned().into() }
}

/// Everything below a name, without leases' ids.
async fn keys(t: &mut Transcript, what: &str, prefix: &str) {
    let request = pb::RangeRequest {
        key: prefix.to_owned().into(),
        range_end: format!("{prefix}\u{7f}").into(),
        ..Default::default()
    };
    let mut kv = t.clients.kv.clone();
    t.ask(what, kv.range(request)).await;
}

async fn locks(t: &mut Transcript) {
    t.part("locks");
    grant(t, 77).await;
    let mut client = t.clients.lock.clone();
    t.ask("lock", client.lock(lock_of("a", 77))).await;
    t.ask("lock again, with the same lease", client.lock(lock_of("a", 77))).await;
    t.ask("another lock, with the same lease", client.lock(lock_of("b", 77))).await;
    keys(t, "its claim", "a").await;
    t.ask("unlock", client.unlock(unlock_of("a/4d"))).await;
    t.ask("unlock again", client.unlock(unlock_of("a/4d"))).await;
    t.ask("unlock what never was", client.unlock(unlock_of("nothing"))).await;
    keys(t, "no claim", "a").await;
    t.ask("lock once more", client.lock(lock_of("a", 77))).await;
    revoke(t, 77).await;
    keys(t, "no claim without the lease", "a").await;
}

async fn odd_locks(t: &mut Transcript) {
    t.part("odd locks");
    let mut client = t.clients.lock.clone();
    t.ask("with a lease that is not there", client.lock(lock_of("a", 12345))).await;
    t.ask("with a negative lease that is not there", client.lock(lock_of("a", -9))).await;
    keys(t, "no claim", "a").await;
    grant(t, -9).await;
    t.ask("with a negative lease", client.lock(lock_of("a", -9))).await;
    t.ask("without a name", client.lock(lock_of("", -9))).await;
    t.ask("with a name that ends like a claim", client.lock(lock_of("x/", -9))).await;
    t.ask("unlock nothing", client.unlock(unlock_of(""))).await;
    revoke(t, -9).await;
    let mut drawn = client.lock(lock_of("drawn", 0)).await.unwrap().into_inner();
    drawn.normalise();
    let request = pb::RangeRequest { key: drawn.key.clone(), ..Default::default() };
    let claim = t.clients.kv.range(request).await.unwrap().into_inner().kvs.remove(0);
    let named = drawn.key == format!("drawn/{:x}", claim.lease);
    let request = pb::LeaseTimeToLiveRequest { id: claim.lease, keys: false };
    let lease = t.clients.lease.lease_time_to_live(request).await.unwrap().into_inner();
    t.say(
        "without a lease: the header, whether the key names it, its time",
        (drawn.header, named, lease.granted_ttl),
    );
    revoke(t, claim.lease).await;
}

/// A call that waits, on a task of its own.
type Waiting<T> = JoinHandle<Result<Response<T>, Status>>;

fn start<T: Send + 'static>(
    call: impl Future<Output = Result<Response<T>, Status>> + Send + 'static,
) -> Waiting<T> {
    tokio::spawn(call)
}

async fn ended<T: Normalise>(t: &mut Transcript, what: &str, call: Waiting<T>) {
    let ended = call.await.unwrap();
    t.ask(what, std::future::ready(ended)).await;
}

/// Waits until so many keys are below a prefix.
async fn until_count(t: &mut Transcript, prefix: &str, count: i64) {
    let request = pb::RangeRequest {
        key: prefix.to_owned().into(),
        range_end: format!("{prefix}\u{7f}").into(),
        count_only: true,
        ..Default::default()
    };
    while t.clients.kv.range(request.clone()).await.unwrap().into_inner().count != count {
        tokio::task::yield_now().await;
    }
}

async fn waits(t: &mut Transcript) {
    t.part("waits");
    for id in [1, 2, 3] {
        grant(t, id).await;
    }
    let client = t.clients.lock.clone();
    t.ask("the first", client.clone().lock(lock_of("w", 1))).await;
    let mut calls = Vec::new();
    for lease in [2, 3] {
        let mut client = client.clone();
        calls.push(start(async move { client.lock(lock_of("w", lease)).await }));
        until_count(t, "w/", lease).await;
    }
    let third = calls.pop().unwrap();
    t.ask("the first goes", client.clone().unlock(unlock_of("w/1"))).await;
    ended(t, "the second holds", calls.pop().unwrap()).await;
    t.say("the third waits", third.is_finished());
    revoke(t, 2).await;
    ended(t, "the third holds when the second's lease has ended", third).await;
    revoke(t, 3).await;
    revoke(t, 1).await;
}

async fn cancelled(t: &mut Transcript) {
    t.part("cancelled");
    for id in [1, 2, 3] {
        grant(t, id).await;
    }
    let mut client = t.clients.lock.clone();
    t.ask("one holds", client.lock(lock_of("c", 1))).await;
    let mut other = client.clone();
    let call = start(async move { other.lock(lock_of("c", 2)).await });
    until_count(t, "c/", 2).await;
    call.abort();
    until_count(t, "c/", 1).await;
    keys(t, "who gives up takes its claim along", "c").await;
    let mut hasty = Request::new(lock_of("c", 3));
    hasty.set_timeout(Duration::from_millis(300));
    let refused = client.lock(hasty).await.is_err();
    t.say("who has a deadline is refused then", refused);
    until_count(t, "c/", 1).await;
    keys(t, "and takes its claim along", "c").await;
    for id in [1, 2, 3] {
        revoke(t, id).await;
    }
}

fn campaign_of(lease: i64, value: &'static str) -> election::CampaignRequest {
    election::CampaignRequest { name: "e".into(), lease, value: value.into() }
}

fn leader_of(lease: i64, rev: i64) -> election::LeaderKey {
    election::LeaderKey { name: "e".into(), key: format!("e/{lease:x}").into(), rev, lease }
}

fn proclaim_of(
    leader: Option<election::LeaderKey>,
    value: &'static str,
) -> election::ProclaimRequest {
    election::ProclaimRequest { leader, value: value.into() }
}

fn of_e() -> election::LeaderRequest {
    election::LeaderRequest { name: "e".into() }
}

async fn elections(t: &mut Transcript) {
    t.part("elections");
    grant(t, 5).await;
    let mut client = t.clients.election.clone();
    t.ask("nobody leads", client.leader(of_e())).await;
    t.ask("with a lease that is not there", client.campaign(campaign_of(99, "x"))).await;
    let elected = client.campaign(campaign_of(5, "one")).await.unwrap().into_inner();
    let leader = elected.leader.clone();
    let rev = leader.as_ref().unwrap().rev;
    t.ask("campaign", std::future::ready(Ok(Response::new(elected)))).await;
    t.ask("who leads", client.leader(of_e())).await;
    t.ask("campaign again with the same", client.campaign(campaign_of(5, "one"))).await;
    t.ask("campaign again with another", client.campaign(campaign_of(5, "two"))).await;
    t.ask("who leads", client.leader(of_e())).await;
    t.ask("proclaim", client.proclaim(proclaim_of(leader.clone(), "three"))).await;
    t.ask("who leads", client.leader(of_e())).await;
    t.ask("proclaim for nobody", client.proclaim(proclaim_of(None, "x"))).await;
    let wrong = Some(leader_of(5, rev + 1));
    t.ask("proclaim as another", client.proclaim(proclaim_of(wrong.clone(), "x"))).await;
    t.ask("resign as another", client.resign(election::ResignRequest { leader: wrong })).await;
    t.ask("resign as nobody", client.resign(election::ResignRequest { leader: None })).await;
    t.ask("who leads", client.leader(of_e())).await;
    t.ask("resign", client.resign(election::ResignRequest { leader: leader.clone() })).await;
    t.ask("resign again", client.resign(election::ResignRequest { leader: leader.clone() })).await;
    t.ask("proclaim then", client.proclaim(proclaim_of(leader, "x"))).await;
    t.ask("nobody leads", client.leader(of_e())).await;
    revoke(t, 5).await;
}

async fn successions(t: &mut Transcript) {
    t.part("successions");
    for id in [1, 2, 3] {
        grant(t, id).await;
    }
    let client = t.clients.election.clone();
    t.ask("the first", client.clone().campaign(campaign_of(1, "one"))).await;
    let mut calls = Vec::new();
    for (lease, value) in [(2, "two"), (3, "three")] {
        let mut client = client.clone();
        calls.push(start(async move { client.campaign(campaign_of(lease, value)).await }));
        until_count(t, "e/", lease).await;
    }
    let third = calls.pop().unwrap();
    revoke(t, 1).await;
    ended(t, "the second leads", calls.pop().unwrap()).await;
    t.ask("who leads", client.clone().leader(of_e())).await;
    third.abort();
    until_count(t, "e/", 1).await;
    keys(t, "who gives up takes its claim along", "e").await;
    for id in [2, 3] {
        revoke(t, id).await;
    }
}

async fn observers(t: &mut Transcript) {
    t.part("observers");
    for id in [1, 2] {
        grant(t, id).await;
    }
    let mut client = t.clients.election.clone();
    let elected = client.campaign(campaign_of(1, "one")).await.unwrap().into_inner();
    let mut stream = client.observe(of_e()).await.unwrap().into_inner();
    told(t, "who leads", &mut stream).await;
    client.proclaim(proclaim_of(elected.leader.clone(), "uno")).await.unwrap();
    told(t, "what it proclaims", &mut stream).await;
    let mut other = client.clone();
    let second = start(async move { other.campaign(campaign_of(2, "two")).await });
    until_count(t, "e/", 2).await;
    client.resign(election::ResignRequest { leader: elected.leader }).await.unwrap();
    told(t, "who leads next", &mut stream).await;
    second.await.unwrap().unwrap();
    revoke(t, 2).await;
    client.campaign(campaign_of(1, "again")).await.unwrap();
    told(t, "who leads after nobody did", &mut stream).await;
    revoke(t, 1).await;
}

async fn told(
    t: &mut Transcript,
    what: &str,
    stream: &mut tonic::Streaming<election::LeaderResponse>,
) {
    let next = stream.message().await.unwrap().unwrap();
    t.ask(what, std::future::ready(Ok(Response::new(next)))).await;
}
