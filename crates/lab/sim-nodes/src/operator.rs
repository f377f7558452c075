//! The operator: starts the nodes that are down, and asks the cluster about its state.

use crate::chance::Chance;
use crate::clients::Client;
use crate::cluster::Node;
use crate::failure::{Attempt, Failure, expect};
use crate::promise::Promise;
use crate::world::{PATIENCE, World};
use bytes::Bytes;
use std::rc::Rc;
use std::time::Duration;
use synod_api::synod::cluster::v1::{VerifyRequest, replicas_client::ReplicasClient};
use synod_api::synod::files::v1::{CheckRequest, files_client::FilesClient};
use synod_api::synod::monitoring::v1::monitoring_client::MonitoringClient;
use synod_api::synod::monitoring::v1::{HealthRequest, HealthResponse, Verdict};
use synod_sim_os::elapsed;
use tokio::time::{sleep, timeout};

/// As often as systemd would start a node that keeps ending.
const SUPERVISION_INTERVAL: Duration = Duration::from_millis(700);

/// How long a fault waits to learn who leads.
const AIM_TIMEOUT: Duration = Duration::from_millis(50);

const FINDING_DELAY_MAX: Duration = Duration::from_secs(30);

/// The findings that say that replicas differ.
const DIFFERENCES: [&str; 3] = ["replica-quarantined", "member-quarantined", "replicas-differ"];

pub(crate) struct Operator {
    pub(crate) world: Rc<World>,
    client: Client,
}

impl Operator {
    pub(crate) fn new(world: &Rc<World>) -> Self {
        Self { world: Rc::clone(world), client: Client::roaming(world) }
    }

    pub(crate) async fn supervise(self: Rc<Self>) {
        loop {
            for member in self.world.members() {
                if !member.is_running() && !member.is_held() {
                    member.start();
                }
            }
            sleep(SUPERVISION_INTERVAL).await;
        }
    }

    /// Repeats an attempt, each time at any member.
    pub(crate) async fn until<T>(
        &self,
        promise: Promise,
        what: &str,
        mut attempt: impl AsyncFnMut(&Client) -> Attempt<T>,
    ) -> T {
        let anywhere = async || {
            self.client.move_on();
            attempt(&self.client).await
        };
        self.world.until(promise, what, anywhere).await
    }

    /// Often the leader of a group.
    pub(crate) async fn choose_victim(&self, chance: &Chance) -> Rc<Node> {
        let members = self.world.members();
        let any = chance.choose(&members);
        if chance.one_in(3) {
            return any;
        }
        let client = Client::at(&self.world, &any);
        let Ok(Ok(health)) = timeout(AIM_TIMEOUT, health(&client)).await else { return any };
        let leaders: Vec<_> = health.groups.into_iter().map(|group| group.leader).collect();
        let leader = chance.sample(&leaders, 1).pop();
        members.into_iter().find(|member| Some(&member.name) == leader.as_ref()).unwrap_or(any)
    }

    pub(crate) async fn await_health(&self) {
        let attempt = async |client: &Client| {
            let health = health(client).await?;
            let findings = health.findings.iter().map(|it| format!("{}: {}", it.kind, it.text));
            expect(health.findings.is_empty(), findings.collect::<Vec<_>>().join("; "))?;
            expect(self.world.members().iter().all(|it| it.is_running()), "a node is down")
        };
        self.until(Promise::Healing, "the cluster is healthy", attempt).await;
    }

    /// Waits until the verdict about a member has none of these objections, as `synod member check` does.
    pub(crate) async fn await_verdict(&self, node: &Node, objections: fn(Verdict) -> Vec<String>) {
        let attempt = async |client: &Client| {
            let member = health(client).await?.members.into_iter().find(|it| it.name == node.name);
            let verdict = member.and_then(|member| member.verdict);
            let objections = objections(verdict.ok_or(Failure::unknown("it has no verdict"))?);
            expect(objections.is_empty(), objections.join("; "))
        };
        self.until(Promise::Healing, &format!("it is safe to touch {}", node.name), attempt).await;
    }

    /// What `synod cluster verify` and `synod files check --verify` do.
    pub(crate) async fn verify_replicas(&self) {
        let attempt = async |client: &Client| {
            for group in health(client).await?.groups {
                verify_group(client, group.id).await?;
            }
            verify_files(client).await
        };
        self.until(Promise::Replicas, "verify all replicas", attempt).await;
    }
}

async fn health(client: &Client) -> Attempt<HealthResponse> {
    let health = call!(client, MonitoringClient::health, HealthRequest { fresh: true })?;
    for finding in &health.findings {
        require!(Replicas, !DIFFERENCES.contains(&finding.kind.as_str()), "{}", finding.text);
    }
    Ok(health)
}

/// Waits until the health that another member reports names a silent one.
pub(crate) async fn await_finding(world: &Rc<World>, silent: &Rc<Node>) {
    let other = world.members().into_iter().find(|member| !Rc::ptr_eq(member, silent));
    let (client, deadline) =
        (Client::at(world, &other.expect("it has peers")), elapsed() + FINDING_DELAY_MAX);
    loop {
        sleep(Duration::from_secs(2)).await;
        let findings = health(&client).await.map(|health| health.findings).unwrap_or_default();
        if findings.iter().any(|finding| finding.member == silent.name) {
            return;
        }
        require!(Health, elapsed() < deadline, "{} is not named in {findings:?}", silent.name);
    }
}

/// Waits until every member has confirmed a linearizable read.
pub(crate) async fn await_leaders_everywhere(world: &Rc<World>) {
    let deadline = elapsed() + PATIENCE;
    for member in world.members() {
        let client = Client::at(world, &member);
        while !client.passes_probe("/readyz/linearizable_read").await {
            require!(Progress, elapsed() < deadline, "{} has no leader", member.name);
            sleep(Duration::from_secs(1)).await;
        }
    }
}

async fn verify_group(client: &Client, group: u64) -> Attempt {
    let mut start = Bytes::new();
    loop {
        let slice = call!(client, ReplicasClient::verify, VerifyRequest { group, start })?;
        let is_equal = slice.differing.is_empty() && !slice.is_disputed;
        require!(Replicas, is_equal, "the replicas of group {group} differ: {slice:?}");
        expect(slice.missing.is_empty(), format!("{:?} were not compared", slice.missing))?;
        if slice.next.is_empty() {
            return Ok(());
        }
        start = slice.next;
    }
}

async fn verify_files(client: &Client) -> Attempt {
    let found = call!(client, FilesClient::check, CheckRequest { verify: true })?;
    let is_whole = found.broken == 0 && found.orphans == 0 && found.lost_names.is_empty();
    require!(Replicas, is_whole, "files are broken or lost: {found:?}");
    let is_complete = found.stores.iter().all(|store| store.missing + store.damaged == 0);
    expect(is_complete, format!("chunks are missing: {:?}", found.stores))
}
