//! Tables: changes of leaders, stalled former leaders, and expiry.

use bytes::Bytes;
use futures::future::join_all;
use serde_json::json;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use synod_access::Access;
use synod_consensus::GroupId;
use synod_items::codec::Field;
use synod_items::{Item, Placeholders, Scalar};
use synod_mvcc::{KeyRange, Reader};
use synod_sim_nodes::scripted::{Cluster, Nodes, eventually};
use synod_table_rules::limits::{INCLUDED_BYTES_MAX, STEP_KEYS_MAX};
use synod_table_rules::{
    Action, Attribute, Change, Entry, Error, Hashes, IndexKind, ItemWrite, KeySchema, Query,
    Select, Selection, Table,
};
use synod_table_server::Tables;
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
    cluster: Cluster,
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

fn user(cluster: &Cluster, member: usize) -> Access {
    cluster.members()[member].access()
}

impl Fixture {
    async fn start(cluster: Cluster) -> Self {
        let tables =
            Vec::from_iter(cluster.members().iter().map(|it| it.service::<Tables>().clone()));
        let table = Table::new(TABLE.into(), key_schema("id"));
        let entry = tables[2].create(&user(&cluster, 2), &table, &Bytes::new()).await.unwrap();
        let fixture = Self { cluster, tables, group: entry.table.shards[0].group };
        fixture.cluster.elect(fixture.group, 0).await;
        fixture.cluster.elect(fixture.catalog(), 0).await;
        // The leaders begin their tasks.
        sleep(SECOND).await;
        fixture
    }

    /// Clients use member 2, which no test stalls.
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
    async fn stored(&self, prefix: &'static str) -> u64 {
        let keys = synod_mvcc::Range::of(KeyRange::prefix(prefix));
        let mut count = 0;
        for group in self.table_groups() {
            count += self.cluster.state_of(group).await.range_stale(&keys).unwrap().count;
        }
        count
    }

    /// Returns within a millisecond after a step of background work that makes `holds` true, before the work can end.
    async fn until_step(&self, holds: impl AsyncFn() -> bool) {
        for _ in 0..10_000 {
            if holds().await {
                return;
            }
            sleep(MILLISECOND).await;
        }
        panic!("the background work has not taken the step");
    }
}

#[test]
fn concurrent_updates_of_one_item_count_once_across_changes_of_leader() {
    Nodes::DEFAULT.run(async |cluster| {
        const UPDATES_PER_MEMBER: u64 = 20;
        let fixture = Fixture::start(cluster).await;
        let increment = increment(1);

        // Each member has several clients, so that its queue combines their updates.
        let client = async |member: usize| {
            for _ in 0..UPDATES_PER_MEMBER / 4 {
                let session = fixture.tables[member].as_node();
                fixture.cluster.members()[member]
                    .on(session.write(&increment, None))
                    .await
                    .unwrap();
            }
        };
        let clients = join_all([0, 1, 2].repeat(4).into_iter().map(client));
        let elections = async {
            for member in [1, 2, 0, 1] {
                sleep(2 * MILLISECOND).await;
                fixture.cluster.elect(fixture.group, member).await;
            }
        };
        tokio::join!(clients, elections);
        fixture.assert_scan(None, &[item(1, 3 * UPDATES_PER_MEMBER)]).await;
    });
}

#[test]
fn a_new_leader_finishes_a_backfill() {
    Nodes::DEFAULT.run(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        fixture.put(&items(0..MANY, 1)).await;
        fixture.add_index(INDEX, IndexKind::Global).await;
        fixture.until_step(async || fixture.stored(BACKFILL_RECORDS).await > 0).await;
        assert!(fixture.stored(INDEX_ENTRIES).await < MANY, "the backfill is under way");

        fixture.cluster.elect(fixture.group, 1).await;
        fixture.put(&items(0..10, 2)).await;
        fixture.until_idle().await;
        fixture.assert_scan(Some(INDEX), &[items(0..10, 2), items(10..MANY, 1)].concat()).await;
        assert_eq!(fixture.stored(INDEX_ENTRIES).await, MANY);
    });
}

#[test]
fn new_leaders_finish_a_move_with_the_writes_made_meanwhile() {
    Nodes::DEFAULT.run(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        fixture.put(&items(0..MANY, 1)).await;
        fixture.client().split(&fixture.user(), TABLE, Some(2)).await.unwrap();
        fixture.until_step(async || fixture.stored(ITEMS).await > MANY).await;
        assert_eq!(fixture.stored(MOVE_RECORDS).await, 1, "the move is under way");

        for group in [fixture.table_groups(), vec![fixture.catalog()]].concat() {
            let successor = (fixture.cluster.leader_of(group).await + 1) % 3;
            fixture.cluster.elect(group, successor).await;
        }
        fixture.put(&items(0..50, 2)).await;
        fixture.until_idle().await;
        assert_eq!(fixture.table().await.shards.len(), 2);
        fixture.assert_scan(None, &[items(0..50, 2), items(50..MANY, 1)].concat()).await;
        eventually("the source has deleted its copy", async || fixture.stored(ITEMS).await == MANY)
            .await;
    });
}

