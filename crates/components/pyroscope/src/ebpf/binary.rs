//! Loads the symbols and unwind tables of ELF files, and shares them between processes.

use std::collections::HashMap;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::sync::Arc;

use data_encoding::HEXLOWER;
use framehop::ExplicitModuleSectionInfo;
use memory::Reservation;
use object::Endianness;
use object::elf::{FileHeader64, PT_LOAD};
use object::read::ReadCache;
use object::read::elf::{FileHeader as _, ProgramHeader as _, SectionHeader as _};

use super::symbols::{SymbolTable, u64_at};

/// The cache takes at most this fraction of the memory limit.
const CACHE_DIVISOR: usize = 4;
/// The offset of the ID in a build ID note, after the note's header and its name.
const BUILD_ID_OFFSET: usize = 16;
/// The offset of `text` in Go's `moduledata`. From Go 1.26, the function table lacks this address.
const GO_MODULE_TEXT_OFFSET: usize = 176;

/// The parts of an ELF file that profiling needs.
pub(super) struct Binary {
    pub symbols: SymbolTable,
    pub unwind_sections: ExplicitModuleSectionInfo<Arc<[u8]>>,
    pub build_id: String,
    pub is_go: bool,
    /// The file range and virtual address of each loadable segment.
    segments: Vec<(Range<u64>, u64)>,
    reservation: Reservation,
}

impl Binary {
    /// Converts a file offset to a virtual address in the file.
    pub fn virtual_address(&self, offset: u64) -> Option<u64> {
        let (range, address) = self.segments.iter().find(|(range, _)| range.contains(&offset))?;
        address.checked_add(offset - range.start)
    }
}

/// The loaded binaries, by device, inode, size and modification time.
#[derive(Default)]
pub(super) struct Binaries {
    cache: HashMap<(u64, u64, u64, i64), Arc<Binary>>,
}

impl Binaries {
    /// Returns `None` if the file is not a 64-bit ELF file. Sections that exceed the capacity are omitted.
    pub fn load(&mut self, file: &File) -> Option<Arc<Binary>> {
        let metadata = file.metadata().ok()?;
        let key = (metadata.dev(), metadata.ino(), metadata.len(), metadata.mtime());
        if let Some(binary) = self.cache.get(&key) {
            return Some(binary.clone());
        }
        let used: usize = self.cache.values().map(|binary| binary.reservation.bytes()).sum();
        let binary = Arc::new(parse(file, memory::budget().share(CACHE_DIVISOR).saturating_sub(used))?);
        self.cache.insert(key, binary.clone());
        Some(binary)
    }

    /// Evicts the binaries that no process uses.
    pub fn evict_unused(&mut self) {
        self.cache.retain(|_, binary| Arc::strong_count(binary) > 1);
    }
}

#[derive(Clone, Copy)]
struct Section {
    address: u64,
    offset: u64,
    size: u64,
}

impl Section {
    fn addresses(self) -> Range<u64> {
        self.address..self.address.saturating_add(self.size)
    }
}

fn parse(file: &File, capacity: usize) -> Option<Binary> {
    let reader = ReadCache::new(file.try_clone().ok()?);
    let header = FileHeader64::<Endianness>::parse(&reader).ok()?;
    let endian = header.endian().ok()?;
    // Extended counts would let a malformed file request an allocation as large as the file.
    if header.phnum(endian, &reader).ok()? > 0xffff || header.shnum(endian, &reader).ok()? > 0xffff {
        return None;
    }
    let mut segments = Vec::new();
    for segment in header.program_headers(endian, &reader).ok()? {
        if segment.p_type(endian) == PT_LOAD {
            let offset = segment.p_offset(endian);
            segments.push((offset..offset.checked_add(segment.p_filesz(endian))?, segment.p_vaddr(endian)));
        }
    }
    let sections = header.sections(endian, &reader).ok()?;
    let find = |name: &str| {
        let (_, section) = sections.section_by_name(endian, name.as_bytes())?;
        let (offset, size) = section.file_range(endian)?;
        Some(Section { address: section.sh_addr(endian), offset, size })
    };
    let mut reservation = memory::budget().reserve(0).ok()?;
    let mut read = |section: Option<Section>| {
        let section = section?;
        let size = usize::try_from(section.size).ok()?;
        let total = reservation.bytes().checked_add(size).filter(|total| *total <= capacity)?;
        reservation.resize(total).ok()?;
        let mut data = vec![0_u8; size];
        file.read_exact_at(&mut data, section.offset).ok()?;
        Some(data)
    };

    let note = read(find(".note.gnu.build-id")).unwrap_or_default();
    let build_id = Vec::from_iter(note.into_iter().skip(BUILD_ID_OFFSET).take(64));
    let (text, frames, index) = (find(".text"), find(".eh_frame"), find(".eh_frame_hdr"));
    let unwind_sections = ExplicitModuleSectionInfo::<Arc<[u8]>> {
        text_svma: text.map(Section::addresses),
        got_svma: find(".got").map(Section::addresses),
        eh_frame_svma: frames.map(Section::addresses),
        eh_frame: read(frames).map(Arc::from),
        eh_frame_hdr_svma: index.map(Section::addresses),
        eh_frame_hdr: read(index).map(Arc::from),
        ..ExplicitModuleSectionInfo::default()
    };
    let go_table = find(".gopclntab").or_else(|| find(".data.rel.ro.gopclntab"));
    // With an external linker, C code precedes the Go code in `.text`.
    let go_text = read(find(".go.module"))
        .and_then(|module| u64_at(&module, GO_MODULE_TEXT_OFFSET))
        .filter(|address| text.is_some_and(|text| text.addresses().contains(address)))
        .or(text.map(|text| text.address));
    let symbols = read(find(".symtab"))
        .and_then(|table| Some(SymbolTable::from_elf(&table, read(find(".strtab"))?)))
        .or_else(|| SymbolTable::from_go(&read(go_table)?, go_text?))
        .or_else(|| Some(SymbolTable::from_elf(&read(find(".dynsym"))?, read(find(".dynstr"))?)))
        .unwrap_or_default();

    let unwind_bytes = [&unwind_sections.eh_frame, &unwind_sections.eh_frame_hdr]
        .map(|section| section.as_ref().map_or(0, |data| data.len()));
    reservation.resize(symbols.bytes() + unwind_bytes[0] + unwind_bytes[1]).ok()?;
    let is_go = go_table.is_some() || find(".go.buildinfo").is_some();
    let build_id = HEXLOWER.encode(&build_id);
    Some(Binary { symbols, unwind_sections, build_id, is_go, segments, reservation })
}

/// Parses an ELF file, for fuzzing.
#[cfg(target_os = "linux")]
pub fn fuzz(file: &File) {
    if let Some(binary) = parse(file, 1 << 20) {
        drop(binary.virtual_address(1).and_then(|address| binary.symbols.find(address)));
    }
}
