//! Pages for notes that apply to all components with the same prefix, such as `docs/discovery.md`.

use std::collections::BTreeMap;
use std::path::Path;

use component::Registration;

use super::read_file;

/// The notes of each prefix that has some.
pub(super) struct Families(BTreeMap<&'static str, String>);

impl Families {
    pub fn read(repository: &Path, registrations: &[&Registration]) -> Self {
        let prefixes = registrations.iter().filter_map(|registration| prefix(registration.name));
        let notes = |prefix| Some((prefix, read_file(repository, &format!("docs/{prefix}.md"))?));
        Self(prefixes.filter_map(notes).collect())
    }

    /// Returns the prefix and the text of each page.
    pub fn pages(&self) -> impl Iterator<Item = (&'static str, String)> {
        self.0.iter().map(|(prefix, notes)| (*prefix, format!("# {prefix}.\\*\n\n{}\n", notes.trim())))
    }

    /// Returns the sentence that links a component to the page of its prefix, if there is one.
    pub fn link(&self, component: &str) -> Option<String> {
        let prefix = prefix(component).filter(|prefix| self.0.contains_key(*prefix))?;
        Some(format!("See also the [behavior common to `{prefix}.*`]({prefix}.md)."))
    }
}

fn prefix(component: &str) -> Option<&str> {
    component.rsplit_once('.').map(|(prefix, _)| prefix)
}
