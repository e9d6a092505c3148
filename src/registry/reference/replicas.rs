//! Describes what several replicas do with a component, on its page and in the overview of clustering.

use component::{Input, Related, Replicas};

/// Returns the paragraph for the page of a component.
pub(super) fn paragraph(replicas: Replicas) -> String {
    let condition = match replicas {
        Replicas::Exports(input) | Replicas::Clustered(input) => condition(input),
        _ => String::new(),
    };

    format!("**[In a cluster](../cluster.md#what-a-cluster-shares).** {}{condition}", behavior(replicas))
}

fn behavior(replicas: Replicas) -> String {
    let text = match replicas {
        Replicas::Local => "Each node runs an independent instance, for its own host and its own pipelines.",
        Replicas::Exports(_) => {
            "Each node exports the targets. The component that reads them shares those that are the same on \
             several nodes."
        }
        Replicas::Clustered(_) => "The nodes share the work, unless their inputs, labels or backends differ.",
        Replicas::Combined => {
            "The component covers the shared targets and the pushed series of all nodes that write to the same \
             backend."
        }
        Replicas::Brokered => {
            "The broker divides the messages among the nodes that have the same consumer group or subscription."
        }
        Replicas::Leader => "One node does the work, and another takes over if it fails.",
        Replicas::Ordered => {
            "Each node sends the data that reaches it. Metrics wait for older ones of their resource on other nodes, \
             unless `clustering` is disabled."
        }
        Replicas::Routed(related) => {
            let data = related_data(related);
            return format!("The nodes forward all {data} to one of them, unless `clustering` is disabled.");
        }
    };
    text.to_owned()
}

fn related_data(related: Related) -> &'static str {
    match related {
        Related::Trace => "spans of a trace",
        Related::Instance => "spans of an instance",
        Related::Host => "reports of a host",
        Related::Series => "points of a series",
        Related::Samples => "pushed samples of a series",
        Related::Job => "`target_info` of a resource, and all points of a job without instances,",
    }
}

/// Returns a sentence, after a space, that states when the nodes have different inputs.
fn condition(input: Input) -> String {
    match input {
        Input::Global | Input::Targets => String::new(),
        Input::NodeFiltered => " With `node_filter`, each node has its own input.".to_owned(),
        Input::Address(argument) => {
            format!(" If `{argument}` refers to the node's own host, each node has its own input.")
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fmt::Write as _;
    use std::path::Path;

    use component::Registration;
    use syntax::Effect;

    use super::*;
    use crate::registry;

    const OVERVIEW: &str = "docs/reference/cluster.md";
    const TABLE_HEADER: &str = "| Components | In a cluster |\n|---|---|\n";

    fn implemented() -> Vec<&'static Registration> {
        let mut registrations = registry::all();
        registrations.retain(|registration| registration.alternative.is_none());
        registrations
    }

    /// Returns the position of a row in the overview.
    fn rank(replicas: Replicas) -> u8 {
        match replicas {
            Replicas::Clustered(_) => 0,
            Replicas::Combined => 1,
            Replicas::Exports(_) => 2,
            Replicas::Brokered => 3,
            Replicas::Leader => 4,
            Replicas::Routed(_) => 5,
            Replicas::Ordered => 6,
            Replicas::Local => 8,
        }
    }

    /// Lists names by their prefix, with a wildcard if most components with that prefix are among them.
    fn abbreviate(names: &[&str]) -> String {
        let split = |name: &'static str| name.rsplit_once('.').unwrap();
        let mut groups: BTreeMap<&str, (Vec<&str>, Vec<&str>)> = BTreeMap::new();
        for registration in implemented() {
            let (prefix, suffix) = split(registration.name);
            let (members, others) = groups.entry(prefix).or_default();
            if names.contains(&registration.name) { members } else { others }.push(suffix);
        }

        let code = |suffixes: &[&str]| Vec::from_iter(suffixes.iter().map(|suffix| format!("`{suffix}`")));
        let lists = groups.iter().filter_map(|(prefix, (members, others))| match &members[..] {
            [] => None,
            [only] => Some(format!("`{prefix}.{only}`")),
            _ if others.is_empty() => Some(format!("`{prefix}.*`")),
            _ if 2 * others.len() < members.len() => {
                Some(format!("`{prefix}.*` (except {})", code(others).join(", ")))
            }
            _ => Some(format!("`{prefix}.{{{}}}`", members.join(", "))),
        });
        lists.collect::<Vec<_>>().join(", ")
    }

    fn overview_rows() -> String {
        let mut rows: BTreeMap<(u8, String), Vec<&str>> = BTreeMap::new();
        for Registration { name, replicas, .. } in implemented() {
            if *replicas != Replicas::Local {
                rows.entry((rank(*replicas), behavior(*replicas))).or_default().push(name);
            }
        }

        let mut table = String::new();
        for ((_, behavior), names) in rows {
            writeln!(table, "| {} | {behavior} |", abbreviate(&names)).unwrap();
        }
        writeln!(table, "| All others | {} |", behavior(Replicas::Local)).unwrap();
        table
    }

    #[test]
    fn overview_of_clustering_matches_the_declarations() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(OVERVIEW);
        let page = std::fs::read_to_string(&path).unwrap().replace("\r\n", "\n");
        let (before, rest) = page.split_once(TABLE_HEADER).unwrap();
        let (rows, after) = rest.split_at(rest.find("\n\n").unwrap() + 1);
        let expected = overview_rows();

        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            std::fs::write(&path, [before, TABLE_HEADER, &expected, after].concat()).unwrap();
        } else {
            assert_eq!(rows, expected, "run this test with UPDATE_GOLDEN=1 to update {OVERVIEW}");
        }
    }

    #[test]
    fn declarations_match_the_arguments() {
        for Registration { name, replicas, arguments, exports, .. } in implemented() {
            let has = |name| arguments().field(name).is_some_and(|field| field.effect == Effect::Applied);

            assert_eq!(has("clustering"), replicas.can_share(), "the `clustering` block of {name}");

            if matches!(replicas, Replicas::Exports(_)) {
                assert!(exports().field("targets").or(exports().field("output")).is_some(), "{name}");
            }

            if let Replicas::Exports(input) | Replicas::Clustered(input) = *replicas {
                let argument = match input {
                    Input::Global => continue,
                    Input::NodeFiltered => "node_filter",
                    Input::Targets => "targets",
                    Input::Address(argument) => argument,
                };
                assert!(has(argument), "{name} has no `{argument}`");
            }
        }
    }

    #[test]
    fn paragraph_names_the_argument_that_makes_a_source_local() {
        let text = paragraph(Replicas::Clustered(Input::Address("host")));

        assert!(text.contains("share the work") && text.contains("If `host` refers to"), "{text}");
    }
}
