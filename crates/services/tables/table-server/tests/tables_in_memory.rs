//! Tables on the cluster in memory: changes of leaders, paused former leaders, and expiry.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use bytes::Bytes;
use futures::future::join_all;
use serde_json::json;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use synod_access::{Access, Context};
use synod_consensus::GroupId;
use synod_items::codec::Field;
use synod_items::{Item, Placeholders, Scalar};
use synod_memory_cluster::{MemoryCluster, eventually};
use synod_mvcc::KeyRange;
use synod_table_rules::limits::{INCLUDED_BYTES_MAX, STEP_KEYS_MAX};
use synod_table_rules::{
    Action, Attribute, Change, Entry, Error, Hashes, IndexKind, ItemWrite, KeySchema, Query,
    Select, Selection, TABLES, Table,
};
use synod_table_server::{GROUP_BYTES_DEFAULT, Tables};
use tokio::time::sleep;

const TABLE: &str = "orders";
const OTHER_TABLE: &str = "products";
const INDEX: &str = "by-number";

/// The first bytes of the keys in a table group, as in `docs/format/tables.md`.
const BACKFILL_RECORDS: &str = "b";
const ITEMS: &str = "i";
const MOVE_RECORDS: &str = "m";
const INDEX_ENTRIES: &str = "x";

/// So many items that a backfill or a move of half of them takes several steps.
const MANY: u64 = 3 * STEP_KEYS_MAX as u64;

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(86_400);

/// A cluster with one table, whose items have a key `id` and perhaps a `number`.
struct Fixture {
    cluster: MemoryCluster,
    /// By member.
    tables: Vec<Tables>,
    /// The group in which the table was created. Member 0 leads it at first, and the catalog.
    group: GroupId,
}

fn key_schema(name: &str) -> KeySchema {
    KeySchema(vec![Attribute { name: name.into(), kind: Scalar::N }])
}

fn key(id: u64) -> Item {
    serde_json::from_value(json!({ "id": { "N": id.to_string() } })).unwrap()
}

fn item(id: u64, number: u64) -> Item {
    let item = json!({ "id": { "N": id.to_string() }, "number": { "N": number.to_string() } });
    serde_json::from_value(item).unwrap()
}

fn items(ids: Range<u64>, number: u64) -> Vec<Item> {
    ids.map(|id| item(id, number)).collect()
}

fn write_of(item: Item, action: Action) -> ItemWrite {
    ItemWrite { table: TABLE.into(), item, change: Change { action, ..Change::default() } }
}

/// The write that adds 1 to the `number` of an item.
fn increment(id: u64) -> [ItemWrite; 1] {
    let one = serde_json::from_value(json!({ ":one": { "N": "1" } })).unwrap();
    let names = BTreeMap::from([("#number".to_owned(), "number".to_owned())]);
    let update = Placeholders::new(names, one).update("ADD #number :one").unwrap();
    [write_of(key(id), Action::Update(update))]
}

fn user(cluster: &MemoryCluster, member: usize) -> Access {
    cluster.members()[member].access_control().as_node(Context::new(GroupId::DEFAULT))
}

impl Fixture {
    async fn start() -> Self {
        Self::with_group_bytes(GROUP_BYTES_DEFAULT).await
    }

    async fn with_group_bytes(group_bytes: u64) -> Self {
        let cluster = MemoryCluster::start(&[&TABLES]);
        let mut tables = Vec::new();
        for member in cluster.members() {
            let of_member = Tables::new(&member.access_control(), member.peers(), group_bytes);
            tokio::spawn(of_member.clone().run_tasks());
            tables.push(of_member);
        }
        let table = Table::new(TABLE.into(), key_schema("id"));
        let entry = tables[0].create(&user(&cluster, 0), &table, &Bytes::new()).await.unwrap();
        let fixture = Self { cluster, tables, group: entry.table.shards[0].group };
        fixture.cluster.elect(fixture.group, 0);
        fixture.cluster.elect(fixture.catalog(), 0);
        // The leaders begin their tasks.
        sleep(SECOND).await;
        fixture
    }

    /// Clients use member 2, which no test pauses.
    fn client(&self) -> &Tables {
        &self.tables[2]
    }

    fn user(&self) -> Access {
        user(&self.cluster, 2)
    }

    fn catalog(&self) -> GroupId {
        self.client().as_node().cluster.groups().unwrap().service.unwrap()
    }

    fn table_groups(&self) -> Vec<GroupId> {
        self.client().as_node().cluster.groups().unwrap().data.clone()
    }

