//! The clients of a table, its operator, and the background work of its groups.

use super::GROUPS;
use super::node::{Call, Shared};
use bytes::Bytes;
use futures::future::{FutureExt, LocalBoxFuture, join_all};
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::GroupId;
use synod_items::codec::Field;
use synod_items::{Edit, Item, Path, Scalar, Term, Update, Value};
use synod_mvcc::{KeyRange, Range};
use synod_table_rules::{
    Action, Attribute, Builder, Change, Cluster, Entry, Error, Hashes, IndexKind, ItemWrite,
    KeySchema, Move, Query, Result, Select, Selection, Session, Survey, Sweeper, Table, version_of,
};

const TABLE: &str = "lists";
const INDEX: &str = "by-last";
const CLIENTS: u64 = 8;

/// The items that all clients append to. Each client has one more, which it puts and deletes.
const ITEMS: u64 = 16;

pub(super) fn all(shared: &Shared) -> Vec<LocalBoxFuture<'_, ()>> {
    let mut actors = vec![life_of_table(shared).boxed_local()];
    actors.extend(GROUPS.repeat(2).into_iter().map(|group| upkeep(shared, group).boxed_local()));
    actors
}

async fn on_any_node<T>(
    shared: &Shared,
    procedure: impl AsyncFnOnce(Session<'_>) -> Result<T>,
) -> Result<T> {
    shared.pause(20).await;
    let node = shared.any_node().await;
    node.run(procedure(Session::of_node(&node))).await
}

fn key_of(name: &str) -> KeySchema {
    KeySchema(vec![Attribute { name: name.into(), kind: Scalar::N }])
}

fn key(id: u64) -> Item {
    Item::from_iter([("id".into(), Value::Number(id.into()))])
}

fn write(id: u64, action: Action) -> ItemWrite {
    ItemWrite { table: TABLE.into(), item: key(id), change: Change { action, ..Change::default() } }
}

async fn life_of_table(shared: &Shared) {
    let table = Table::new(TABLE.into(), key_of("id"));
    while !matches!(
        on_any_node(shared, async |it| it.create(&table, &Bytes::new(), GROUPS[0]).await).await,
        Ok(_) | Err(Error::InUse(_))
    ) {}
    join_all(
        (0..CLIENTS)
            .map(|it| client(shared, it).boxed_local())
            .chain([operator(shared).boxed_local()]),
    )
    .await;
    // Until the delayed entries have arrived.
    shared.any_node().await.sleep(std::time::Duration::from_secs(9)).await;
    while on_any_node(shared, async |it| conclude(shared, it).await).await.is_err() {
        shared.pause(500).await;
    }
}

async fn upkeep(shared: &Shared, group: GroupId) {
    loop {
        _ = on_any_node(shared, async |session| {
            let (mut builder, mut sweeper) = (Builder::default(), Sweeper::default());
            for _ in 0..100 {
                _ = sweeper.step(session, group).await;
                let results = builder.step(session, group).await?;
                shared.pause(if results.is_empty() { 100 } else { 40 }).await;
                results
                    .into_iter()
                    .map(|it| it.1)
                    .find(|it| matches!(it, Err(Error::Fatal(_))))
                    .transpose()?;
            }
            Ok(())
        })
        .await;
    }
}

async fn operator(shared: &Shared) {
    while !shared.lock().is_ending {
        shared.pause(100).await;
        let (group, choice) = (GROUPS[shared.below(3) as usize], shared.below(30));
        let change = |Entry { table, .. }: &mut Entry| {
            let from = table.shards[shared.below(table.shards.len() as u64) as usize];
            let hashes =
                if table.shards.len() < 4 { from.hashes.segment(1, 2) } else { from.hashes };
            match choice {
                _ if table.indexes.is_empty() => {
                    let included = choice.is_multiple_of(2).then(|| vec!["list".to_owned()]);
                    table.add_index(INDEX.into(), IndexKind::Global, key_of("last"), included)?
                }
                0 | 1 => table.indexes.clear(),
                _ if !table.is_busy() && from.group != group => {
                    table.moving = Some(Move { hashes, source: from.group, target: group })
                }
                _ => {}
            }
            Ok(())
        };
        if let Ok(entry) = on_any_node(shared, async |it| it.alter(TABLE, change).await).await {
            shared.lock().history.note_table(entry.table);
        }
        let node = shared.any_node().await;
        match (choice, node.state(group)) {
            (2..5, Ok(state)) => {
                shared.lock().calls.push((node.place, Call::Compact(group, state.revision())))
            }
            (5..8, _) => _ = node.run(survey(shared, Session::of_node(&node))).await,
            _ => {}
        }
    }
}

/// Nothing is lost here, so a survey must never take a change for damage.
async fn survey(shared: &Shared, session: Session<'_>) -> Result<()> {
    let entries = session.entries()?;
    for table in Survey::take(session, None).await?.repair(session, &entries).await? {
        shared.lock().history.fail(format!("the healthy table {table} was repaired"));
    }
    Ok(())
}

async fn client(shared: &Shared, number: u64) {
    let (mut sent, mut has_own) = (Vec::new(), false);
    while !shared.lock().is_ending {
        let ids: BTreeSet<_> = (0..=shared.below(3)).map(|_| shared.below(ITEMS)).collect();
        match shared.below(10) {
            0..4 => {
                let (ids, has_token) = (Vec::from_iter(ids), shared.below(4) > 0);
                let value = shared.lock().history.begin_append(ids.clone());
                append(shared, value, &ids, has_token).await;
                sent.extend(has_token.then_some((value, ids)));
            }
            4 if !sent.is_empty() => {
                let (value, ids) = &sent[shared.below(sent.len() as u64) as usize];
                append(shared, *value, ids, true).await;
            }
            5 => has_own = toggle(shared, ITEMS + number, has_own).await,
            choice => _ = on_any_node(shared, async |it| read(shared, it, choice, ids).await).await,
        }
    }
}

async fn append(shared: &Shared, value: u64, ids: &[u64], has_token: bool) {
    let (number, list) = (Value::Number(value.into()), Path::from("list".to_owned()));
    let old = Term::IfNotExists(list.clone(), Box::new(Term::Value(Value::List(Vec::new()))));
    let longer = Term::ListAppend(Box::new((old, Term::Value(Value::List(vec![number.clone()])))));
    let update = Update::new(vec![
        (list, Edit::Set(longer)),
        ("last".to_owned().into(), Edit::Set(Term::Value(number))),
    ])
    .expect("the paths differ");
    let (writes, token) = (
        Vec::from_iter(ids.iter().map(|id| write(*id, Action::Update(update.clone())))),
        has_token.then(|| value.to_string()),
    );
    let result = on_any_node(shared, async |it| it.write(&writes, token.as_deref()).await).await;
    shared.lock().history.end_append(value, result.map(drop));
}

/// Checks whether the client's own item exists, and changes that.
async fn toggle(shared: &Shared, id: u64, exists: bool) -> bool {
    if on_any_node(shared, async |it| it.get(&[(TABLE.into(), key(id))]).await)
        .await
        .is_ok_and(|it| it[0].is_some() != exists)
    {
        shared.lock().history.fail(format!("the last put or deletion of item {id} is lost"));
    }
    let (writes, token) = (
        [write(id, if exists { Action::Delete } else { Action::Put })],
        format!("own-{}", shared.below(u64::MAX)),
    );
    while on_any_node(shared, async |it| it.write(&writes, Some(&token)).await).await.is_err() {}
    check_own(shared, id, !exists).await;
    !exists
}

/// A transaction whose condition holds is not cancelled, however stale the hosts are. Its other item may be in another group.
async fn check_own(shared: &Shared, id: u64, exists: bool) {
    let mut own = write(id, Action::Check);
    own.change.version = Some(version_of(exists.then(|| key(id).encode()).as_ref()));
    let writes = [own, write(ITEMS + CLIENTS + id, Action::Check)];
    if let Err(Error::Cancelled(_)) =
        on_any_node(shared, async |it| it.write(&writes, None).await).await
    {
        shared
            .lock()
            .history
            .fail(format!("a check of item {id} has missed its last put or deletion"));
    }
}

fn number(value: &Value) -> u64 {
    synod_items::Plain(value).to_string().parse().expect("clients write only whole numbers")
}

/// The list of each of these items. Fails if one was found twice.
fn lists(ids: impl IntoIterator<Item = u64>, found: &[Item]) -> Result<BTreeMap<u64, Vec<u64>>> {
    let mut lists: BTreeMap<_, _> = ids.into_iter().map(|id| (id, Vec::new())).collect();
    for item in found {
        if let (Some(id), Some(Value::List(list))) = (item.get("id"), item.get("list"))
            && lists.insert(number(id), list.iter().map(number).collect()) != Some(Vec::new())
        {
            return Err(Error::Fatal(format!("item {} was returned twice", number(id))));
        }
    }
    Ok(lists)
}

/// Reads the table in small pages. An index is read at once, because its entries move.
async fn scan(session: Session<'_>, uses_index: bool) -> Result<Vec<Item>> {
    let (index, limit) = if uses_index { (Some(INDEX.into()), usize::MAX) } else { (None, 7) };
    let (selection, mut items) = (Selection::Segment(Hashes::ALL), Vec::new());
    let mut query = Query {
        table: TABLE.into(),
        index,
        selection,
        filter: None,
        select: Select::Projected,
        after: None,
        limit,
        is_descending: false,
    };
    loop {
        let page = session.query(&query).await?;
        items.extend(page.items);
        let Some(last) = page.last_key else { return Ok(items) };
        query.after = Some(last);
    }
}

async fn read(
    shared: &Shared,
    session: Session<'_>,
    choice: u64,
    ids: BTreeSet<u64>,
) -> Result<()> {
    let (began, keys) = (
        shared.lock().history.tick(),
        Vec::from_iter(ids.iter().map(|id| (TABLE.to_owned(), key(*id)))),
    );
    let decode = |found: Vec<Option<Bytes>>| {
        found.into_iter().flatten().map(Item::decode).collect::<Result<Vec<_>, _>>()
    };
    let (seen, is_snapshot) = match choice {
        6 => (lists(ids, &decode(session.get_together(&keys).await?)?)?, true),
        7 | 8 => (lists(0..ITEMS, &scan(session, choice == 8).await?)?, false),
        _ => (lists(ids, &decode(session.get(&keys).await?)?)?, false),
    };
    shared.lock().history.note_read(began, seen, is_snapshot);
    Ok(())
}

/// Succeeds once nothing moves, and the groups store exactly the items of the table, and their entries.
async fn conclude(shared: &Shared, session: Session<'_>) -> Result<()> {
    let (table, items, mut stored) =
        (session.describe(TABLE).await?.table, scan(session, false).await?, 0);
    let entries = if table.indexes.is_empty() { Vec::new() } else { scan(session, true).await? };
    for (group, prefix) in GROUPS.into_iter().flat_map(|it| [(it, "i"), (it, "x")]) {
        stored += session
            .cluster
            .state(group)?
            .range_stale(&Range::of(KeyRange::prefix(prefix)))?
            .keys
            .len();
    }
    let last = lists(0..ITEMS, &items)?;
    if table.is_busy()
        || stored != items.len() + entries.len()
        || !(table.indexes.is_empty() || lists(0..ITEMS, &entries)? == last)
    {
        return Err(Error::Conflict);
    }
    shared.lock().history.last = Some(last);
    Ok(())
}
