//! Batches of every codec, through our code and the oracle's.

use std::io::Write;

use bytes::{Bytes, BytesMut};
use kafka_protocol::records::{
    Compression, RecordBatchDecoder, RecordBatchEncoder, RecordEncodeOptions,
};
use lz4_flex::frame::{BlockMode, FrameEncoder, FrameInfo};
use synod_random::SplitMix64 as Random;

use super::sample::Sample;
use crate::records::{
    BadBatch, BatchBuilder, Codec, Header, MAX_HEADERS, Record, Sequence, read, scan, set_sequence,
    split_batch,
};

const SEQUENCE: Sequence = Sequence { producer_id: 1 << 40, epoch: 3, first: 17 };

fn samples(random: &mut Random, count: i32) -> Vec<Record> {
    let record = |offset_delta| Record {
        offset_delta,
        // Not ascending: producers may set any time.
        timestamp: 1_700_000_000_000 + random.below(100_000).cast_signed(),
        key: Sample::sample(random, 0),
        value: Sample::sample(random, 0),
        headers: (0..random.below(3))
            .map(|name| Header { key: name.to_string().into(), value: Sample::sample(random, 0) })
            .collect(),
    };
    (0..count).map(record).collect()
}

fn batch(records: &[Record], codec: Codec) -> Bytes {
    let mut builder = BatchBuilder::default();
    for record in records {
        let announced = builder.bytes_with(record);
        builder.push(record);
        assert_eq!(builder.bytes(), announced);
    }
    builder.finish(codec, SEQUENCE)
}

fn positions(records: &[Record]) -> Vec<(i32, i64, bool)> {
    records.iter().map(|it| (it.offset_delta, it.timestamp, it.key.is_some())).collect()
}

fn scanned(batch: &Bytes, max_bytes: usize) -> Result<Vec<(i32, i64, bool)>, BadBatch> {
    let mut found = Vec::new();
    scan(batch, max_bytes, |it| found.push((it.offset_delta, it.timestamp, it.has_key)))?;
    Ok(found)
}

fn decoded(batch: &Bytes, max_bytes: usize) -> Result<Vec<Record>, BadBatch> {
    read(batch, max_bytes)?.collect()
}

/// Also requires the same result of a scan.
fn all(batch: &Bytes, max_bytes: usize) -> Result<Vec<Record>, BadBatch> {
    let records = decoded(batch, max_bytes);
    assert_eq!(scanned(batch, max_bytes), records.clone().map(|it| positions(&it)));
    records
}

#[test]
fn a_scan_accepts_exactly_what_can_be_read() {
    let (mut random, mut accepted) = (Random::new(1), 0);
    for codec in Codec::ALL.into_iter().cycle().take(5000) {
        let small = |record: Record| Record { key: None, value: Some("value".into()), ..record };
        let records: Vec<_> = samples(&mut random, 3).into_iter().map(small).collect();
        let mut changed = batch(&records, codec).to_vec();
        // From the low byte of the count on.
        let at = 60 + usize::try_from(random.below(changed.len() as u64 - 60)).unwrap();
        changed[at] = u8::try_from(random.below(256)).unwrap();
        set_sequence(&mut changed, SEQUENCE);
        let changed = Bytes::from(changed);
        let expected = decoded(&changed, 1 << 20).ok().map(|it| positions(&it));
        assert_eq!(scanned(&changed, 1 << 20).ok(), expected, "{changed:?}");
        accepted += usize::from(expected.is_some());
    }
    assert!((100..4900).contains(&accepted), "{accepted}");
}

