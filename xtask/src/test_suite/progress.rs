//! Shortens nextest's output to failures and regular progress lines, in a terminal as in a log file.

use std::io::{self, BufRead, Write};
use std::time::{Duration, Instant};

/// Copies every line to `log`, and to `screen` at most one line of a passed test per `period`. Such a line has
/// the number of finished tests and the total.
///
/// # Errors
/// Fails if reading or writing fails.
pub fn copy(
    output: impl BufRead,
    mut log: impl Write,
    mut screen: impl Write,
    period: Duration,
) -> io::Result<()> {
    let mut next_progress = Instant::now();

    for line in output.split(b'\n') {
        let mut line = line?;
        line.push(b'\n');
        log.write_all(&line)?;

        if line.trim_ascii_start().starts_with(b"PASS [") {
            if Instant::now() < next_progress {
                continue;
            }
            next_progress = Instant::now() + period;
        }
        screen.write_all(&line)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn screen_omits_only_passed_tests() {
        let output = b"  PASS [1s] (1/3) a\n  PASS [1s] (2/3) b\n  FAIL [1s] (3/3) c\n\xff\n";
        let mut log = Vec::new();
        let mut screen = Vec::new();

        copy(&output[..], &mut log, &mut screen, Duration::from_secs(86_400)).unwrap();

        assert_eq!(log, output);
        assert_eq!(screen, b"  PASS [1s] (1/3) a\n  FAIL [1s] (3/3) c\n\xff\n");
    }
}
