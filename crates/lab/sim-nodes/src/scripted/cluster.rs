//! What a scripted test does to its cluster.

use super::{Member, Nodes, eventually};
use crate::cluster::{CORE_THREAD, Node, initial_cluster};
use futures::future::join_all;
use std::cell::Cell;
use std::fmt::Debug;
use std::rc::Rc;
use std::time::Duration;
use synod_access::{Administration, Backend, Context, TimeChange};
use synod_clock::{Reading, Standing};
use synod_consensus::GroupId;
use synod_mvcc::Reader;
use synod_node::HostFault;
use synod_sim_os::{Hardware, Process};
use tokio::task::spawn_local;
use tokio::time::sleep;
use tracing::info;

/// Longer than any test.
const HOLD: Duration = Duration::from_hours(1);

/// Several times what a proposal takes to be applied everywhere.
const SETTLING: Duration = Duration::from_millis(20);

/// How often the clock of a stalled member is set.
const CLOCK_INTERVAL: Duration = Duration::from_millis(200);

/// Three members, which tests name by their positions. Clones are the same cluster.
#[derive(Clone)]
pub struct Cluster(Rc<Shared>);

struct Shared {
    members: Vec<Member>,
    /// Whether member 0 is stalled or paused.
    is_away: Cell<bool>,
    /// How far its clock is ahead while it is stalled.
    lead: Cell<Duration>,
    /// What it gets when it stalls.
    fault: HostFault,
}

fn new_node(name: &str, flags: &[&str]) -> Rc<Node> {
    let flags = ["--test-cluster"].iter().chain(flags).map(|flag| (*flag).to_owned());
    Node::new(name, Hardware::default(), flags.collect())
}

async fn await_service(member: &Member) {
    let serves = async || member.on(member.access().reader()).await.is_ok();
    eventually("the node serves", serves).await;
    member.handle().environment().clock.confirmation().await;
}

impl Cluster {
    /// Member 0 leads all groups.
    pub(super) async fn start(settings: Nodes, fault: HostFault) -> Self {
        let nodes = ["n1", "n2", "n3"].map(|name| new_node(name, settings.flags));
        nodes.iter().for_each(|node| node.flags.borrow_mut().push(initial_cluster(&nodes)));
        nodes[0].closed_ports.set(settings.closed_ports);
        let members = join_all(nodes.map(Member::start)).await;
        join_all(members.iter().map(await_service)).await;
        let cluster = Self(Rc::new(Shared {
            members,
            is_away: Cell::new(false),
            lead: Cell::default(),
            fault,
        }));
        // The services create their first groups, and the cluster reaches its version.
        sleep(Duration::from_secs(2)).await;
        cluster.elect_everywhere(0).await;
        info!("the test begins");
        cluster
    }

    /// Starts a cluster of one node beside this one, such as a store for backups.
    pub async fn start_another(&self, name: &str) -> Member {
        let member = Member::start(new_node(name, &[])).await;
        await_service(&member).await;
        sleep(Duration::from_secs(2)).await;
        member
    }

    /// The members n1, n2 and n3.
    #[must_use]
    pub fn members(&self) -> &[Member] {
        &self.0.members
    }

    /// Member 2, on which the test runs.
    #[must_use]
    pub fn client(&self) -> &Member {
        &self.members()[2]
    }

    fn present(&self) -> &[Member] {
        &self.members()[usize::from(self.0.is_away.get())..]
    }

    /// The state of a group with all that it has committed.
    pub async fn state_of(&self, group: GroupId) -> Reader {
        let (node, context) = (self.client().handle(), &Context::new(group));
        eventually("the group responds", async || node.linearize(context).await.is_ok()).await;
        node.reader(context).expect("every member hosts every group")
    }

    /// The member that leads a group, once all agree that are not stalled or paused.
    pub async fn leader_of(&self, group: GroupId) -> usize {
        let is_leader = |leader: &Member| {
            let store = Some(leader.handle().store());
            self.present().iter().all(|member| member.handle().host().leader_of(group) == store)
        };
        eventually("the group has a leader", async || self.present().iter().any(is_leader)).await;
        self.members().iter().position(is_leader).expect("it was just found")
    }

