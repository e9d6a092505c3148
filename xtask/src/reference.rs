//! Generates `docs/reference`: one page per component, which the collector renders from its schemas.

use std::fs;
use std::path::Path;

use anyhow::Result;

use crate::run;

const DIR: &str = "docs/reference";

/// Writes the pages.
///
/// # Errors
/// The program can't be built or the pages can't be written.
pub fn write() -> Result<()> {
    let staging = run::target_dir().join("reference");
    replace_pages(&run::root().join(DIR), &staging, |output| {
        run::succeed(run::cargo_for_collector("run").args(["--", "tools", "reference"]).arg(output))
    })
}

/// Generates the pages in `staging` and then copies them to `dir`, which is unchanged if `generate` fails.
fn replace_pages(dir: &Path, staging: &Path, generate: impl FnOnce(&Path) -> Result<()>) -> Result<()> {
    remove_if_present(staging)?;
    generate(staging)?;
    // Remove the pages of components that no longer exist. The parent directory also has hand-written pages.
    remove_if_present(&dir.join("components"))?;
    copy_directory(staging, dir)
}

fn remove_if_present(dir: &Path) -> Result<()> {
    if dir.exists() {
        fs::remove_dir_all(dir)?;
    }
    Ok(())
}

fn copy_directory(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let destination = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_directory(&entry.path(), &destination)?;
        } else {
            fs::copy(entry.path(), destination)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_page(dir: &Path, name: &str) -> Result<()> {
        fs::create_dir_all(dir.join("components"))?;
        Ok(fs::write(dir.join(name), "")?)
    }

    #[test]
    fn pages_are_replaced_only_after_generation_succeeds() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("docs");
        let staging = root.path().join("staging");
        write_page(&dir, "components/old.md").unwrap();
        write_page(&dir, "http-api.md").unwrap();

        let fail = |output: &Path| {
            write_page(output, "components/partial.md")?;
            anyhow::bail!("a component has no example")
        };
        replace_pages(&dir, &staging, fail).unwrap_err();
        assert!(dir.join("components/old.md").exists());

        replace_pages(&dir, &staging, |output| write_page(output, "components/new.md")).unwrap();
        assert!(dir.join("components/new.md").exists() && dir.join("http-api.md").exists());
        assert!(!dir.join("components/old.md").exists() && !dir.join("components/partial.md").exists());
    }
}
