//! The symbol table of a remote write 2.0 request: distinct strings in order of first use. Series reference
//! them by index.

use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashTable};

use super::wire;

/// Indices below this limit fit into the two bytes that templates reserve for them.
pub(super) const MAX_TEMPLATE_SYMBOLS: usize = 1 << 14;

/// The maximum buffer capacity that a cleared table retains.
const MAX_RETAINED_BYTES: usize = 1 << 18;

/// A table of interned strings.
pub(super) struct SymbolTable {
    /// `Request.symbols` fields.
    fields: Vec<u8>,
    table: HashTable<Entry>,
    hasher: DefaultHashBuilder,
}

struct Entry {
    hash: u64,
    /// The offset of the string in `fields`.
    start: u32,
    len: u32,
    index: u32,
}

/// A checkpoint to rewind to.
#[derive(Clone, Copy)]
pub(super) struct Mark {
    fields: usize,
    count: usize,
}

impl Default for SymbolTable {
    /// Creates a table with the empty string at index 0, as the protocol requires.
    fn default() -> Self {
        let mut symbols =
            Self { fields: Vec::new(), table: HashTable::new(), hasher: DefaultHashBuilder::default() };
        symbols.intern("");
        symbols
    }
}

impl SymbolTable {
    /// Interns `text` and returns its index. The total size of the strings must stay below 4 GiB.
    pub fn intern(&mut self, text: &str) -> u32 {
        let Self { fields, table, hasher } = self;
        let hash = hasher.hash_one(text.as_bytes());
        if let Some(entry) =
            table.find(hash, |entry| entry.hash == hash && entry.text(fields) == text.as_bytes())
        {
            return entry.index;
        }
        let index = table.len() as u32;
        wire::put_symbol(fields, text);
        let entry = Entry { hash, start: (fields.len() - text.len()) as u32, len: text.len() as u32, index };
        table.insert_unique(hash, entry, |entry| entry.hash);
        index
    }

    /// Clears the table and keeps its allocation, unless that is unusually large.
    pub fn cleared(mut self) -> Self {
        if self.fields.capacity() > MAX_RETAINED_BYTES {
            return Self::default();
        }
        self.table.clear();
        self.fields.clear();
        self.intern("");
        self
    }

    /// Returns the encoded strings.
    pub fn fields(&self) -> &[u8] {
        &self.fields
    }

    /// Returns the number of strings.
    pub fn len(&self) -> usize {
        self.table.len()
    }

    /// Returns a checkpoint of the current state.
    pub fn mark(&self) -> Mark {
        Mark { fields: self.fields.len(), count: self.table.len() }
    }

    /// Removes the strings added since `mark`.
    pub fn rewind(&mut self, mark: Mark) {
        if self.table.len() > mark.count {
            self.table.retain(|entry| (entry.index as usize) < mark.count);
            self.fields.truncate(mark.fields);
        }
    }
}

impl Entry {
    fn text<'a>(&self, fields: &'a [u8]) -> &'a [u8] {
        &fields[self.start as usize..(self.start + self.len) as usize]
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use proto::write_v2::Request;

    use super::*;

    fn texts(symbols: &SymbolTable) -> Vec<String> {
        Request::decode(symbols.fields()).unwrap().symbols
    }

    #[test]
    fn first_symbol_is_empty_and_symbols_are_unique() {
        let mut symbols = SymbolTable::default();
        let long = "x".repeat(300);
        assert_eq!(["a", "", &long, "a", "b", &long].map(|text| symbols.intern(text)), [1, 0, 2, 1, 3, 2]);
        assert_eq!(texts(&symbols), ["", "a", &long, "b"]);
        assert_eq!(symbols.len(), 4);
    }

    #[test]
    fn cleared_table_restarts_indices() {
        let mut symbols = SymbolTable::default();
        symbols.intern("a");
        symbols.intern(&"x".repeat(MAX_RETAINED_BYTES));
        for _ in 0..2 {
            symbols = symbols.cleared();
            assert_eq!((symbols.intern("b"), texts(&symbols)), (1, vec![String::new(), "b".to_owned()]));
        }
    }

    #[test]
    fn rewind_removes_symbols_added_since_mark() {
        let mut symbols = SymbolTable::default();
        symbols.intern("a");
        let mark = symbols.mark();
        for i in 0..1000 {
            symbols.intern(&format!("s{i}"));
        }
        symbols.rewind(mark);
        assert_eq!(texts(&symbols), ["", "a"]);
        assert_eq!(["b", "a", "s5"].map(|text| symbols.intern(text)), [2, 1, 3]);
        assert_eq!(texts(&symbols), ["", "a", "b", "s5"]);
    }
}
