//! Loads the case files and their recordings.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use regex::Regex;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::case::{Template, substitute};
use crate::recording::{self, Recording};

/// The directories of `cases`. The cases that install a server are in `system`.
const TIERS: [&str; 2] = ["scenarios", "system"];

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Document {
    defaults: Map<String, Value>,
    cases: Vec<Map<String, Value>>,
    differences: Vec<KnownDifference>,
    depend_on_time_zone: Vec<String>,
}

/// A deliberate difference from the reference.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownDifference {
    pub summary: String,
    pub reason: String,
    /// Patterns of the names of the cases in the same file that show the difference.
    #[serde(default)]
    pub cases: Vec<String>,
}

impl KnownDifference {
    pub fn covers(&self, name: &str) -> bool {
        let matches =
            |pattern: &String| Regex::new(&format!("^(?:{pattern})$")).is_ok_and(|it| it.is_match(name));
        self.cases.iter().any(matches)
    }
}

/// Selects cases by substrings of `area/file/case`. An empty filter selects all.
#[derive(Debug, Default)]
pub struct Filter(pub Vec<String>);

impl Filter {
    pub(crate) fn selects(&self, file: &CaseFile, case: &str) -> bool {
        let id = format!("{}/{case}", file.id);
        self.0.is_empty() || self.0.iter().any(|part| id.contains(part))
    }

    /// Whether a file can be skipped without reading it, because each part names another area.
    fn excludes(&self, area: &str, areas: &[String]) -> bool {
        let names_other = |part: &String| {
            part.split_once('/').is_some_and(|(first, _)| first != area && areas.iter().any(|it| it == first))
        };
        !self.0.is_empty() && self.0.iter().all(names_other)
    }
}

/// A file `cases/<tier>/<area>/<name>.yaml` with its recordings.
#[derive(Debug)]
pub struct CaseFile {
    tier: String,
    /// `<area>/<name>`
    pub(crate) id: String,
    pub(crate) root: PathBuf,
    pub(crate) cases: Vec<Template>,
    pub(crate) differences: Vec<KnownDifference>,
    /// The names of the cases whose output depends on the host's time zone.
    pub(crate) depend_on_time_zone: Vec<String>,
    pub(crate) recordings: Vec<Recording>,
}

impl CaseFile {
    /// Loads the files of the suite in the directory `root` that can contain selected cases.
    ///
    /// # Errors
    /// Fails if a file is invalid.
    pub fn load_all(root: &Path, filter: &Filter) -> Result<Vec<Self>> {
        let mut directories = Vec::new();
        for tier in TIERS {
            let areas = names(&root.join("cases").join(tier))?;
            directories.extend(areas.into_iter().map(|area| (tier, area)));
        }
        let areas: Vec<_> = directories.iter().map(|(_, area)| area.clone()).collect();

        let mut files = Vec::new();
        for (tier, area) in directories.iter().filter(|(_, area)| !filter.excludes(area, &areas)) {
            for name in names(&root.join("cases").join(tier).join(area))? {
                if let Some(name) = name.strip_suffix(".yaml") {
                    let id = format!("{area}/{name}");
                    let path = format!("cases/{tier}/{id}.yaml");
                    ensure!(
                        files.iter().all(|file: &Self| file.id != id),
                        "{path}: the other tier has a file with this name, and its recordings"
                    );
                    files.push(Self::load(root, tier, &id).context(path)?);
                }
            }
        }
        Ok(files)
    }

    /// Loads the file `<area>/<name>` of a tier.
    ///
    /// # Errors
    /// Fails if the file is missing or invalid.
    pub fn load(root: &Path, tier: &str, id: &str) -> Result<Self> {
        let path = root.join(format!("cases/{tier}/{id}.yaml"));
        let document = syntax::from_yaml(&std::fs::read_to_string(&path)?).map_err(anyhow::Error::msg)?;
        let Document { defaults, cases, differences, depend_on_time_zone } = document.unwrap_or_default();
        let directory = path.parent().unwrap_or(root);
        let cases =
            cases.into_iter().map(|case| template(&defaults, case, directory)).collect::<Result<Vec<_>>>()?;
        for (index, case) in cases.iter().enumerate() {
            ensure!(
                cases[..index].iter().all(|other| other.name != case.name),
                "two cases are named {}",
                case.name
            );
        }
        let mut file = Self {
            tier: tier.to_owned(),
            id: id.to_owned(),
            root: root.to_owned(),
            cases,
            differences,
            depend_on_time_zone,
            recordings: Vec::new(),
        };
        file.recordings = recording::read(&file.recording_path())?;
        Ok(file)
    }

    /// Returns the directory that determines in which tier of tests the cases run.
    #[must_use]
    pub fn tier(&self) -> &str {
        &self.tier
    }

    /// Returns `<area>/<name>`.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the name of each case and recorded variation. Each of them is one test.
    #[must_use]
    pub fn test_names(&self) -> Vec<String> {
        let cases = self.cases.iter().map(|case| case.name.clone());
        let variations = self.recordings.iter().filter(|recording| recording.variation.is_some());

        cases.chain(variations.map(Recording::name)).collect()
    }

    pub(crate) fn area(&self) -> &str {
        self.id.split('/').next().unwrap_or_default()
    }

    pub(crate) fn case(&self, name: &str) -> Option<&Template> {
        self.cases.iter().find(|case| case.name == name)
    }

    pub(crate) fn is_recorded(&self, case: &Template) -> bool {
        self.recordings.iter().any(|recording| recording.case == case.name && recording.input == case.hash())
    }

    /// Writes the recordings in the order of the cases, without those of deleted cases.
    pub(crate) fn save(&mut self) -> Result<()> {
        let order: BTreeMap<_, _> =
            self.cases.iter().zip(0..).map(|(case, index)| (&case.name, index)).collect();
        self.recordings.retain(|recording| order.contains_key(&recording.case));
        self.recordings.sort_by_key(|recording| (order[&recording.case], recording.variation.clone()));
        recording::write(&self.recording_path(), &self.recordings)
    }

    fn recording_path(&self) -> PathBuf {
        self.root.join(format!("recordings/{}.jsonl", self.id))
    }
}

fn names(directory: &Path) -> Result<Vec<String>> {
    let entries =
        std::fs::read_dir(directory).with_context(|| format!("failed to read {}", directory.display()))?;
    let mut names: Vec<_> =
        entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    Ok(names)
}

fn template(
    defaults: &Map<String, Value>,
    mut case: Map<String, Value>,
    directory: &Path,
) -> Result<Template> {
    let name = case
        .remove("name")
        .and_then(|name| name.as_str().map(str::to_owned))
        .context("a case has no name")?;
    let mut merged = defaults.clone();
    let mut variables = Map::new();
    for source in [merged.remove("with"), case.remove("with")] {
        if let Some(Value::Object(source)) = source {
            variables.extend(source);
        }
    }
    merged.extend(case);
    let mut value = Value::Object(merged);
    // The second pass replaces variables in the values of other variables.
    for (variable, replacement) in variables.iter().chain(&variables) {
        substitute(&mut value, variable, replacement);
    }
    let template = Template { name, value, directory: directory.to_owned() };
    template.case(&[], None).with_context(|| format!("case {}", template.name))?;
    Ok(template)
}
