//! Runs the background work of the groups that this node leads. `synod-table-rules` takes each step, and this module paces them.
//!
//! | the leader of | runs | which |
//! |---|---|---|
//! | the catalog | [`Survey`] | measures the tables, begins moves, and repairs after a recovery |
//! | a table group | [`Builder`] | copies the shards that move in, fills new indexes, and deletes garbage |
//! | a table group | [`Sweeper`] | deletes expired items and tokens, and ends freezes that last too long |

use crate::findings::{report_if_skewed, report_stall};
use crate::limits::{
    IDLE_INTERVAL, SHORT_PAUSE, STALL_WARNING, SURVEY_INTERVAL, SURVEY_INTERVAL_FACTOR,
    SURVEY_INTERVAL_MAX, SURVEY_RETRY_FACTOR, SWEEP_PAUSE,
};
use crate::node::Node;
use futures::future::try_join_all;
use std::collections::BTreeMap;
use std::time::Duration;
use synod_consensus::GroupId;
use synod_mvcc::Revision;
use synod_service::{Leader, while_leading_each};
use synod_table_rules::{Builder, Cluster, Result, Session, Survey, Sweeper};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tracing::{debug, info, warn};

/// Runs until it is dropped. It sets no timer before the cluster has a catalog.
pub(crate) async fn run(node: &Node) {
    let has_stopped = node.shared.finder.wait().await.is_err();
    if has_stopped {
        return;
    }
    let groups = || node.groups().map(|groups| groups.iter().collect()).unwrap_or_default();
    while_leading_each(&node.shared.meta, groups, |leader| lead(node.clone(), leader)).await;
}

/// The work of one group in one term. It ends only if this node cannot read its replica of the catalog, and then begins again.
async fn lead(node: Node, leader: Leader) {
    let Ok(catalog) = node.shared.finder.wait().await else { return };
    let Ok(catalog_revision) = catalog.revision_changed() else { return };
    let group = leader.group();
    let node = node.fenced_by(leader);
    if group == catalog.group() {
        manage_tables(&node, catalog_revision).await;
    } else {
        tokio::join!(build(&node, group, catalog_revision), sweep(&node, group));
    }
}

/// Sleeps by the cluster clock, so that a step of the cluster time ends the sleep.
async fn idle(node: &Node, duration: Duration) {
    node.environment().clock.sleep(duration).await;
}

/// Sleeps for `duration`, or until the catalog changes. Returns whether it has changed.
async fn idle_until_change(
    node: &Node,
    catalog_revision: &mut watch::Receiver<u64>,
    duration: Duration,
) -> bool {
    tokio::select! {
        () = idle(node, duration) => false,
        Ok(()) = catalog_revision.changed() => {
            // Lets the table groups resolve their parts of the same commit.
            sleep(SHORT_PAUSE).await;
            true
        }
    }
}

async fn sweep(node: &Node, group: GroupId) {
    let mut sweeper = Sweeper::default();
    loop {
        let swept = sweeper.step(Session::of_node(node), group).await;
        node.shared.counters.count_expired(std::mem::take(&mut sweeper.expired));
        let has_more_work = swept == Ok(true);
        idle(node, if has_more_work { SWEEP_PAUSE } else { IDLE_INTERVAL }).await;
    }
}

/// The name of a table, and the result of one step for it. The name is empty for work that is about no single table.
type StepResult = (String, Result<()>);

async fn build(node: &Node, group: GroupId, mut catalog_revision: watch::Receiver<u64>) {
    let mut builder = Builder::default();
    let mut failing = FailingTables::default();
    loop {
        let began = Instant::now();
        let stepped = builder.step(Session::of_node(node), group).await;
        let results = stepped.unwrap_or_else(|error| vec![(String::new(), Err(error))]);
        failing.forget_recovered(&results);
        for (table, result) in &results {
            let Err(error) = result else { continue };
            debug!(%group, table, ?error, "a step of a table will be tried again");
            if !table.is_empty() && failing.record(table, began) > STALL_WARNING {
                report_stall(node, table, error);
            }
        }

        let has_progressed = results.iter().any(|(_, result)| result.is_ok());
        if results.is_empty() {
            if idle_until_change(node, &mut catalog_revision, IDLE_INTERVAL).await {
                builder.look_again();
            }
        } else if has_progressed {
            // Leaves the group's log to its clients for half of the time.
            sleep(began.elapsed().min(SHORT_PAUSE)).await;
        } else {
            sleep(failing.backoff()).await;
        }
    }
}

/// Since when each table's steps have failed without a success in between.
#[derive(Default)]
struct FailingTables(BTreeMap<String, Instant>);

impl FailingTables {
    /// Forgets the tables that have no failure among the newest results.
    fn forget_recovered(&mut self, results: &[StepResult]) {
        self.0.retain(|failing, _| {
            results.iter().any(|(table, result)| table == failing && result.is_err())
        });
    }

