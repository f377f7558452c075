//! An operator who destroys the disk of any member as soon as [`Survey::verdicts`] permits it, and replaces that member.

use super::log::Group;
use super::node::Node;
use super::operator::{add_member, toggling};
use super::scenario::FilesFault;
use super::world::World;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use synod_catalog::{
    Copies, GroupFacts, MemberFacts, PutIfUnchanged, ReplicaFacts, Replicated, StoreFacts, Survey,
    Verdict, forget_store, has_store_notes,
};
use synod_consensus::{GroupId, LogIndex, StoreId};
use synod_files_rules::{Finding, Span};

const GROUPS: [(GroupId, Group); 2] = [(GroupId::META, Group::Meta), (GroupId(2), Group::Files)];

/// The least time from a removal to the next destruction, in milliseconds. It is longer than the way of an entry, which names
/// chunks that its gateway has counted before the removal.
const REPLACEMENT_MS_MIN: u64 = 4000;

pub(super) async fn replace_members(world: Rc<World>) {
    while !world.is_calm() {
        world.sleep_ms(20, 200).await;
        let chunks = world.copies.borrow().committed();
        let mut verdicts = world.survey().await;
        verdicts.retain(|_, verdict| verdict.against_destruction.is_empty());
        let Some(member) = world.pick(verdicts.into_keys()) else { continue };
        world.check_copies_without(member, &chunks);
        world.destroyed.borrow_mut().insert(member);
        world.node(member).inspect(|node| node.lose_power());
        world.count(|it| it.destroyed += 1);
        // A member that might have a last copy stays, and the run does not converge.
        while !world.survey().await[&member].against_removal.is_empty() {
            world.sleep_ms(20, 200).await;
        }
        let removal = forget_store(PutIfUnchanged::default(), member);
        world.commit(Group::Meta, &toggling(removal, &world.newest(Group::Meta), member), None);
        world.sleep_ms(REPLACEMENT_MS_MIN, REPLACEMENT_MS_MIN + 500).await;
        add_member(&world);
    }
}

impl World {
    /// Asks one member after the other, as `monitor.rs` of `synod-admin-server` asks all at once.
    async fn survey(&self) -> BTreeMap<StoreId, Verdict> {
        let (meta, placement) = (self.newest(Group::Meta), self.newest_placement());
        let group = |(id, group)| {
            let (hosts, voters) = (placement.members().clone(), placement.members().clone());
            let committed = LogIndex(self.last_position(group) as u64);
            (id, GroupFacts { hosts, voters, outgoing: BTreeSet::new(), committed })
        };
        let has_chunks = has_store_notes(&meta).expect("the state is readable")
            && !self.injects(FilesFault::VerdictWithoutChunks);
        let mut survey = Survey {
            members: BTreeMap::new(),
            groups: GROUPS.map(group).into(),
            chunks: has_chunks.then(|| placement.layout(&meta).expect("the notes are valid")),
            copies: Copies::read(&meta).expect("the state is readable"),
        };
        for member in placement.members() {
            self.sleep_ms(1, 60).await;
            let node = self.node(*member).filter(|node| !node.is_cut_off());
            survey.members.insert(*member, node.map(|it| it.report()).unwrap_or_default());
        }
        survey.verdicts()
    }
}

impl Node {
    /// A store here has no backlog, so it compares all its chunks with its local state.
    fn report(&self) -> MemberFacts {
        let replica = |(id, group)| {
            let hides_lag = self.world.injects(FilesFault::VerdictWithoutLag);
            let at = if hides_lag { self.world.last_position(group) } else { self.position(group) };
            (id, ReplicaFacts { committed: LogIndex(at as u64), votes: true, is_damaged: false })
        };
        let placement = self.placement();
        let compared = self.state().compare((self.id, &placement), Span::ALL, &self.list());
        let findings = compared.expect("the state is readable").findings;
        let lacking = findings.iter().filter(|(_, it)| *it == Finding::Missing).count() as u64;
        MemberFacts {
            is_learner: false,
            replicas: Replicated::Reported(GROUPS.map(replica).into()),
            store: Some(StoreFacts { examined_rows: placement.version(), lacking }),
        }
    }
}
