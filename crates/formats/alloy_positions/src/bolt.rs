//! Looks up a key in a bbolt database, the format of `otelcol.storage.file` (`internal/common` in
//! go.etcd.io/bbolt). Numbers have the byte order of the host that wrote them; only little-endian is read.

use byte_reader::ByteReader as _;

const MAGIC: u32 = 0xED0C_DAED;
const PAGE_HEADER_BYTES: usize = 16;
const ELEMENT_BYTES: usize = 16;
const BUCKET_HEADER_BYTES: usize = 16;
/// The size of the fields of a meta page that its checksum covers.
const META_BYTES: usize = 56;
const BRANCH_PAGE: u16 = 1;
const LEAF_PAGE: u16 = 2;
/// The sizes of memory pages, which bbolt uses for its own.
const PAGE_SIZES: [usize; 5] = [4 << 10, 8 << 10, 16 << 10, 32 << 10, 64 << 10];
/// Far more levels than any tree has. The limit ends cycles in a corrupt file.
const MAX_DEPTH: usize = 16;

/// The database is not in the expected format.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Corrupt;

impl From<byte_reader::ReadError> for Corrupt {
    fn from(_: byte_reader::ReadError) -> Self {
        Self
    }
}

/// The state of the database after a transaction.
struct Snapshot<'a> {
    file: &'a [u8],
    page_size: usize,
    root: u64,
    transaction: u64,
}

/// Returns the value of `key` in a top-level bucket.
pub(crate) fn get<'a>(file: &'a [u8], bucket: &[u8], key: &[u8]) -> Result<Option<&'a [u8]>, Corrupt> {
    // Transactions alternate between the first two pages. A crash can leave the later one incomplete.
    let snapshots = [0].into_iter().chain(PAGE_SIZES).filter_map(|start| Snapshot::read(file, start).ok());
    let snapshot = snapshots.max_by_key(|snapshot| snapshot.transaction).ok_or(Corrupt)?;

    let Some(bucket) = snapshot.find(snapshot.page(snapshot.root)?, bucket)? else { return Ok(None) };
    let root = match from(bucket, 0)?.take_u64_le()? {
        0 => from(bucket, BUCKET_HEADER_BYTES)?, // a small bucket is stored inline
        page => snapshot.page(page)?,
    };
    snapshot.find(root, key)
}

impl<'a> Snapshot<'a> {
    fn read(file: &'a [u8], start: usize) -> Result<Self, Corrupt> {
        let mut rest = from(file, start + PAGE_HEADER_BYTES)?;
        let meta = rest.take_bytes(META_BYTES)?;
        if from(meta, 0)?.take_u32_le()? != MAGIC || rest.take_u64_le()? != fnv1a(meta) {
            return Err(Corrupt);
        }

        Ok(Self {
            file,
            page_size: from(meta, 8)?.take_u32_le()? as usize,
            root: from(meta, 16)?.take_u64_le()?,
            transaction: from(meta, 48)?.take_u64_le()?,
        })
    }

    /// Returns the file from the start of a page, whose content can overflow into the next ones.
    fn page(&self, number: u64) -> Result<&'a [u8], Corrupt> {
        let start = usize::try_from(number).ok().and_then(|number| number.checked_mul(self.page_size));
        from(self.file, start.ok_or(Corrupt)?)
    }

    /// Searches the tree whose root is `page`.
    fn find(&self, mut page: &'a [u8], key: &[u8]) -> Result<Option<&'a [u8]>, Corrupt> {
        for _ in 0..MAX_DEPTH {
            let mut header = from(page, 8)?;
            let (kind, count) = (header.take_u16_le()?, usize::from(header.take_u16_le()?));
            let mut elements = (0..count).map(|index| from(page, PAGE_HEADER_BYTES + index * ELEMENT_BYTES));

            match kind {
                LEAF_PAGE => {
                    return elements.find_map(|element| leaf_value(element, key).transpose()).transpose();
                }
                BRANCH_PAGE => page = self.page(child(elements, key)?)?,
                _ => return Err(Corrupt),
            }
        }
        Err(Corrupt)
    }
}

/// Returns the value of a leaf's element, if it has this key.
fn leaf_value<'a>(element: Result<&'a [u8], Corrupt>, key: &[u8]) -> Result<Option<&'a [u8]>, Corrupt> {
    let element = element?;
    let mut fields = from(element, 4)?;
    let mut content = from(element, fields.take_u32_le()? as usize)?;
    let has_key = content.take_bytes(fields.take_u32_le()? as usize)? == key;
    let value = content.take_bytes(fields.take_u32_le()? as usize)?;
    Ok(has_key.then_some(value))
}