    /// Records the failure of a step that has begun at `began`. Returns for how long the table has been failing.
    fn record(&mut self, table: &str, began: Instant) -> Duration {
        self.0.entry(table.to_owned()).or_insert(began).elapsed()
    }

    /// The delay before the next step: as long as the newest of the failures has lasted, so that it doubles each time.
    fn backoff(&self) -> Duration {
        let shortest = self.0.values().map(Instant::elapsed).min();
        shortest.unwrap_or_default().clamp(SHORT_PAUSE, IDLE_INTERVAL)
    }
}

/// The work of the catalog's leader. It writes only by commits over several groups, which compare the table's entry in the catalog.
async fn manage_tables(node: &Node, mut catalog_revision: watch::Receiver<u64>) {
    let mut survey = Survey::default();
    let mut survey_due = Instant::now();
    let mut settled: Option<Settled> = None;
    loop {
        let began = Instant::now();
        let mut revisions = None;
        if began >= survey_due {
            revisions = newest_revisions(node).await;
            if settled.as_ref().is_some_and(|settled| settled.lasts(revisions.as_ref())) {
                survey_due = began + SURVEY_INTERVAL;
                idle_until_change(node, &mut catalog_revision, SURVEY_INTERVAL).await;
                continue;
            }
            let surveyed = survey_and_repair(node, &mut survey).await;
            if let Err(error) = &surveyed {
                debug!(?error, "cannot survey the tables now");
            }
            let is_complete = surveyed == Ok(true);
            survey_due = began + survey_interval(is_complete, began.elapsed());
            revisions = revisions.filter(|_| is_complete && survey.has_all_sizes());
        }
        let needs_no_move = begin_moves(node, &survey).await;
        settled = revisions
            .filter(|_| needs_no_move)
            .map(|revisions| Settled { revisions, since: began });
        let until_due = survey_due.saturating_duration_since(Instant::now());
        idle_until_change(node, &mut catalog_revision, until_due).await;
    }
}

/// A survey that has found nothing to do.
struct Settled {
    revisions: Vec<Revision>,
    since: Instant,
}

impl Settled {
    /// Whether another survey would find the same. Its findings must be renewed in time.
    fn lasts(&self, revisions: Option<&Vec<Revision>>) -> bool {
        revisions == Some(&self.revisions)
            && self.since.elapsed() + SURVEY_INTERVAL < SURVEY_INTERVAL_MAX
    }
}

/// Those of the catalog and of all table groups, if all respond.
async fn newest_revisions(node: &Node) -> Option<Vec<Revision>> {
    // Members may have joined.
    node.create_groups(0).await.ok()?;
    let groups = node.groups().ok()?;
    try_join_all(groups.iter().map(|group| Session::of_node(node).revision(group))).await.ok()
}

/// The time from the beginning of a survey to that of the next.
fn survey_interval(is_complete: bool, took: Duration) -> Duration {
    if is_complete {
        (SURVEY_INTERVAL_FACTOR * took).clamp(SURVEY_INTERVAL, SURVEY_INTERVAL_MAX)
    } else {
        IDLE_INTERVAL + SURVEY_RETRY_FACTOR * took
    }
}

/// Replaces `survey` with a new one, and repairs the tables whose records differ. Returns whether all groups have responded.
async fn survey_and_repair(node: &Node, survey: &mut Survey) -> Result<bool> {
    let session = Session::of_node(node);
    // Members may have joined, the data may have grown, or a recovery may have dropped groups.
    let needed = survey.groups_needed(node.shared.group_bytes.get());
    node.create_groups(needed).await?;
    // The repair needs the entries from before the survey.
    let entries = session.entries()?;
    *survey = Survey::take(session, None).await?;

    let size = entries.iter().map(|entry| survey.size(&entry.table)).sum();
    node.shared.counters.set_size(size);
    for entry in &entries {
        report_if_skewed(node, &entry.table, survey);
    }
    for table in survey.repair(session, &entries).await? {
        warn!(
            table,
            "the table has an owner for each shard again; what only lost replicas had of it is gone"
        );
    }
    survey.is_complete(session)
}

/// Begins the moves that are due. After a failure, the next round tries again. Returns whether no table needs one.
async fn begin_moves(node: &Node, survey: &Survey) -> bool {
    let split = survey.split(Session::of_node(node), node.shared.group_bytes.get()).await;
    let (begun, is_settled) = split.unwrap_or_default();
    for table in begun {
        let moving = table.moving.expect("a table that begins a move has one");
        node.shared.counters.count_move();
        info!(
            table = table.name,
            source = %moving.source,
            target = %moving.target,
            "a shard begins to move"
        );
    }
    is_settled
}
