//! `cargo xtask endurance`: invalid usage.

use crate::{rig, text};

#[test]
fn invalid_usage_exits_with_2_before_startup() {
    for (arguments, expected) in [
        (vec!["--for", "1m"], "--for must be between 10m"),
        (vec!["--memory-limit", "1MiB"], "--memory-limit must be at least 64MiB"),
        (vec!["--otlp-rate", "100001"], "--otlp-rate"),
        (vec!["--year", "--for", "1m"], "--for must be between 2m"),
        (vec!["--year", "--targets", "5"], "cannot be used with"),
        (vec!["--plant-leak"], "--year"),
        (vec!["--memory-limit", "much"], "expected bytes or a unit"),
        (vec!["--targets", "0"], "the number of targets must be at least 1"),
        (vec!["--binary", "/does/not/exist"], "no such file"),
    ] {
        let output = rig("endurance", &arguments);
        let error = text(&output.stderr);
        assert!(
            output.status.code() == Some(2) && error.contains(expected) && output.stdout.is_empty(),
            "{arguments:?}: {error}"
        );
    }
}
