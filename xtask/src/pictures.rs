//! `cargo xtask pictures`: takes the UI screenshots in `docs/` from a cluster that a scenario starts.

use std::process::Command;

use anyhow::{Context as _, Result};

use crate::run;

/// Writes `docs/images/ui-overview.png` and `docs/images/ui-clustering.png`, which takes three minutes.
///
/// # Errors
///
/// Fails if Chromium is missing or the scenario fails.
pub fn write() -> Result<()> {
    // Without Chromium, the scenario would be skipped and reported as passed.
    run::output(Command::new("chromium").arg("--version")).context(
        "screenshots require a browser: install the Debian packages chromium and fonts-dejavu-core",
    )?;
    let mut scenario = run::cargo();
    scenario.args(["test", "--test", "system", "--", "browser_cluster"]);
    run::succeed(scenario.env("DOCS_PICTURES", run::root().join("docs/images")))
}
