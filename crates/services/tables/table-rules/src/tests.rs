use crate::limits::{TOKEN_AGE_MS_MAX, TOKEN_LIFETIME_MS};
use crate::token::Token;
use crate::{
    Action, Attribute, Entry, Error, Hashes, IndexKind, KeySchema, Shard, Table, Transaction,
    layout,
};
use synod_clock::ConfirmedTime;
use synod_consensus::GroupId;
use synod_items::codec::Field;
use synod_items::{Item, Placeholders, Scalar};
use synod_mvcc::Revision;

fn table() -> Table {
    let key = |name: &str, kind| KeySchema(vec![Attribute { name: name.into(), kind }]);
    let mut table = Table::new("orders".into(), key("id", Scalar::S));
    (table.id, table.shards) = (7, vec![Shard { hashes: Hashes::ALL, group: GroupId(16) }]);
    table.add_index("sum".into(), IndexKind::Global, key("n", Scalar::N), None).unwrap();
    table
}

#[test]
fn keys_and_records_keep_their_format() {
    let (table, item): (_, Item) =
        (table(), serde_json::from_str(r#"{"id": {"S": "42"}, "n": {"N": "19.90"}}"#).unwrap());
    let key = table.place(&item).unwrap();
    let entry = table.indexes[0].entry(&key, &item).unwrap();
    assert_eq!(key, b"i\0\0\0\0\0\0\0\x07\x0c\x36\x47\x9e\x89\x59\x21\x9842\0"[..]);
    assert_eq!(entry, b"x\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\x01\xb0\x2a\xb9\x1b\xb5\x93\xc9\x14\x03\x83199\0\x0c\x36\x47\x9e\x89\x59\x21\x9842\0\0\x0b"[..]);
    assert_eq!(layout::item_of_entry(&entry), key);
    let record = b"\x01\x07\0\x06orders\0\x01\x02id\x01\x01\x01\x03sum\x02\x01\x01n\x02\0\x01\x10\x01\x01\0\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01\x10\x01\0\0\0";
    assert_eq!(table.encode(), record[..]);
}

#[test]
fn moves_end_with_equal_shares_and_few_shards() {
    let pool: Vec<_> = (16..32).map(GroupId).collect();
    for (spreads, bytes) in
        [(vec![9], 0), (vec![2, 4, 8, 16], 100 << 30), ((2..=16).collect(), 30 << 30)]
    {
        let mut table = table();
        for spread in spreads {
            table.spread = spread;
            for moves in 0.. {
                assert!(moves < 200);
                let Some(moving) = table.next_move(&pool, bytes) else { break };
                table.moving = Some(moving);
                table.hand_over();
                assert!(
                    table.shards.is_sorted_by(|one, next| one.hashes.last + 1 == next.hashes.first)
                );
            }
            let shares: Vec<f64> = table
                .groups()
                .iter()
                .map(|it| table.hashes_in(*it).map(Hashes::share).sum())
                .collect();
            assert!(
                shares.len() == spread
                    && shares.iter().all(|it| (it * spread as f64 - 1.0).abs() < 1e-9),
                "{shares:?}"
            );
        }
        assert!(table.shards.len() <= 128, "{}", table.shards.len());
    }
}

#[test]
fn an_id_may_end_with_any_byte() {
    for id in [0, 0xff, 0x1_ffff, u64::MAX] {
        let keys = layout::ownerships(Some(id));
        assert!(keys.contains(&layout::key(layout::OWNERSHIP, id)));
        assert!(!keys.contains(&layout::key(layout::OWNERSHIP, id.wrapping_add(1))));
    }
}

#[test]
fn a_transaction_is_not_evaluated_once_the_token_of_its_retry_may_be_gone() {
    let item: Item = serde_json::from_str(r#"{"id": {"S": "42"}}"#).unwrap();
    let began_ms = 1_000;
    let token = Token::new("order-42", &[], &table().place(&item).unwrap(), began_ms);
    let late = Transaction { writes: Vec::new(), token: Some(token), rights: 0 };
    let result = late.apply(&mut [], |_| 0, began_ms + TOKEN_AGE_MS_MAX + 1, None);
    assert_eq!(result, Err(Error::Unknown));
}

#[test]
fn a_token_ages_only_by_time_that_is_confirmed_and_was_not_skipped() {
    let item: Item = serde_json::from_str(r#"{"id": {"S": "42"}}"#).unwrap();
    let token_at = |ms| Token::new("order-42", &[], &table().place(&item).unwrap(), ms).1;
    let (stored_ms, jump_ms) = (1_000, 100 * TOKEN_LIFETIME_MS);
    let is_repetition =
        |ms, time| token_at(ms).has_committed(Some(token_at(stored_ms)), time).unwrap();
    let after_jump = |ms| Some(ConfirmedTime::at(ms).with_gap(stored_ms, stored_ms + jump_ms));
    let end_ms = stored_ms + jump_ms + TOKEN_LIFETIME_MS;
    assert!(is_repetition(end_ms - 1, after_jump(end_ms - 1)));
    assert!(is_repetition(end_ms, None));
    assert!(!is_repetition(end_ms, after_jump(end_ms)));
    assert!(!is_repetition(end_ms - 1, Some(ConfirmedTime::at(end_ms - 1))));
}

#[test]
fn only_a_quota_changes_the_record_in_the_catalog() {
    let settings = bytes::Bytes::from_static(b"{}");
    let of_version_4 = (table(), settings.clone()).encode();
    let unlimited = Entry { table: table(), settings, quota_bytes: None, revision: Revision(0) };
    assert_eq!(unlimited.encode(), of_version_4);
    let limited = Entry { quota_bytes: Some(300), ..unlimited.clone() };
    assert_eq!(limited.encode(), [&of_version_4[..], b"\xac\x02"].concat());
    for entry in [unlimited, limited] {
        assert_eq!(Entry::decode(entry.encode()).unwrap(), entry);
    }
}

#[test]
fn a_quota_lets_everything_pass_that_cannot_add_data() {
    let update = |text| {
        let mut placeholders = Placeholders::new(Default::default(), Default::default());
        Action::Update(placeholders.update(text).unwrap())
    };
    let adding = [Action::Put, update("SET one = two"), update("SET one = two REMOVE note")];
    assert!(adding.iter().all(Action::may_add_data));
    let others = [Action::Delete, Action::Check, update("REMOVE note")];
    assert!(!others.iter().any(Action::may_add_data));
}
