//! The public names that are read from the repository instead of a binary: the values of the Helm chart, and
//! the metrics of each component.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

/// Adds `chart PARENT: KEY` and `component-metric COMPONENT: METRIC`.
pub fn collect_names(names: &mut BTreeSet<String>) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));

    let values = std::fs::read_to_string(root.join("deploy/helm/collector/values.yaml")).unwrap();
    collect_chart_values(&serde_saphyr::from_str(&values).unwrap(), "values", names);

    for page in std::fs::read_dir(root.join("docs/reference/components")).unwrap() {
        collect_component_metrics(&page.unwrap().path(), names);
    }
}

/// Adds the keys of nested maps. The elements of a list are a default value, so their keys are omitted.
fn collect_chart_values(value: &Value, parent: &str, names: &mut BTreeSet<String>) {
    for (key, member) in value.as_object().into_iter().flatten() {
        names.insert(format!("chart {parent}: {key}"));
        collect_chart_values(member, &format!("{parent}.{key}"), names);
    }
}

/// Adds the metrics in the last table of a reference page. That table is generated from the started
/// component, and the test of the reference fails if it is outdated.
fn collect_component_metrics(page: &Path, names: &mut BTreeSet<String>) {
    let component = page.file_stem().unwrap().to_str().unwrap();
    let text = std::fs::read_to_string(page).unwrap();
    let Some((_, table)) = text.rsplit_once("\n## Metrics\n") else { return };

    let metrics = table.lines().filter_map(|row| row.strip_prefix("| `")?.split('`').next());
    names.extend(metrics.map(|metric| format!("component-metric {component}: {metric}")));
}
