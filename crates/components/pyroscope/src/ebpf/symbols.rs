//! Function names from ELF symbol tables, Go's function table and the kernel, and their demangling.

use std::borrow::Cow;
use std::io::BufRead;

use cpp_demangle::DemangleOptions;

/// The size of an `Elf64_Sym`.
const ELF_SYMBOL_BYTES: usize = 24;
/// `STT_FUNC`, in the low four bits of `st_info`.
const FUNCTION_TYPE: u8 = 2;
/// Longer names are truncated.
const MAX_NAME_BYTES: usize = 4096;
/// The kernel does not list symbol sizes. This bound keeps generated code from matching a distant symbol.
const MAX_KERNEL_FUNCTION_BYTES: u32 = 1 << 16;

struct Symbol {
    start: u64,
    size: u32,
    /// The offset of the name.
    name: u32,
}

/// The functions of a binary, sorted by address.
#[derive(Default)]
pub(super) struct SymbolTable {
    symbols: Vec<Symbol>,
    /// Null-terminated names.
    names: Vec<u8>,
}

impl SymbolTable {
    fn new(mut symbols: Vec<Symbol>, mut names: Vec<u8>) -> Self {
        symbols.sort_by_key(|symbol| symbol.start);
        symbols.shrink_to_fit();
        names.shrink_to_fit();
        Self { symbols, names }
    }

    /// Parses a symbol section and its string section.
    pub fn from_elf(table: &[u8], names: Vec<u8>) -> Self {
        let function = |entry: &[u8; ELF_SYMBOL_BYTES]| {
            // The fields are `st_name` at byte 0, `st_info` at 4, `st_value` at 8 and `st_size` at 16.
            let symbol =
                Symbol { start: u64_at(entry, 8)?, size: u32_at(entry, 16)?, name: u32_at(entry, 0)? };
            (entry[4] & 0xf == FUNCTION_TYPE && symbol.start != 0 && symbol.size != 0).then_some(symbol)
        };
        Self::new(table.as_chunks::<ELF_SYMBOL_BYTES>().0.iter().filter_map(function).collect(), names)
    }

    /// Parses the `.gopclntab` section of Go 1.18 or later (`pcHeader` in Go's `runtime/symtab.go`).
    /// `default_text` is the start address of the Go code, for headers that lack it.
    pub fn from_go(table: &[u8], default_text: u64) -> Option<Self> {
        if !matches!(u32_at(table, 0)?, 0xffff_fff0 | 0xffff_fff1) {
            return None;
        }
        let field = |offset: usize| usize::try_from(u64_at(table, offset)?).ok();
        let text = u64_at(table, 24).filter(|address| *address != 0).unwrap_or(default_text);
        let names = table.get(field(32)?..field(40)?)?;
        // Pairs of a code offset and the offset of a `_func`, followed by the end of the last function.
        let functions = table.get(field(64)?..)?;
        let mut symbols = Vec::new();
        for index in 0..field(8)? {
            let (start, end) = (u32_at(functions, index * 8)?, u32_at(functions, index * 8 + 8)?);
            let name = u32_at(functions, u32_at(functions, index * 8 + 4)? as usize + 4)?;
            symbols.push(Symbol {
                start: text.checked_add(start.into())?,
                size: end.checked_sub(start)?,
                name,
            });
        }
        Some(Self::new(symbols, names.to_vec()))
    }

    /// Parses `/proc/kallsyms`. The table is empty if the kernel hides the addresses.
    pub fn from_kallsyms(reader: impl BufRead) -> Self {
        let (mut symbols, mut names) = (Vec::new(), Vec::new());
        for line in reader.lines().map_while(Result::ok) {
            let mut fields = line.split_ascii_whitespace();
            let start = fields.next().and_then(|address| u64::from_str_radix(address, 16).ok());
            if let (Some(start @ 1..), Some("t" | "T" | "w" | "W"), Some(name)) =
                (start, fields.next(), fields.next())
            {
                symbols.push(Symbol { start, size: MAX_KERNEL_FUNCTION_BYTES, name: names.len() as u32 });
                names.extend_from_slice(name.as_bytes());
                names.push(0);
            }
        }
        Self::new(symbols, names)
    }

    pub fn bytes(&self) -> usize {
        self.names.len() + self.symbols.len() * size_of::<Symbol>()
    }

    /// Returns the name of the function that contains `address`.
    pub fn find(&self, address: u64) -> Option<Cow<'_, str>> {
        let index = self.symbols.partition_point(|symbol| symbol.start <= address).checked_sub(1)?;
        let symbol =
            self.symbols.get(index).filter(|symbol| address - symbol.start < u64::from(symbol.size))?;
        let rest = self.names.get(symbol.name as usize..)?;
        let length = rest.iter().take(MAX_NAME_BYTES).take_while(|byte| **byte != 0).count();
        Some(String::from_utf8_lossy(&rest[..length]))
    }
}

