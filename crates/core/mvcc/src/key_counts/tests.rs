use super::*;

fn block(start: &'static str, keys: u64) -> Block {
    run(start, keys, keys)
}

fn run(start: &'static str, keys: u64, steps_max: u64) -> Block {
    let count = Count { keys: Some(keys), steps_max };
    Block { start: Bytes::from_static(start.as_bytes()), count }
}

fn counts(blocks: &[Block]) -> KeyCounts {
    let mut counts = KeyCounts::of_nothing(1, 1);
    counts.replace(blocks.to_vec());
    counts
}

fn blocks(counts: &KeyCounts) -> Vec<Block> {
    counts.chunks.iter().flat_map(|chunk| chunk.blocks()).collect()
}

fn range(start: &'static str, end: &'static str) -> KeyRange {
    KeyRange::from(Bytes::from(start)..Bytes::from(end))
}

#[test]
fn only_whole_blocks_of_a_range_have_a_count() {
    let counts = counts(&[block("", 1), block("c", 2), block("f", 3), block("m", 4)]);
    let parts = |range: &KeyRange| -> Vec<(KeyRange, Option<u64>)> {
        counts.parts(range).map(|part| (part.range(), part.count.keys)).collect()
    };
    assert_eq!(
        parts(&range("b", "g")),
        [(range("b", "c"), None), (range("c", "f"), Some(2)), (range("f", "g"), None)]
    );
    assert_eq!(parts(&range("c", "m")), [(range("c", "f"), Some(2)), (range("f", "m"), Some(3))]);
    assert_eq!(parts(&range("d", "e")), [(range("d", "e"), None)]);
    assert_eq!(parts(&range("e", "d")), [(range("e", "d"), None)], "nothing lies in it");
    assert_eq!(parts(&KeyRange::all()).len(), 4);
    assert_eq!(parts(&KeyRange::all())[3].1, Some(4));
}

#[test]
fn empty_neighbours_become_one_block() {
    let mut counts = counts(&[block("", 1), block("c", 1), block("f", 1), block("m", 1)]);
    counts.subtract(b"f");
    counts.subtract(b"a");
    assert_eq!(blocks(&counts).len(), 4);
    counts.subtract(b"d");
    assert_eq!(blocks(&counts), [run("", 0, 3), block("m", 1)]);
    counts.subtract(b"x");
    assert_eq!(blocks(&counts), [run("", 0, 4)]);
}

#[test]
fn a_new_key_among_many_deleted_ones_has_its_own_block_while_there_are_spare_ones() {
    let mut counts = KeyCounts::of_nothing(10, 4);
    counts.replace(vec![run("", 0, 1000)]);
    assert_eq!(counts.add(b"m"), None);
    assert_eq!(blocks(&counts), [run("", 0, 1000), block("m", 1), run("m\0", 0, 1000)]);
    assert_eq!(counts.add(b"m\0"), None);
    assert_eq!(blocks(&counts)[2..], [block("m\0", 1), run("m\0\0", 0, 1000)]);
    assert_eq!(counts.add(b"c"), Some(Bytes::from("c")), "it is to be scanned");
    assert_eq!(blocks(&counts)[..3], [run("", 0, 1000), run("c", 1, 1001), block("m", 1)]);
    for key in [&b"c"[..], b"m", b"m\0"] {
        counts.subtract(key);
    }
    assert_eq!(blocks(&counts).len(), 1);
}

#[test]
fn a_clone_keeps_its_counts_however_many_chunks_there_are() {
    const BLOCKS: u16 = 2000;
    let key = |place: u16| Bytes::copy_from_slice(&place.to_be_bytes());
    let mut counts = KeyCounts::unknown(1, 0);
    for place in 0..BLOCKS {
        let start = if place == 0 { Bytes::new() } else { key(place) };
        counts.replace(vec![
            Block { start, count: Count { keys: Some(1), steps_max: 1 } },
            Block { start: key(place + 1), count: Count::UNKNOWN },
        ]);
    }
    let lengths: Vec<usize> = counts.chunks.iter().map(|it| it.counts.len()).collect();
    assert!(lengths.len() > 6 && lengths.iter().all(|it| *it <= CHUNK_BLOCKS_MAX));
    let before = counts.clone();
    for place in 0..BLOCKS {
        counts.subtract(&key(place));
    }
    assert_eq!(blocks(&counts).len(), 2, "one empty block, and the rest that is not counted");
    let all = KeyRange::all();
    assert_eq!(before.parts(&all).filter_map(|part| part.count.keys).sum::<u64>(), BLOCKS.into());
    let mut merged = before.parts(&all);
    let parts: Vec<_> = std::iter::from_fn(|| merged.next_total()).collect();
    assert!(parts.len() < BLOCKS.into());
    assert_eq!(parts.iter().filter_map(|part| part.count.keys).sum::<u64>(), BLOCKS.into());
}