    async fn table(&self) -> Table {
        self.client().describe(&self.user(), TABLE).await.unwrap().table
    }

    async fn put(&self, items: &[Item]) {
        let writes: Vec<_> = items.iter().map(|item| write_of(item.clone(), Action::Put)).collect();
        self.client().as_node().write(&writes, None).await.unwrap();
    }

    /// Adds an index on `number`. Its backfill follows in the background.
    async fn add_index(&self, name: &str, kind: IndexKind) {
        let add = |entry: &mut Entry| {
            entry.table.add_index(name.into(), kind, key_schema("number"), None)
        };
        self.client().alter(&self.user(), TABLE, &add).await.unwrap();
    }

    /// Makes `number` the time of expiry.
    async fn enable_time_to_live(&self) {
        self.add_index("", IndexKind::Expiry).await;
        self.until_idle().await;
    }

    /// The value of `number` for an item that expires so long from now.
    fn expiry_in(&self, duration: Duration) -> u64 {
        self.client().as_node().cluster.now_ms() / 1000 + duration.as_secs()
    }

    async fn until_idle(&self) {
        eventually("the table is idle", async || !self.table().await.is_busy()).await;
    }

    /// Asserts that a scan of the table or of an index returns exactly these items.
    async fn assert_scan(&self, index: Option<&str>, expected: &[Item]) {
        let scan = Query {
            table: TABLE.into(),
            index: index.map(str::to_owned),
            selection: Selection::Segment(Hashes::ALL),
            filter: None,
            select: Select::Projected,
            after: None,
            limit: usize::MAX,
            is_descending: false,
        };
        let page = self.client().as_node().query(&scan).await.unwrap();
        assert_eq!(page.last_key, None, "one page has all items");
        let mut found = page.items;
        let mut expected = expected.to_vec();
        found.sort();
        expected.sort();
        assert_eq!(found.len(), expected.len());
        assert_eq!(found, expected);
    }

    /// The number of keys of one kind in all table groups, including garbage.
    fn stored(&self, prefix: &'static str) -> u64 {
        let keys = synod_mvcc::Range::of(KeyRange::prefix(prefix));
        let count = |group| self.cluster.state_of(group).range_stale(&keys).unwrap().count;
        self.table_groups().into_iter().map(count).sum()
    }

    /// Returns within a millisecond after a step of background work that makes `holds` true, before the work can end.
    async fn until_step(&self, holds: impl Fn() -> bool) {
        for _ in 0..10_000 {
            if holds() {
                return;
            }
            sleep(MILLISECOND).await;
        }
        panic!("the background work has not taken the step");
    }

