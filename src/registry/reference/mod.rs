//! Generates the component reference from the schemas, so that it matches what is decoded.
//!
//! A page combines the doc comments of a component's arguments with two files in the crate that implements
//! it: `examples/<name>.alloy`, and optional notes in `docs/<name>.md`. Text that several pages have in
//! common is written once and linked: see `shared` for blocks, `repeats` for rows, and `families` for notes.

mod blocks;
#[cfg(test)]
mod descriptions;
mod families;
mod metrics;
pub mod repeats;
mod replicas;
mod shared;
mod tables;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use blocks::SchemaWriter;
use component::{Registration, Replicas};
use families::Families;
use shared::SharedBlocks;

/// The subdirectory of the reference that contains only generated component pages.
const COMPONENTS: &str = "components";

/// Writes the component pages, their index and the shared blocks to `output`. `repository` is the root of
/// the sources.
///
/// # Errors
/// A component has no example, its example cannot be built, or a page cannot be written.
pub fn write(repository: &Path, output: &Path) -> Result<()> {
    let registrations = super::all();
    let shared = SharedBlocks::new(&registrations);
    let families = Families::read(repository, &registrations);
    let storage = std::env::temp_dir().join(format!("collector-reference-{}", std::process::id()));
    let write_page = |path: PathBuf, text: String| {
        std::fs::write(&path, text).with_context(|| format!("failed to write {}", path.display()))
    };
    let pages = output.join(COMPONENTS);
    std::fs::create_dir_all(&pages)?;

    // The shared page is first, so that it describes the rows that components have in common with it.
    let mut writer = SchemaWriter::new(&shared);
    write_page(output.join("shared-blocks.md"), shared.page(&mut writer))?;
    for (prefix, text) in families.pages() {
        write_page(pages.join(format!("{prefix}.md")), text)?;
    }

    // Small components are next, so that one that embeds another links to it and not the reverse.
    let mut by_size = registrations.clone();
    by_size.sort_by_cached_key(|entry| blocks::count_fields((entry.arguments)(), &mut BTreeSet::new()));
    for registration in by_size {
        let name = registration.name;
        let example = read_file(repository, &format!("examples/{name}.alloy")).with_context(|| {
            format!("{name} has no example: add crates/components/*/examples/{name}.alloy")
        })?;
        let notes = read_file(repository, &format!("docs/{name}.md"));
        let metrics = metrics::table(registration, &example, &storage)?;
        let text = page(registration, &mut writer, &families, &example, notes.as_deref(), &metrics);
        write_page(pages.join(format!("{name}.md")), text)?;
    }
    let _ = std::fs::remove_dir_all(&storage); // it may not exist
    write_page(pages.join("README.md"), index(&registrations))
}

/// Reads the file at `path` in whichever component crate has it.
pub(super) fn read_file(repository: &Path, path: &str) -> Option<String> {
    let mut crates = std::fs::read_dir(repository.join("crates/components")).ok()?.flatten();
    crates.find_map(|entry| std::fs::read_to_string(entry.path().join(path)).ok())
}

fn page(
    registration: &Registration,
    writer: &mut SchemaWriter<'_>,
    families: &Families,
    example: &str,
    notes: Option<&str>,
    metrics: &str,
) -> String {
    let mut page = format!("# {}\n\n", registration.name);
    if let Some(alternative) = registration.alternative {
        let _ = writeln!(
            page,
            "**Not implemented.** The component accepts Alloy's arguments and blocks, so a configuration with \
             it loads, but it has no effect: {alternative}."
        );
        page.extend(notes.map(|notes| format!("\n{}\n", notes.trim())));
        return page;
    }

    let arguments = (registration.arguments)();
    let _ = writeln!(page, "Stability: {}.\n\n{}", registration.stability, tables::prose(arguments.doc));
    if let Some(remedy) = registration.linux_only {
        let _ = writeln!(
            page,
            "\n**Linux only.** On other platforms, the component loads with a warning and has no effect: {remedy}."
        );
    }
    if registration.replicas != Replicas::Local {
        let _ = writeln!(page, "\n{}", replicas::paragraph(registration.replicas));
    }
    page.extend(families.link(registration.name).map(|link| format!("\n{link}\n")));
    let _ = write!(page, "\n## Example\n\n```alloy\n{example}```\n");
    page += &writer.component(registration.name, arguments);
    if let Some(table) = tables::exports((registration.exports)()) {
        let _ = write!(page, "\n## Exports\n\n{table}");
    }
    if let Some(notes) = notes {
        let _ = writeln!(page, "\n{}", notes.trim());
    }
    if !metrics.is_empty() {
        let _ = write!(
            page,
            "\n## Metrics\n\n| Exposed from startup | Type | Description |\n|---|---|---|\n{metrics}"
        );
    }
    page
}

fn index(registrations: &[&Registration]) -> String {
    let mut index = "# Components\n\nGenerated by `cargo xtask reference`. See also the \
         [shared blocks](../shared-blocks.md) and the [flags](../flags.md).\n\n\
         - Arguments and blocks that are marked **Ignored** or **Unsupported** are accepted but have no \
         effect, and the content of such a block is not listed. An ignored one does not change the collected \
         data and is reported as a note. An unsupported one changes the outcome and is reported as a warning.\n\
         - In a cluster, each node runs an independent instance of a component, for its own host and its own \
         pipelines, unless the component's page has a paragraph \"In a cluster\".\n\
         - A page lists the metrics that exist from startup. Others appear with their first value.\n\n\
         | Component | Description |\n|---|---|\n"
        .to_owned();
    for registration in registrations.iter().filter(|registration| registration.alternative.is_none()) {
        let summary = tables::first_sentence((registration.arguments)().doc);
        let platforms = if registration.linux_only.is_some() { " **Linux only.**" } else { "" };
        let _ = writeln!(index, "| [{0}]({0}.md) | {summary}{platforms} |", registration.name);
    }
    index.push_str(
        "\n## Missing components\n\nThe collector rejects a configuration that uses one of these components of \
         Alloy 1.18. The error names the alternative.\n\n| Component | Alternative |\n|---|---|\n",
    );
    for (name, alternative) in runtime::UNIMPLEMENTED_COMPONENTS {
        let _ = writeln!(index, "| `{name}` | {alternative} |");
    }
    index.push_str(
        "\n## Components without effect\n\nThese components load but do nothing. The rest of the configuration \
         runs, and `collector validate`, the log and the UI show a warning.\n\n\
         | Component | Alternative |\n|---|---|\n",
    );
    for registration in registrations {
        if let Some(alternative) = registration.alternative {
            let _ = writeln!(index, "| [{0}]({0}.md) | {alternative} |", registration.name);
        }
    }
    index
}
