//! Memory statistics from `/proc` (proc(5)).

use std::fs;

pub(crate) fn resident_bytes() -> Option<u64> {
    let statm = fs::read_to_string("/proc/self/statm").ok()?;
    let pages: u64 = statm.split(' ').nth(1)?.parse().ok()?;
    pages.checked_mul(crate::process::page_size())
}

pub(crate) fn total_memory() -> Option<u64> {
    parse_total_memory(&fs::read_to_string("/proc/meminfo").ok()?)
}

fn parse_total_memory(meminfo: &str) -> Option<u64> {
    let value = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    value.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_memory_is_converted_to_bytes() {
        assert_eq!(parse_total_memory("MemFree:  1 kB\nMemTotal:   2048 kB\n"), Some(2 << 20));
        assert_eq!(parse_total_memory("MemTotal: many kB\n"), None);
        assert_eq!(parse_total_memory(""), None);
    }
}