#[test]
fn each_side_reads_what_the_other_writes() {
    let mut random = Random::new(1);
    // The longest has several blocks of snappy and lz4.
    for (codec, count) in Codec::ALL.into_iter().flat_map(|codec| [1, 3, 150].map(|n| (codec, n))) {
        let records = samples(&mut random, count);
        let ours = batch(&records, codec);
        assert_eq!(all(&ours, usize::MAX).unwrap(), records);
        assert_eq!(read(&ours, usize::MAX).unwrap().next_offset, i64::from(count));

        // The oracle is built without zstd; the workspace's manifest says why.
        let is_zstd = codec == Codec::Zstd;
        let unpack = |packed: &mut Bytes, _: Compression| Ok(zstd::decode_all(&packed[..])?.into());
        let set = RecordBatchDecoder::decode_with_custom_compression(
            &mut ours.clone(),
            is_zstd.then_some(unpack),
        )
        .unwrap();
        assert_eq!(set.compression as u8, codec as u8);
        let first = &set.records[0];
        assert_eq!((first.producer_id, first.producer_epoch, first.sequence), (1 << 40, 3, 17));
        assert_eq!((&first.key, &first.value), (&records[0].key, &records[0].value));
        let mut theirs = BytesMut::new();
        let options = RecordEncodeOptions { version: 2, compression: set.compression };
        let pack = |plain: &mut BytesMut, out: &mut BytesMut, _: Compression| {
            out.extend_from_slice(&zstd::encode_all(&plain[..], zstd::DEFAULT_COMPRESSION_LEVEL)?);
            Ok(())
        };
        RecordBatchEncoder::encode_with_custom_compression(
            &mut theirs,
            &set.records,
            &options,
            is_zstd.then_some(pack),
        )
        .unwrap();
        assert_eq!(theirs[35..61], ours[35..61], "largest timestamp, producer and count");
        assert_eq!(all(&theirs.freeze(), usize::MAX).unwrap(), records, "{codec:?}");
    }
}

#[test]
fn decompression_stops_at_the_limit() {
    let zeros = [Record { value: Some(vec![0; 100_000].into()), ..Record::default() }];
    let length = batch(&zeros, Codec::None).len() - 61;
    for codec in &Codec::ALL[1..] {
        let batch = batch(&zeros, *codec);
        assert_eq!(all(&batch, length).unwrap(), zeros);
        assert_eq!(all(&batch, length - 1), Err(BadBatch::TooLarge(length - 1)));
    }
}

#[test]
fn lz4_that_java_cannot_read_is_refused() {
    let plain = batch(&samples(&mut Random::new(1), 2), Codec::None);
    let with_frame = |mode, cut: usize| {
        let mut encoder =
            FrameEncoder::with_frame_info(FrameInfo::new().block_mode(mode), plain[..61].to_vec());
        encoder.write_all(&plain[61..]).unwrap();
        let mut batch = encoder.finish().unwrap();
        batch.truncate(batch.len() - cut);
        let length = u32::try_from(batch.len() - 12).unwrap();
        batch[8..12].copy_from_slice(&length.to_be_bytes());
        batch[22] = Codec::Lz4 as u8;
        set_sequence(&mut batch, SEQUENCE);
        all(&batch.into(), usize::MAX).err()
    };
    assert_eq!(with_frame(BlockMode::Independent, 0), None);
    assert_eq!(with_frame(BlockMode::Linked, 0), Some(BadBatch::LinkedBlocks));
    assert_eq!(with_frame(BlockMode::Independent, 4), Some(BadBatch::Compression(Codec::Lz4)));
}

#[test]
fn damage_is_reported() {
    let good = batch(&samples(&mut Random::new(1), 2), Codec::None);
    let changed = |at: usize, byte: u8, is_signed: bool| {
        let mut batch = good.to_vec();
        batch[at] = byte;
        if is_signed {
            set_sequence(&mut batch, SEQUENCE);
        }
        all(&batch.into(), 1 << 20)
    };
    assert_eq!(changed(16, 1, false), Err(BadBatch::Magic(1)));
    assert_eq!(changed(8, 1, false), Err(BadBatch::Length));
    assert_eq!(changed(60, 1, false), Err(BadBatch::Checksum));
    assert_eq!([1, 3].map(|count| changed(60, count, true).err()), [Some(BadBatch::Record); 2]);
    assert_eq!(changed(22, 7, true), Err(BadBatch::UnknownCodec(7)));
    assert_eq!(changed(22, 1, true), Err(BadBatch::Compression(Codec::Gzip)));

    let headers = vec![Header { key: Bytes::new(), value: None }; MAX_HEADERS + 1];
    let crowded = batch(&[Record { headers, ..Record::default() }], Codec::None);
    assert_eq!(all(&crowded, 0), Err(BadBatch::Record));
}

#[test]
fn a_cut_batch_is_left_for_the_next_fetch() {
    let one = batch(&[Record::default()], Codec::None);
    for cut in 0..one.len() {
        let mut batches = Bytes::from([&one[..], &one[..cut]].concat());
        assert_eq!(
            [split_batch(&mut batches), split_batch(&mut batches)],
            [Some(one.clone()), None]
        );
    }
}