/// No term fences the write of a client, so this depends on the preconditions of its entry.
///
/// 1. Member 0 stalls, and proposes a client's increment by its old state.
/// 2. Its successor commits another increment.
/// 3. The proposal arrives.
#[test]
fn a_write_through_a_stalled_former_leader_loses_no_update() {
    Nodes::DEFAULT.run(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        let increment = increment(1);
        fixture.cluster.stall().await;
        let successor = async {
            sleep(10 * MILLISECOND).await;
            fixture.client().as_node().write(&increment, None).await.unwrap();
            fixture.cluster.resume().await;
        };
        let late = fixture.cluster.members()[0]
            .on(async { fixture.tables[0].as_node().write(&increment, None).await });
        let (late, ()) = tokio::join!(late, successor);
        late.unwrap();
        fixture.assert_scan(None, &[item(1, 2)]).await;
    });
}

/// 1. Member 0 stalls, and its sweeper proposes to delete an item that has expired.
/// 2. A client gives the item a new expiry.
/// 3. The proposal arrives.
#[test]
fn the_sweeper_of_a_stalled_former_leader_deletes_no_renewed_item() {
    Nodes::DEFAULT.run_with_and_without_fence(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        fixture.enable_time_to_live().await;
        fixture.put(&[item(1, fixture.expiry_in(DAY))]).await;
        fixture.cluster.compact_histories().await;

        fixture.cluster.stall().await;
        fixture.cluster.step_time(2 * DAY).await;
        sleep(2 * SECOND).await;
        let renewed = [item(1, fixture.expiry_in(DAY))];
        fixture.put(&renewed).await;

        fixture.cluster.resume_without_change(fixture.group, Reader::applied).await;
        sleep(5 * SECOND).await;
        fixture.assert_scan(None, &renewed).await;
    });
}

/// 1. Member 0 stalls in a backfill, and its builder proposes the index entries of the next items.
/// 2. Its successor finishes the backfill, and a client changes all items.
/// 3. The proposal arrives, with the entries of the old values.
#[test]
fn the_builder_of_a_stalled_former_leader_adds_no_stale_index_entry() {
    Nodes::DEFAULT.run_with_and_without_fence(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        fixture.put(&items(0..MANY, 1)).await;
        fixture.add_index(INDEX, IndexKind::Global).await;
        fixture.until_step(async || fixture.stored(BACKFILL_RECORDS).await > 0).await;
        // A step that is already in the log ends, and the next one waits.
        fixture.cluster.hold_proposals();
        sleep(SECOND).await;
        assert!(fixture.stored(INDEX_ENTRIES).await < MANY, "the backfill is under way");

        fixture.cluster.stall().await;
        fixture.until_idle().await;
        fixture.put(&items(0..MANY, 2)).await;

        fixture.cluster.resume_without_change(fixture.group, Reader::applied).await;
        sleep(5 * SECOND).await;
        assert_eq!(fixture.stored(INDEX_ENTRIES).await, MANY);
        fixture.assert_scan(Some(INDEX), &items(0..MANY, 2)).await;
    });
}

/// No term fences a commit over several groups, so this depends on the compare of the table's entry in the catalog.
///
/// 1. Member 0 leads the catalog. It learns that a table is to be split, and pauses before it begins the move.
/// 2. A client deletes the table.
/// 3. Member 0 commits the table's old definition, with the move.
#[test]
fn a_stalled_former_leader_of_the_catalog_brings_no_deleted_table_back() {
    Nodes::DEFAULT.run(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        fixture.client().split(&fixture.user(), TABLE, Some(2)).await.unwrap();
        let former_leader = fixture.tables[0].as_node();
        fixture.until_step(async || former_leader.entry(TABLE).unwrap().table.spread == 2).await;
        assert_eq!(former_leader.entry(TABLE).unwrap().table.moving, None);

        fixture.cluster.stall().await;
        sleep(SECOND).await;
        fixture.client().delete(&fixture.user(), TABLE, |_| Ok(())).await.unwrap();
        sleep(SECOND).await;

        fixture.cluster.resume().await;
        sleep(5 * SECOND).await;
        let described = fixture.client().describe(&fixture.user(), TABLE).await;
        assert!(matches!(described, Err(Error::NotFound(_))), "{described:?}");
    });
}

