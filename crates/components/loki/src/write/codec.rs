//! The disk format of blocks in a `delivery` queue. Each record is self-contained, and integers are
//! little-endian:
//!
//! kind u8 = 5 │ record u64 │ shard u64 │ newest i64 │ entries u32 │ streams u32 │ plain u32 │
//! length of the tenant u32 │ tenant │ compressed lines

use bytes::{Buf as _, BufMut as _, Bytes};
use delivery::{Codec, MalformedRecord, RecordHeader, Records};

use super::block::{Block, BlockContent};
use super::fragment::Fragment;

/// The record kind. Kinds 1 to 4 are used for metrics.
const KIND: u8 = 5;
/// Bytes before the tenant.
const HEADER_LEN: usize = 1 + 3 * 8 + 4 * 4;

/// Encodes and decodes block records.
#[derive(Default)]
pub struct BlockCodec;

impl Codec for BlockCodec {
    type Payload = Block;

    fn write(&mut self, record: u64, block: &Block, out: &mut Records) {
        let BlockContent { shard, tenant, entries, streams, newest, uncompressed_len, fragment, .. } =
            &*block.content;
        out.put(|bytes| {
            bytes.put_u8(KIND);
            bytes.put_u64_le(record);
            bytes.put_u64_le(*shard);
            bytes.put_i64_le(*newest);
            bytes.put_u32_le(*entries);
            bytes.put_u32_le(*streams);
            bytes.put_u32_le(*uncompressed_len);
            bytes.put_u32_le(tenant.len() as u32);
            bytes.put_slice(tenant.as_bytes());
            fragment.write_compressed(bytes);
        });
    }

    fn read(&mut self, content: &[u8]) -> Result<Option<RecordHeader>, MalformedRecord> {
        let (record, block, _) = split_record(content)?;
        Ok(Some(RecordHeader { record, source: block.shard, time: block.newest, rows: block.entries }))
    }

    fn decode(&self, content: &[u8]) -> Result<Block, MalformedRecord> {
        let (_, block, compressed) = split_record(content)?;
        Ok(BlockContent { fragment: Fragment::Snappy(Bytes::copy_from_slice(compressed)), ..block }.into())
    }
}

/// Splits a record into its number, the block's metadata and the compressed lines.
fn split_record(mut content: &[u8]) -> Result<(u64, BlockContent, &[u8]), MalformedRecord> {
    if content.len() < HEADER_LEN || content.get_u8() != KIND {
        return Err(MalformedRecord);
    }
    let (record, shard, newest) = (content.get_u64_le(), content.get_u64_le(), content.get_i64_le());
    let [entries, streams, uncompressed_len, tenant_len] = [(); 4].map(|()| content.get_u32_le());
    let (tenant, compressed) = content.split_at_checked(tenant_len as usize).ok_or(MalformedRecord)?;
    let tenant = std::str::from_utf8(tenant).map_err(|_| MalformedRecord)?.into();
    Ok((
        record,
        BlockContent {
            shard,
            tenant,
            entries,
            streams,
            newest,
            received_at: newest,
            uncompressed_len,
            fragment: Fragment::Snappy(Bytes::new()),
        },
        compressed,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn block_round_trips_through_disk() {
        let dir = tempfile::tempdir().unwrap();
        let content = |shard| BlockContent {
            shard,
            tenant: "tenant".into(),
            entries: 3,
            streams: 2,
            newest: -5,
            received_at: -5,
            uncompressed_len: 100,
            fragment: Fragment::Snappy(Bytes::from_static(b"packed")),
        };
        let mut log = delivery::Log::<Block>::open(dir.path(), 1 << 20).unwrap();
        let blocks = [1, 2].map(|shard| Block::from(content(shard)));
        let first = log.append(&[(&blocks[0], false), (&blocks[1], false)], &mut delivery::Losses::default());
        assert_eq!(first.unwrap(), 0);
        let restored = log.read(usize::MAX, &mut delivery::Losses::default());
        assert_eq!(
            restored.iter().map(|(_, block)| &*block.content).collect::<Vec<_>>(),
            [&content(1), &content(2)]
        );
        drop(log);
        assert_eq!(delivery::rows_on_disk::<Block>(dir.path()).unwrap(), 6);
    }

    #[test]
    fn plain_block_is_compressed_on_disk() {
        let dir = tempfile::tempdir().unwrap();
        let plain = Bytes::from_static(&[b'x'; 100]);
        let block = Block::from(BlockContent {
            shard: 1,
            tenant: "".into(),
            entries: 1,
            streams: 1,
            newest: 0,
            received_at: 0,
            uncompressed_len: 100,
            fragment: Fragment::Plain(plain.clone()),
        });

        let mut log = delivery::Log::<Block>::open(dir.path(), 1 << 20).unwrap();
        log.append(&[(&block, false)], &mut delivery::Losses::default()).unwrap();
        let restored = log.read(usize::MAX, &mut delivery::Losses::default());
        assert_eq!(restored[0].1.content.fragment, Fragment::compress(&plain));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(content in proptest::collection::vec(any::<u8>(), 0..100)) {
            let _ = split_record(&content);
            let _ = split_record(&[&[KIND], &*content].concat());
        }
    }
}