/// Returns the page below a branch that can contain `key`.
fn child<'a>(elements: impl Iterator<Item = Result<&'a [u8], Corrupt>>, key: &[u8]) -> Result<u64, Corrupt> {
    let mut child = None;
    for element in elements {
        let element = element?;
        let mut fields = element;
        let mut content = from(element, fields.take_u32_le()? as usize)?;
        if content.take_bytes(fields.take_u32_le()? as usize)? <= key || child.is_none() {
            child = Some(fields.take_u64_le()?);
        }
    }
    child.ok_or(Corrupt)
}

fn from(bytes: &[u8], start: usize) -> Result<&[u8], Corrupt> {
    bytes.get(start..).ok_or(Corrupt)
}

fn fnv1a(bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, step)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const PAGE: usize = PAGE_SIZES[0];

    fn page(kind: u16, elements: &[(&[u8], Vec<u8>)]) -> Vec<u8> {
        let mut page =
            [&[0; 8][..], &kind.to_le_bytes(), &(elements.len() as u16).to_le_bytes(), &[0; 4]].concat();
        let mut content = Vec::new();
        for (index, (key, value)) in elements.iter().enumerate() {
            let start = (elements.len() - index) * ELEMENT_BYTES + content.len();
            let [start, key_size, value_size] =
                [start, key.len(), value.len()].map(|it| (it as u32).to_le_bytes());
            content.extend(*key);
            if kind == LEAF_PAGE {
                page.extend([[0; 4], start, key_size, value_size].concat());
                content.extend(value);
            } else {
                page.extend([&start[..], &key_size, value].concat());
            }
        }
        [page, content].concat()
    }

    fn meta(root: u64, transaction: u64) -> Vec<u8> {
        let fields = [u64::from(MAGIC) | 2 << 32, PAGE as u64, root, 0, 0, 0, transaction]
            .map(u64::to_le_bytes)
            .concat();
        [&[0; PAGE_HEADER_BYTES][..], &fields, &fnv1a(&fields).to_le_bytes()].concat()
    }

    /// The first transaction has an inline bucket, and the second one a tree with `value`.
    fn database(value: &[u8]) -> Vec<u8> {
        let number = |number: u64| number.to_le_bytes().to_vec();
        let inline = [vec![0; BUCKET_HEADER_BYTES], page(LEAF_PAGE, &[(b"key", b"old".to_vec())])].concat();
        let pages = [
            meta(2, 1),
            meta(3, 2),
            page(LEAF_PAGE, &[(b"bucket", inline)]),
            page(LEAF_PAGE, &[(b"bucket", [number(4), number(0)].concat())]),
            page(BRANCH_PAGE, &[(b"a", number(5)), (b"k", number(6)), (b"x", number(5))]),
            page(LEAF_PAGE, &[]),
            page(LEAF_PAGE, &[(b"k", Vec::new()), (b"key", value.to_vec())]),
        ];
        let pad = |mut page: Vec<u8>| {
            page.resize(page.len().next_multiple_of(PAGE), 0);
            page
        };
        pages.map(pad).concat()
    }

    #[test]
    fn an_incomplete_transaction_is_ignored() {
        let mut file = database(b"new");
        file[PAGE + 40] ^= 1;
        assert_eq!(get(&file, b"bucket", b"key"), Ok(Some(&b"old"[..])));
    }

    proptest! {
        #[test]
        fn the_latest_value_is_found(value in prop::collection::vec(any::<u8>(), 0..3 * PAGE)) {
            let file = database(&value);
            prop_assert_eq!(get(&file, b"bucket", b"key"), Ok(Some(&value[..])));
            prop_assert_eq!(get(&file, b"bucket", b"b"), Ok(None));
            prop_assert_eq!(get(&file, b"other", b"key"), Ok(None));
        }

        #[test]
        fn corruption_does_not_panic(changes in prop::collection::vec((0..7_usize, 0..80_usize, any::<u8>()), 0..9)) {
            let mut file = database(b"new");
            for (page, offset, byte) in changes {
                file[page * PAGE + offset] = byte;
            }
            let _ = get(&file, b"bucket", b"key");
        }
    }
}