fn u32_at(bytes: &[u8], offset: usize) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.get(offset..)?.first_chunk::<4>()?))
}

pub(super) fn u64_at(bytes: &[u8], offset: usize) -> Option<u64> {
    Some(u64::from_le_bytes(*bytes.get(offset..)?.first_chunk::<8>()?))
}

/// Fails once the text is too long. Back references let a short symbol expand exponentially.
struct BoundedName(String);

impl std::fmt::Write for BoundedName {
    fn write_str(&mut self, text: &str) -> std::fmt::Result {
        if self.0.len() + text.len() > 4 * MAX_NAME_BYTES {
            return Err(std::fmt::Error);
        }
        self.0.push_str(text);
        Ok(())
    }
}

/// Demangles a C++ or Rust name according to the `demangle` argument. Other names are unchanged. As in Alloy,
/// an unknown mode means `full`.
pub(super) fn demangle(name: &str, mode: &str) -> String {
    if mode == "none" || !(name.starts_with("_Z") || name.starts_with("_R")) {
        return name.to_owned();
    }
    let mut output = BoundedName(String::new());
    let is_demangled = if let Ok(symbol) = rustc_demangle::try_demangle(name) {
        std::fmt::write(&mut output, format_args!("{symbol:#}")).is_ok()
    } else {
        let options = match mode {
            "simplified" | "templates" => DemangleOptions::new().no_params().no_return_type(),
            _ => DemangleOptions::new(),
        };
        cpp_demangle::Symbol::new(name.as_bytes())
            .is_ok_and(|symbol| symbol.structured_demangle(&mut output, &options).is_ok())
    };
    match (is_demangled, mode) {
        (false, _) => name.to_owned(),
        (true, "simplified") => without_template_arguments(&output.0),
        (true, _) => output.0,
    }
}

/// Removes `<…>` after identifiers. Operators and Rust's `<Type as Trait>` are kept.
fn without_template_arguments(name: &str) -> String {
    let (mut output, mut depth, mut previous) = (String::new(), 0_usize, ' ');
    for c in name.chars() {
        let follows_identifier = previous.is_alphanumeric() || previous == '_';
        match c {
            '<' if depth > 0 || (follows_identifier && !output.ends_with("operator")) => depth += 1,
            '>' if depth > 0 && previous != '-' => depth -= 1,
            _ if depth == 0 => output.push(c),
            _ => {}
        }
        previous = c;
    }
    output
}

/// Parses a Go function table and a list of kernel symbols, and demangles the names, for fuzzing.
#[cfg(target_os = "linux")]
pub fn fuzz(data: &[u8]) {
    for table in [SymbolTable::from_go(data, 1).unwrap_or_default(), SymbolTable::from_kallsyms(data)] {
        for symbol in table.symbols.iter().take(16) {
            drop(table.find(symbol.start).map(|name| demangle(&name, "simplified")));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_demangled_according_to_the_mode() {
        let method = "_ZN2ns3BoxIiE3getEi";
        for (name, mode, expected) in [
            (method, "none", method),
            (method, "simplified", "ns::Box::get"),
            (method, "templates", "ns::Box<int>::get"),
            (method, "full", "ns::Box<int>::get(int)"),
            ("_ZN3app4main17h0123456789abcdefE", "full", "app::main"),
            ("_Z", "full", "_Z"),
            ("f", "full", "f"),
        ] {
            assert_eq!(demangle(name, mode), expected);
        }
        assert_eq!(without_template_arguments("a<b<c> >::operator<<"), "a::operator<<");
    }

    #[test]
    fn kernel_symbols_skip_data_and_hidden_addresses() {
        let text = "0000 T hidden\n2000 t second\t[module]\n1000 T first\n1800 D data\n";
        let table = SymbolTable::from_kallsyms(text.as_bytes());
        for (address, name) in
            [(0x10, None), (0x1900, Some("first")), (0x2000, Some("second")), (1 << 40, None)]
        {
            assert_eq!(table.find(address).as_deref(), name);
        }
    }

    proptest::proptest! {
        #[test]
        fn malformed_tables_never_panic(words in proptest::collection::vec(0_u64..128, 0..24)) {
            let words = std::iter::once(0xffff_fff1_u64).chain(words);
            let table: Vec<u8> = words.flat_map(u64::to_le_bytes).collect();
            let _ = SymbolTable::from_go(&table, 1).unwrap_or_default().find(64);
            let _ = SymbolTable::from_elf(&table, Vec::new()).find(64);
        }
    }
}
