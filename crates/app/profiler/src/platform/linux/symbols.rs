//! Function names from the symbol table of the executable. Debug information is not used, because release
//! builds lack it and parsing it takes too much memory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;

use object::read::ReadCache;
use object::{Object as _, ObjectSymbol as _, SymbolKind};

use super::loader::loaded_objects;

/// Returns the function name for each address in the executable, and the file name in brackets for each
/// address in a shared library. Addresses without a symbol are omitted.
pub fn symbolize(addresses: &BTreeSet<u64>) -> BTreeMap<u64, String> {
    let mut names = BTreeMap::new();
    if addresses.is_empty() {
        return names;
    }
    let objects = loaded_objects();
    let Some((executable, libraries)) = objects.split_first() else { return names };
    for library in libraries {
        let file = library.path.rsplit('/').next().unwrap_or_default();
        let contained = addresses.iter().filter(|address| library.addresses.contains(*address));
        names.extend(contained.map(|address| (*address, format!("[{file}]"))));
    }
    // This path also works after an upgrade has replaced the file.
    let Ok(file) = File::open("/proc/self/exe") else { return names };
    let reader = ReadCache::new(file);
    let Ok(elf) = object::File::parse(&reader) else { return names };
    for symbol in elf.symbols().filter(|symbol| symbol.kind() == SymbolKind::Text) {
        let start = symbol.address().wrapping_add(executable.bias);
        for address in addresses.range(start..start.saturating_add(symbol.size())) {
            if let Ok(name) = symbol.name() {
                names.insert(*address, format!("{:#}", rustc_demangle::demangle(name)));
            }
        }
    }
    names
}
