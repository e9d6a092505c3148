//! Generates `docs/reference`: one page per component, which the collector renders from its schemas.

use std::path::Path;

use anyhow::Result;

use crate::run;

const DIR: &str = "docs/reference";

/// Writes the pages.
///
/// # Errors
/// The program can't be built or the pages can't be written.
pub fn write() -> Result<()> {
    write_to(&run::root().join(DIR))
}

fn write_to(dir: &Path) -> Result<()> {
    // Remove the pages of components that no longer exist. The parent directory also has hand-written pages.
    let components = dir.join("components");
    if components.exists() {
        std::fs::remove_dir_all(components)?;
    }
    run::succeed(
        run::cargo().args(["run", "--quiet", "--package", "collector", "--", "tools", "reference"]).arg(dir),
    )
}