    /// Lets a member lead a group, unless it does.
    pub async fn elect(&self, group: GroupId, member: usize) {
        let successor = self.members()[member].handle().store();
        let leads = async || {
            let leader = self.leader_of(group).await;
            let host = self.members()[leader].handle().host();
            leader == member || host.transfer(group, successor).await.is_ok()
        };
        eventually("the member leads", leads).await;
        // A leader serves once it has committed an entry of its term.
        let node = self.members()[member].handle();
        eventually("it serves", async || node.linearize(&Context::new(group)).await.is_ok()).await;
    }

    /// Lets a member lead every group.
    pub async fn elect_everywhere(&self, member: usize) {
        let groups = self.client().handle().host().groups();
        join_all(groups.into_iter().map(|group| self.elect(group, member))).await;
    }

    /// Stops member 0 as `SIGSTOP` does. Returns once member 1 leads its groups.
    pub async fn pause(&self) {
        self.members()[0].node.with_process(Process::pause);
        self.replace_leader().await;
    }

    /// Stops all that member 0 sends or learns. Returns once member 1 leads its groups.
    ///
    /// It still believes that it leads them, and its tasks go on deciding on its old states. Their proposals wait, and never time
    /// out. That covers a process that is paused at any point between a read and a proposal.
    pub async fn stall(&self) {
        self.hold_proposals();
        self.members()[0].node.with_process(|process| process.pause_threads(CORE_THREAD));
        spawn_local(self.clone().keep_time_while_stalled());
        self.replace_leader().await;
    }

    /// Lets the proposals of member 0 wait as in a stall, while it stays connected.
    pub fn hold_proposals(&self) {
        let host = self.members()[0].handle().host();
        host.inject(Some(self.0.fault.clone()));
        host.hold_proposals(HOLD);
    }

    async fn replace_leader(&self) {
        info!("n1 is away");
        self.0.is_away.set(true);
        let node = self.client().handle();
        let mut led = node.host().groups();
        led.retain(|group| {
            node.host().leader_of(*group) == Some(self.members()[0].handle().store())
        });
        join_all(led.into_iter().map(|group| self.elect(group, 1))).await;
    }

    /// Without a majority, the member would doubt its time, and delete nothing by it.
    async fn keep_time_while_stalled(self) {
        let [stalled, client] = [0, 2].map(|it| &self.members()[it].handle().environment().clock);
        while self.0.is_away.get() {
            let standing = Standing::Confirmed { until_us: i64::MAX };
            stalled.set(Reading { offset_us: stalled.machine_offset_us(), standing });
            stalled.set_stepped(client.stepped() + self.0.lead.get());
            sleep(CLOCK_INTERVAL).await;
        }
    }

    /// Lets member 0 go on. Returns once the proposals that have waited have reached the new leaders.
    pub async fn resume(&self) {
        self.reconnect().await;
        self.release_proposals().await;
    }

    /// Like [`Cluster::resume`], and requires that those proposals change no key of this group.
    pub async fn resume_without_effect(&self, group: GroupId) {
        self.resume_without_change(group, Reader::revision).await;
    }

    /// The same for anything that `look` finds in the group.
    pub async fn resume_without_change<T: PartialEq + Debug>(
        &self,
        group: GroupId,
        look: fn(&Reader) -> T,
    ) {
        self.reconnect().await;
        let before = look(&self.state_of(group).await);
        self.release_proposals().await;
        assert_eq!(look(&self.state_of(group).await), before, "a former leader has written");
    }

    async fn reconnect(&self) {
        info!("n1 is back");
        self.members()[0].node.with_process(Process::resume);
        self.0.is_away.set(false);
        for group in self.client().handle().host().groups() {
            self.leader_of(group).await;
        }
    }

    async fn release_proposals(&self) {
        let host = self.members()[0].handle().host();
        host.hold_proposals(Duration::ZERO);
        sleep(SETTLING).await;
        host.inject(None);
    }

    /// Moves the cluster time on, and wakes what sleeps on it. Timers and leases do not notice.
    pub async fn step_time(&self, by: Duration) {
        let stepped = self.client().handle().change_time(TimeChange::Step(by)).await;
        assert_eq!(stepped, Ok(Ok(())));
        sleep(SETTLING).await;
    }

    /// Lets some hours pass. Afterwards, a step of the time gives no leader a history to compact.
    pub async fn compact_histories(&self) {
        for _ in 0..3 {
            self.step_time(Duration::from_hours(2)).await;
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Moves on only the clock of the stalled member.
    pub fn step_time_of_stalled(&self, by: Duration) {
        self.0.lead.update(|lead| lead + by);
    }
}