#[test]
fn after_a_year_only_the_items_whose_time_has_come_are_gone() {
    Nodes::DEFAULT.run(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        fixture.enable_time_to_live().await;
        let expiring = items(0..MANY, fixture.expiry_in(364 * DAY));
        let expiring_later = item(MANY, fixture.expiry_in(366 * DAY));
        let without_expiry = key(MANY + 1);
        // More than five years ago, so the number is probably no time.
        let with_other_number = item(MANY + 2, 42);
        let staying = [expiring_later, without_expiry, with_other_number];
        fixture.put(&expiring).await;
        fixture.put(&staying).await;

        fixture.cluster.step_time(363 * DAY).await;
        sleep(5 * SECOND).await;
        assert_eq!(fixture.stored(ITEMS).await, MANY + 3);

        fixture.cluster.step_time(2 * DAY).await;
        sleep(5 * SECOND).await;
        fixture.assert_scan(None, &staying).await;
        assert_eq!(fixture.stored(INDEX_ENTRIES).await, 2);

        let mut metrics = synod_metrics::Text::default();
        fixture.tables[0].write_metrics(&mut metrics);
        let metrics = metrics.finish();
        assert!(
            metrics.contains(&format!("synod_table_expired_items_total {MANY}\n")),
            "{metrics}"
        );
    });
}

#[test]
fn a_host_holds_the_revision_of_a_snapshot_until_that_is_dropped() {
    Nodes::DEFAULT.run(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        let snapshot = fixture.client().snapshot(TABLE).await.unwrap();
        let next_revision = snapshot.revisions[&fixture.group].next();
        let host = user(&fixture.cluster, 0);
        let history = &host.environment().history_reader;
        let may_compact = async || history.release(fixture.group, next_revision).await.is_ok();

        sleep(100 * SECOND).await;
        assert!(!may_compact().await);
        drop(snapshot);
        eventually("the hold has ended", may_compact).await;
    });
}

impl Fixture {
    /// Creates a table like the first one in another group, which member 1 leads.
    async fn create_apart(&self, name: &str) {
        let group = self.table_groups().into_iter().find(|group| *group != self.group).unwrap();
        let table = Table::new(name.into(), key_schema("id"));
        self.client().as_node().create(&table, &Bytes::new(), group).await.unwrap();
        self.cluster.elect(group, 1).await;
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

#[test]
fn transactions_over_hot_items_in_opposite_orders_share_commits_and_none_fails() {
    Nodes::DEFAULT.run(async |cluster| {
        const CLIENTS: u64 = 60;
        const ROUNDS: u64 = 5;
        let fixture = Fixture::start(cluster).await;
        fixture.create_apart(OTHER_TABLE).await;
        let decisions = async || fixture.cluster.state_of(GroupId::DEFAULT).await.applied().0;
        let before = decisions().await;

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
        let members = fixture.cluster.members();
        join_all((0..CLIENTS).map(|number| members[number as usize % 3].on(client(number)))).await;
        for table in [TABLE, OTHER_TABLE] {
            assert_eq!(fixture.number_in(table).await, item(1, CLIENTS * ROUNDS));
        }
        let made = decisions().await - before;
        assert!(made < CLIENTS * ROUNDS / 10, "{made} decisions");
    });
}

#[test]
fn a_transaction_and_plain_updates_of_its_item_take_turns() {
    Nodes::DEFAULT.run(async |cluster| {
        const PLAIN_CLIENTS: u64 = 8;
        const ROUNDS: u64 = 30;
        let fixture = Fixture::start(cluster).await;
        fixture.create_apart(OTHER_TABLE).await;
        let (plain_updates, transactions) = (Cell::new(0), Cell::new(0));
        let goes_on =
            || transactions.get() < ROUNDS || plain_updates.get() < ROUNDS * PLAIN_CLIENTS;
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
    });
}

#[test]
fn a_turn_whose_owner_is_gone_expires() {
    Nodes::DEFAULT.run(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        let leader = fixture.tables[0].as_node();
        let (located, _) = leader.plan(&increment(1), None).unwrap();
        let items = located.by_group().remove(&fixture.group).unwrap();
        leader.cluster.take_turn(fixture.group, 7, items).await.unwrap();
        let began = tokio::time::Instant::now();
        fixture.client().as_node().write(&increment(2), None).await.unwrap();
        assert!(began.elapsed() < SECOND, "other items do not wait");
        fixture.client().as_node().write(&increment(1), None).await.unwrap();
        assert!(began.elapsed() > SECOND, "the turn has held its item");
    });
}

#[test]
fn small_tables_stay_together_and_groups_are_added_as_data_grows() {
    Nodes { flags: &["--table-split-bytes=200"], ..Nodes::DEFAULT }.run(async |cluster| {
        let fixture = Fixture::start(cluster).await;
        let create = async |name: &str| {
            let table = Table::new(name.into(), key_schema("id"));
            let entry =
                fixture.client().create(&fixture.user(), &table, &Bytes::new()).await.unwrap();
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
        eventually("the table is in further groups", async || {
            fixture.table().await.groups().len() > 3
        })
        .await;
        fixture.until_idle().await;
        fixture.assert_scan(None, &all).await;
    });
}

#[test]
fn index_entries_hold_what_they_include_unless_that_is_large() {
    Nodes::DEFAULT.run(async |cluster| {
    let fixture = Fixture::start(cluster).await;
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
    let entries = fixture.cluster.state_of(fixture.group).await.range_stale(&entries).unwrap().keys;
    assert_eq!(entries.iter().filter(|entry| !entry.value.is_empty()).count(), 2);
    });
}
