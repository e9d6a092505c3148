//! Generates `docs/reference`: one page per component, which the collector renders from its schemas.

use std::path::Path;

use anyhow::Result;

use crate::run;

const FOLDER: &str = "docs/reference";

/// Writes the pages.
///
/// # Errors
/// The program can't be built or the pages can't be written.
pub fn write() -> Result<()> {
    write_to(&run::root().join(FOLDER))
}

fn write_to(folder: &Path) -> Result<()> {
    // Remove the pages of components that no longer exist. The parent directory also has hand-written pages.
    let components = folder.join("components");
    if components.exists() {
        std::fs::remove_dir_all(components)?;
    }
    run::succeed(
        run::cargo()
            .args(["run", "--quiet", "--package", "collector", "--", "tools", "reference"])
            .arg(folder),
    )
}
