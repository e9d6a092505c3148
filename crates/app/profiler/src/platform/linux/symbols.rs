//! Function names from the symbol table of the executable. Debug information is not used, because release
//! builds lack it and parsing it takes too much memory. The symbol and string tables take tens of megabytes,
//! so they are read through small buffers instead of being loaded.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};

use object::Endianness;
use object::elf::{FileHeader64, SHT_SYMTAB};
use object::read::ReadCache;
use object::read::elf::{FileHeader as _, SectionHeader as _};

use super::loader::loaded_objects;

/// This path also works after an upgrade has replaced the file.
const EXECUTABLE: &str = "/proc/self/exe";
/// The size of an `Elf64_Sym`.
const SYMBOL_BYTES: usize = 24;
/// `STT_FUNC`, in the low four bits of `st_info`.
const FUNCTION_TYPE: u8 = 2;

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
    names.extend(function_names(addresses, executable.bias).unwrap_or_default());
    names
}

/// The location of the symbol table and its string table in the executable.
struct Tables {
    symbols_offset: u64,
    symbol_count: u64,
    strings_offset: u64,
}

fn find_tables() -> Option<Tables> {
    let reader = ReadCache::new(File::open(EXECUTABLE).ok()?);
    let header = FileHeader64::<Endianness>::parse(&reader).ok()?;
    let endian = header.endian().ok()?;
    let sections = header.section_headers(endian, &reader).ok()?;
    let symbols = sections.iter().find(|section| section.sh_type(endian) == SHT_SYMTAB)?;
    let strings = sections.get(symbols.sh_link(endian) as usize)?;
    Some(Tables {
        symbols_offset: symbols.sh_offset(endian),
        symbol_count: symbols.sh_size(endian) / SYMBOL_BYTES as u64,
        strings_offset: strings.sh_offset(endian),
    })
}

/// Returns `None` if the executable is stripped or unreadable.
fn function_names(addresses: &BTreeSet<u64>, bias: u64) -> Option<BTreeMap<u64, String>> {
    let tables = find_tables()?;
    let mut symbols = BufReader::new(File::open(EXECUTABLE).ok()?);
    let mut strings = BufReader::new(File::open(EXECUTABLE).ok()?);
    symbols.seek(SeekFrom::Start(tables.symbols_offset)).ok()?;
    let mut names = BTreeMap::new();
    for _ in 0..tables.symbol_count {
        let mut symbol = [0_u8; SYMBOL_BYTES];
        symbols.read_exact(&mut symbol).ok()?;
        // The fields are `st_name` at byte 0, `st_info` at 4, `st_value` at 8 and `st_size` at 16.
        if symbol[4] & 0xf != FUNCTION_TYPE {
            continue;
        }
        let start = u64::from_ne_bytes(*symbol[8..].first_chunk::<8>()?).wrapping_add(bias);
        let size = u64::from_ne_bytes(*symbol[16..].first_chunk::<8>()?);
        let mut contained = addresses.range(start..start.saturating_add(size)).peekable();
        if contained.peek().is_none() {
            continue;
        }
        let name_offset = u32::from_ne_bytes(*symbol.first_chunk::<4>()?);
        strings.seek(SeekFrom::Start(tables.strings_offset + u64::from(name_offset))).ok()?;
        let mut mangled = Vec::new();
        strings.read_until(0, &mut mangled).ok()?;
        mangled.pop();
        let name = format!("{:#}", rustc_demangle::demangle(&String::from_utf8_lossy(&mangled)));
        names.extend(contained.map(|address| (*address, name.clone())));
    }
    Some(names)
}
