//! Places a generated component before a writer of the running configuration.

use std::collections::HashSet;

use runtime::ComponentInfo;

/// The number of components that a comment names.
const MAX_NAMES: usize = 5;

/// Returns the start of a block up to its `forward_to`, after a comment on how to connect it. The label gets
/// a number if it is in use.
pub(super) fn opening(name: &str, label: &str, components: &[ComponentInfo]) -> String {
    let writers = writers(components);
    let Some((writer, others)) = writers.split_first() else {
        return format!(
            "// Add a writer to forward_to, and forward the series to {name}.{label}.receiver.\n\
             {name} \"{label}\" {{\n\tforward_to = []\n"
        );
    };

    let siblings = || components.iter().filter(|info| info.module_id == writer.module_id);
    let is_free = |label: &String| siblings().all(|info| info.local_id != format!("{name}.{label}"));
    let mut labels = std::iter::once(label.to_owned()).chain((2..).map(|number| format!("{label}_{number}")));
    let label = labels.find(is_free).unwrap_or_default();

    let receiver = format!("{}.receiver", writer.local_id);
    let mut text = format!(
        "// Replace {receiver} with {name}.{label}.receiver\n// in {}.\n",
        names(&writer.referenced_by)
    );
    if !writer.module_id.is_empty() {
        text += &format!("// Add this component to the definition of {}.\n", writer.module_id);
    }
    if !others.is_empty() {
        let others = Vec::from_iter(others.iter().map(|info| info.id.clone()));
        text += &format!("// Add a copy before each other writer of these series: {}.\n", names(&others));
    }

    text + &format!("{name} \"{label}\" {{\n\tforward_to = [{receiver}]\n")
}

/// Returns the components at which Prometheus pipelines end, starting with the top level and with remote write.
fn writers(components: &[ComponentInfo]) -> Vec<&ComponentInfo> {
    let forwards = |info: &ComponentInfo| info.name.starts_with("prometheus.") && !info.receivers.is_empty();
    let fed: HashSet<&String> =
        components.iter().filter(|info| forwards(info)).flat_map(|info| &info.receivers).collect();

    let mut writers =
        Vec::from_iter(components.iter().filter(|info| fed.contains(&info.id) && !forwards(info)));
    writers.sort_by_key(|info| (info.name != "prometheus.remote_write", &info.module_id, &info.id));
    writers
}

fn names(ids: &[String]) -> String {
    let suffix = if ids.len() > MAX_NAMES { " and others" } else { "" };
    ids[..ids.len().min(MAX_NAMES)].join(", ") + suffix
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestNode;

    #[tokio::test]
    async fn component_forwards_to_a_running_writer_under_a_free_label() {
        let config = "prometheus.relabel \"drop\" { forward_to = [prometheus.echo.out.receiver] }\nprometheus.echo \"out\" { }\n";
        let node = TestNode::start(config).await;

        let text = opening("prometheus.relabel", "drop", &node.api.controller.components());

        let comment = "// Replace prometheus.echo.out.receiver with prometheus.relabel.drop_2.receiver\n// in prometheus.relabel.drop.\n";
        assert!(text.starts_with(comment), "{text}");
        node.load(&format!("{config}{text}}}\n")).await;
    }
}
