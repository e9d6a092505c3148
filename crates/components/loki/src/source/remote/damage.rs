//! Gets past a damaged part of a log file, at which the server ends every response.

/// The number of last records to request after each consecutive failure. The first retry is unchanged,
/// because a record that is being written can look damaged.
const TAILS: [u32; 6] = [100_000, 10_000, 1000, 100, 10, 0];

/// Returns how many of the log's last records to request after `failures` consecutive responses that ended
/// at damage, or `None` for all. A server finds those records from the end of the file.
pub(crate) fn tail_after_damage(failures: usize) -> Option<u32> {
    failures.checked_sub(2).map(|step| TAILS[step.min(TAILS.len() - 1)])
}