    /// Resumes the paused member, and asserts that the table's group refuses all that it has proposed meanwhile.
    fn resume_and_assert_fenced(&self) {
        let applied = self.cluster.state_of(self.group).applied();
        self.cluster.resume();
        let applied_after = self.cluster.state_of(self.group).applied();
        assert_eq!(applied_after, applied, "the group has taken an entry of its former leader");
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_updates_of_one_item_count_once_across_changes_of_leader() {
    const UPDATES_PER_MEMBER: u64 = 20;
    let fixture = Fixture::start().await;
    let increment = increment(1);

    // Each member has several clients, so that its queue combines their updates.
    let client = async |member: usize| {
        for _ in 0..UPDATES_PER_MEMBER / 4 {
            fixture.tables[member].as_node().write(&increment, None).await.unwrap();
        }
    };
    let clients = join_all([0, 1, 2].repeat(4).into_iter().map(client));
    let elections = async {
        for member in [1, 2, 0, 1] {
            sleep(2 * MILLISECOND).await;
            fixture.cluster.elect(fixture.group, member);
        }
    };
    tokio::join!(clients, elections);
    fixture.assert_scan(None, &[item(1, 3 * UPDATES_PER_MEMBER)]).await;
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_finishes_a_backfill() {
    let fixture = Fixture::start().await;
    fixture.put(&items(0..MANY, 1)).await;
    fixture.add_index(INDEX, IndexKind::Global).await;
    fixture.until_step(|| fixture.stored(BACKFILL_RECORDS) > 0).await;
    assert!(fixture.stored(INDEX_ENTRIES) < MANY, "the backfill is under way");

    fixture.cluster.elect(fixture.group, 1);
    fixture.put(&items(0..10, 2)).await;
    fixture.until_idle().await;
    fixture.assert_scan(Some(INDEX), &[items(0..10, 2), items(10..MANY, 1)].concat()).await;
    assert_eq!(fixture.stored(INDEX_ENTRIES), MANY);
}

#[tokio::test(start_paused = true)]
async fn new_leaders_finish_a_move_with_the_writes_made_meanwhile() {
    let fixture = Fixture::start().await;
    fixture.put(&items(0..MANY, 1)).await;
    fixture.client().split(&fixture.user(), TABLE, Some(2)).await.unwrap();
    fixture.until_step(|| fixture.stored(ITEMS) > MANY).await;
    assert_eq!(fixture.stored(MOVE_RECORDS), 1, "the move is under way");

    for group in [fixture.table_groups(), vec![fixture.catalog()]].concat() {
        let successor = (fixture.cluster.leader_of(group) + 1) % 3;
        fixture.cluster.elect(group, successor);
    }
    fixture.put(&items(0..50, 2)).await;
    fixture.until_idle().await;
    assert_eq!(fixture.table().await.shards.len(), 2);
    fixture.assert_scan(None, &[items(0..50, 2), items(50..MANY, 1)].concat()).await;
    eventually("the source has deleted its copy", async || fixture.stored(ITEMS) == MANY).await;
}

/// No term fences the write of a client, so this depends on the preconditions of its entry.
///
/// 1. Member 0 pauses, and proposes a client's increment by its old state.
/// 2. Its successor commits another increment.
/// 3. The proposal arrives.
#[tokio::test(start_paused = true)]
async fn a_write_through_a_paused_former_leader_loses_no_update() {
    let fixture = Fixture::start().await;
    let increment = increment(1);
    fixture.cluster.pause(0);
    let successor = async {
        sleep(10 * MILLISECOND).await;
        fixture.client().as_node().write(&increment, None).await.unwrap();
        fixture.cluster.resume();
    };
    let (late, ()) = tokio::join!(fixture.tables[0].as_node().write(&increment, None), successor);
    late.unwrap();
    fixture.assert_scan(None, &[item(1, 2)]).await;
}

/// 1. Member 0 pauses, and its sweeper proposes to delete an item that has expired.
/// 2. A client gives the item a new expiry.
/// 3. The proposal arrives.
#[tokio::test(start_paused = true)]
async fn the_sweeper_of_a_paused_former_leader_deletes_no_renewed_item() {
    let fixture = Fixture::start().await;
    fixture.enable_time_to_live().await;
    fixture.put(&[item(1, fixture.expiry_in(DAY))]).await;

    fixture.cluster.pause(0);
    fixture.cluster.step_time(2 * DAY);
    sleep(2 * SECOND).await;
    let renewed = [item(1, fixture.expiry_in(DAY))];
    fixture.put(&renewed).await;

    fixture.resume_and_assert_fenced();
    sleep(5 * SECOND).await;
    fixture.assert_scan(None, &renewed).await;
}

/// 1. Member 0 pauses in a backfill, and its builder proposes the index entries of the next items.
/// 2. Its successor finishes the backfill, and a client changes all items.
/// 3. The proposal arrives, with the entries of the old values.
#[tokio::test(start_paused = true)]
async fn the_builder_of_a_paused_former_leader_adds_no_stale_index_entry() {
    let fixture = Fixture::start().await;
    fixture.put(&items(0..MANY, 1)).await;
    fixture.add_index(INDEX, IndexKind::Global).await;
    fixture.until_step(|| fixture.stored(BACKFILL_RECORDS) > 0).await;
    assert!(fixture.stored(INDEX_ENTRIES) < MANY, "the backfill is under way");

    fixture.cluster.pause(0);
    fixture.until_idle().await;
    fixture.put(&items(0..MANY, 2)).await;

    fixture.resume_and_assert_fenced();
    sleep(5 * SECOND).await;
    assert_eq!(fixture.stored(INDEX_ENTRIES), MANY);
    fixture.assert_scan(Some(INDEX), &items(0..MANY, 2)).await;
}

/// No term fences a commit over several groups, so this depends on the compare of the table's entry in the catalog.
///
/// 1. Member 0 leads the catalog. It learns that a table is to be split, and pauses before it begins the move.
/// 2. A client deletes the table.
/// 3. Member 0 commits the table's old definition, with the move.
#[tokio::test(start_paused = true)]
async fn a_paused_former_leader_of_the_catalog_brings_no_deleted_table_back() {
    let fixture = Fixture::start().await;
    fixture.client().split(&fixture.user(), TABLE, Some(2)).await.unwrap();
    let former_leader = fixture.tables[0].as_node();
    fixture.until_step(|| former_leader.entry(TABLE).unwrap().table.spread == 2).await;
    assert_eq!(former_leader.entry(TABLE).unwrap().table.moving, None);

    fixture.cluster.pause(0);
    sleep(SECOND).await;
    fixture.client().delete(&fixture.user(), TABLE, |_| Ok(())).await.unwrap();
    sleep(SECOND).await;

    fixture.cluster.resume();
    sleep(5 * SECOND).await;
    let described = fixture.client().describe(&fixture.user(), TABLE).await;
    assert!(matches!(described, Err(Error::NotFound(_))), "{described:?}");
}

#[tokio::test(start_paused = true)]
async fn after_a_year_only_the_items_whose_time_has_come_are_gone() {
    let fixture = Fixture::start().await;
    fixture.enable_time_to_live().await;
    let expiring = items(0..MANY, fixture.expiry_in(364 * DAY));
    let expiring_later = item(MANY, fixture.expiry_in(366 * DAY));
    let without_expiry = key(MANY + 1);
    // More than five years ago, so the number is probably no time.
    let with_other_number = item(MANY + 2, 42);
    let staying = [expiring_later, without_expiry, with_other_number];
    fixture.put(&expiring).await;
    fixture.put(&staying).await;

    fixture.cluster.step_time(363 * DAY);
    sleep(5 * SECOND).await;
    assert_eq!(fixture.stored(ITEMS), MANY + 3);

    fixture.cluster.step_time(2 * DAY);
    sleep(5 * SECOND).await;
    fixture.assert_scan(None, &staying).await;
    assert_eq!(fixture.stored(INDEX_ENTRIES), 2);

    let mut metrics = synod_metrics::Text::default();
    fixture.tables[0].write_metrics(&mut metrics);
    let metrics = metrics.finish();
    assert!(metrics.contains(&format!("synod_table_expired_items_total {MANY}\n")), "{metrics}");
}

#[tokio::test(start_paused = true)]
async fn a_host_holds_the_revision_of_a_snapshot_until_that_is_dropped() {
    let fixture = Fixture::start().await;
    let snapshot = fixture.client().snapshot(TABLE).await.unwrap();
    let next_revision = snapshot.revisions[&fixture.group].next();
    let host = user(&fixture.cluster, 0);
    let history = &host.environment().history_reader;
    let may_compact = async || history.release(fixture.group, next_revision).await.is_ok();

    sleep(100 * SECOND).await;
    assert!(!may_compact().await);
    drop(snapshot);
    eventually("the hold has ended", may_compact).await;
}

impl Fixture {
    /// Creates a table like the first one in another group, which member 1 leads.
    async fn create_apart(&self, name: &str) {
        let group = self.table_groups().into_iter().find(|group| *group != self.group).unwrap();
        let table = Table::new(name.into(), key_schema("id"));
        self.client().as_node().create(&table, &Bytes::new(), group).await.unwrap();
        self.cluster.elect(group, 1);
        sleep(SECOND).await;
    }

    async fn number_in(&self, table: &str) -> Item {
        let found = self.client().as_node().get(&[(table.to_owned(), key(1))]).await.unwrap();
        Item::decode(found[0].clone().unwrap()).unwrap()
    }
}

/// The writes that add 1 to the item 1 of each of these tables, in this order.
fn increments_in(tables: &[&str]) -> Vec<ItemWrite> {
    let [write] = increment(1);
    tables.iter().map(|table| ItemWrite { table: (*table).into(), ..write.clone() }).collect()
}

#[tokio::test(start_paused = true)]
async fn transactions_over_hot_items_in_opposite_orders_share_commits_and_none_fails() {
    const CLIENTS: u64 = 60;
    const ROUNDS: u64 = 5;
    let fixture = Fixture::start().await;
    fixture.create_apart(OTHER_TABLE).await;
    let decisions = || fixture.cluster.state_of(GroupId::DEFAULT).applied().0;
    let before = decisions();

    let client = async |number: u64| {
        let tables =
            if number.is_multiple_of(2) { [TABLE, OTHER_TABLE] } else { [OTHER_TABLE, TABLE] };
        let session = fixture.tables[number as usize % 3].as_node();
        for round in 0..ROUNDS {
            session
                .write(&increments_in(&tables), Some(&format!("{number}-{round}")))
                .await
                .unwrap();
        }
    };
    join_all((0..CLIENTS).map(client)).await;
    for table in [TABLE, OTHER_TABLE] {
        assert_eq!(fixture.number_in(table).await, item(1, CLIENTS * ROUNDS));
    }
    assert!(decisions() - before < CLIENTS * ROUNDS / 10, "{} decisions", decisions() - before);
}

#[tokio::test(start_paused = true)]
async fn a_transaction_and_plain_updates_of_its_item_take_turns() {
    const PLAIN_CLIENTS: u64 = 8;
    const ROUNDS: u64 = 30;
    let fixture = Fixture::start().await;
    fixture.create_apart(OTHER_TABLE).await;
    let (plain_updates, transactions) = (Cell::new(0), Cell::new(0));
    let goes_on = || transactions.get() < ROUNDS || plain_updates.get() < ROUNDS * PLAIN_CLIENTS;
    let client = async |tables: &[&str], count: &Cell<u64>| {
        while goes_on() {
            fixture.client().as_node().write(&increments_in(tables), None).await.unwrap();
            count.set(count.get() + 1);
            assert!(count.get() < 10 * ROUNDS * PLAIN_CLIENTS, "the others starve");
        }
    };
    let plain = join_all((0..PLAIN_CLIENTS).map(|_| client(&[OTHER_TABLE], &plain_updates)));
    tokio::join!(plain, client(&[TABLE, OTHER_TABLE], &transactions));
    assert_eq!(
        fixture.number_in(OTHER_TABLE).await,
        item(1, plain_updates.get() + transactions.get())
    );
}

#[tokio::test(start_paused = true)]
async fn a_turn_whose_owner_is_gone_expires() {
    let fixture = Fixture::start().await;
    let leader = fixture.tables[0].as_node();
    let (located, _) = leader.plan(&increment(1), None).unwrap();
    let items = located.by_group().remove(&fixture.group).unwrap();
    leader.cluster.take_turn(fixture.group, 7, items).await.unwrap();
    let began = tokio::time::Instant::now();
    fixture.client().as_node().write(&increment(2), None).await.unwrap();
    assert!(began.elapsed() < SECOND, "other items do not wait");
    fixture.client().as_node().write(&increment(1), None).await.unwrap();
    assert!(began.elapsed() > SECOND, "the turn has held its item");
}

#[tokio::test(start_paused = true)]
async fn small_tables_stay_together_and_groups_are_added_as_data_grows() {
    const GROUP_BYTES: u64 = 200;
    let fixture = Fixture::with_group_bytes(GROUP_BYTES).await;
    let create = async |name: &str| {
        let table = Table::new(name.into(), key_schema("id"));
        let entry = fixture.client().create(&fixture.user(), &table, &Bytes::new()).await.unwrap();
        entry.table.shards[0].group
    };
    assert_eq!(create("second").await, fixture.group);
    fixture.put(&items(0..100, 1)).await;
    assert_ne!(create("third").await, fixture.group, "that group is no longer small");

    assert_eq!(fixture.table_groups().len(), 3);
    let all = items(0..6000, 1);
    for batch in all.chunks(100) {
        fixture.put(batch).await;
    }
    eventually("the table is in further groups", async || fixture.table().await.groups().len() > 3)
        .await;
    fixture.until_idle().await;
    fixture.assert_scan(None, &all).await;
}

#[tokio::test(start_paused = true)]
async fn index_entries_hold_what_they_include_unless_that_is_large() {
    let fixture = Fixture::start().await;
    let with = |id: u64, note: &str, secret: Option<&str>| -> Item {
        let mut item =
            json!({ "id": { "N": id.to_string() }, "number": { "N": "1" }, "note": { "S": note } });
        if let Some(secret) = secret {
            item["secret"] = json!({ "S": secret });
        }
        serde_json::from_value(item).unwrap()
    };
    let large = "x".repeat(2 * INCLUDED_BYTES_MAX);
    fixture
        .put(&[with(1, "old", Some("s")), with(2, "old", Some("s")), with(3, "kept", Some("s"))])
        .await;
    let add = |entry: &mut Entry| {
        entry.table.add_index(
            INDEX.into(),
            IndexKind::Global,
            key_schema("number"),
            Some(vec!["note".into()]),
        )
    };
    fixture.client().alter(&fixture.user(), TABLE, &add).await.unwrap();
    fixture.until_idle().await;
    fixture.put(&[with(1, "new", Some("s")), with(2, &large, Some("s"))]).await;

    fixture
        .assert_scan(
            Some(INDEX),
            &[with(1, "new", None), with(2, &large, None), with(3, "kept", None)],
        )
        .await;
    let entries = synod_mvcc::Range::of(KeyRange::prefix(INDEX_ENTRIES));
    let entries = fixture.cluster.state_of(fixture.group).range_stale(&entries).unwrap().keys;
    assert_eq!(entries.iter().filter(|entry| !entry.value.is_empty()).count(), 2);
}
