//! `/config`: the running configuration and flags, and their differences between nodes.

use std::collections::{BTreeMap, HashMap};

use node_state::numbers::count;

use super::page::{self, Column, Inline, Line, Page, Part, Table, link, text};
use super::targets::pages;
use super::{PageRequest, partial_data_notes, query};
use crate::api::configuration::{self, Flag, FlagSource, NodeConfiguration, SourceFile, Unavailable};
use crate::{Api, diff};

const TITLE: &str = "Configuration";
/// The number of lines on a page.
const PAGE_SIZE: usize = 2_000;
/// The number of displayed digits of a hash.
const SHORT_HASH_LEN: usize = 8;
/// The flags that identify a node, and so always differ.
const IDENTITY_FLAGS: [&str; 2] = ["cluster.node-name", "cluster.advertise-address"];
const SECRETS_NOTE: &str = "Secrets, credentials in URLs and header values are replaced by x.";

pub(super) async fn page(api: &Api, request: &PageRequest) -> Option<Page> {
    let local = configuration::local(api);

    let parts = match request.get("node") {
        "" => own_parts(api, &local, request).await,
        node => match configuration::of_node(api, node).await {
            Ok(other) => comparison_parts(&local, &other, request),
            Err(Unavailable::UnknownNode) => return None,
            Err(Unavailable::NoResponse(error)) => {
                vec![Part::Summary {
                    title: "No comparison is available".to_owned(),
                    details: vec![text(error)],
                }]
            }
        },
    };
    Some(Page { title: TITLE.to_owned(), parts })
}

async fn own_parts(api: &Api, local: &NodeConfiguration, request: &PageRequest) -> Vec<Part> {
    let title = match &local.hash {
        Some(hash) => format!("{} runs configuration {}", local.node, short_hash(hash)),
        None => "No configuration is running".to_owned(),
    };
    let contents =
        format!("{}, including imported modules. {SECRETS_NOTE} ", count(local.files.len(), "file"));
    let mut details = vec![vec![Inline::Text(contents), link("/api/v1/config", "View as JSON")]];

    if api.controller.loads().borrow().error.is_some() {
        let warning = Inline::Alert("The last reload failed, so the files on disk may differ. ".to_owned());
        details.push(vec![warning, link("/", "Show the error")]);
    }

    let mut parts = vec![Part::Summary { title, details }];
    if api.cluster.as_ref().is_some_and(|cluster| cluster.peers().len() > 1) {
        let (flags, warnings) = configuration::flags_of_peers(api).await;
        let table = nodes_table(api, local, &flags.into_iter().collect());

        parts.push(Part::Notes(partial_data_notes(warnings)));
        parts.push(Part::Section("Differences between nodes", vec![Part::Table(table)]));
    }

    let lines = local.files.iter().flat_map(numbered_lines);
    parts.push(Part::Section("Files", paginated("files", lines, request)));
    parts.push(Part::Section("Flags", vec![Part::Table(flags_table(&local.flags))]));
    parts
}

fn short_hash(hash: &str) -> String {
    hash.chars().take(SHORT_HASH_LEN).collect()
}

/// Lists how each other node differs from this one.
fn nodes_table(api: &Api, local: &NodeConfiguration, flags: &HashMap<String, Vec<Flag>>) -> Table {
    let peers = api.cluster.as_ref().map(configuration::comparable_peers).unwrap_or_default();
    let own_hash = peers.iter().find(|peer| peer.is_self).map(|peer| &*peer.config_hash);
    let mut rows = Vec::new();

    for peer in peers.iter().filter(|peer| !peer.is_self) {
        let configuration = match &*peer.config_hash {
            "" => Inline::Muted("unknown".to_owned()),
            hash if Some(hash) == own_hash => Inline::Text("same".to_owned()),
            hash => Inline::Alert(format!("differs: {}", short_hash(hash))),
        };
        let differing_flags = match flags.get(&peer.name).map(|flags| differing_flags(&local.flags, flags)) {
            None => vec![Inline::Muted("unknown".to_owned())],
            Some(differing) if differing.is_empty() => text("none"),
            Some(differing) => {
                page::join_inlines(differing.keys().map(|name| Inline::Code(format!("--{name}"))), " ")
            }
        };

        rows.push(vec![
            vec![link(query("/config", [("node", &*peer.name)]), format!("Compare with {}", peer.name))],
            vec![configuration],
            text(&peer.version),
            differing_flags,
        ]);
    }

    Table {
        id: "peers",
        columns: vec![
            Column::text("Node"),
            Column::text("Configuration"),
            Column::text("Version"),
            Column::text("Different flags"),
        ],
        rows,
        ..Table::default()
    }
}

/// Returns the value on this node and on the other one, by the name of each flag that differs.
fn differing_flags<'a>(local: &'a [Flag], other: &'a [Flag]) -> BTreeMap<&'a str, [&'a str; 2]> {
    let mut values = BTreeMap::<&str, [&str; 2]>::new();
    for (side, flags) in [local, other].into_iter().enumerate() {
        for flag in flags {
            values.entry(&flag.name).or_default()[side] = &flag.value;
        }
    }

    values.retain(|name, [local, other]| local != other && !IDENTITY_FLAGS.contains(name));
    values
}

/// Lists the flags that are set before those with their default value.
fn flags_table(flags: &[Flag]) -> Table {
    let mut flags = Vec::from_iter(flags);
    flags.sort_by_key(|flag| (flag.source == FlagSource::Default, &flag.name));

    let rows = flags.into_iter().map(|flag| {
        let source = match flag.source {
            FlagSource::CommandLine => Inline::Text("command line".to_owned()),
            FlagSource::Environment => Inline::Text("environment".to_owned()),
            FlagSource::Default => Inline::Muted("default".to_owned()),
        };
        vec![
            vec![Inline::Code(format!("--{}", flag.name))],
            if flag.value.is_empty() { Line::new() } else { vec![Inline::Code(flag.value.clone())] },
            vec![source],
        ]
    });
    Table {
        id: "flags",
        columns: vec![Column::text("Flag"), Column::text("Value"), Column::text("Source")],
        rows: rows.collect(),
        empty: text("None."),
    }
}

/// Returns a heading with the file's name, and its lines.
fn numbered_lines(file: &SourceFile) -> impl Iterator<Item = Line> {
    let width = file.text.lines().count().to_string().len();
    let lines = file.text.lines().zip(1..).map(move |(line, number): (&str, usize)| {
        vec![Inline::Muted(format!("{number:width$}  ")), Inline::Text(line.to_owned())]
    });

    std::iter::once(vec![Inline::Muted(format!("// {}", file.name))]).chain(lines)
}

/// Renders the requested page of some lines of code.
fn paginated(id: &'static str, lines: impl Iterator<Item = Line>, request: &PageRequest) -> Vec<Part> {
    let requested = request.get("page").parse::<usize>().unwrap_or(1).max(1);

    // Keep one page at a time, so that a number beyond the end selects the last page.
    let mut visible = Vec::new();
    let mut total = 0;
    for line in lines {
        if total / PAGE_SIZE < requested {
            if total % PAGE_SIZE == 0 {
                visible.clear();
            }
            visible.push(line);
        }
        total += 1;
    }

    let mut parts = vec![Part::Code(id, visible)];
    if total > PAGE_SIZE {
        parts.push(Part::Pages(pages(requested.min(total.div_ceil(PAGE_SIZE)), total, PAGE_SIZE, request)));
    }
    parts
}

fn comparison_parts(
    local: &NodeConfiguration,
    other: &NodeConfiguration,
    request: &PageRequest,
) -> Vec<Part> {
    let differences = file_differences(local, other);

    let title = match (differences.is_empty(), local.hash == other.hash) {
        (false, _) => format!("{} and {} run different configurations", local.node, other.node),
        (true, false) => {
            format!("The configurations of {} and {} differ in secrets or file names", local.node, other.node)
        }
        (true, true) => format!("{} and {} run the same configuration", local.node, other.node),
    };
    let details = vec![
        text(format!("{SECRETS_NOTE} The values of environment variables are not compared.")),
        vec![link("/config", "Show this node's configuration")],
    ];
    let mut parts = vec![Part::Summary { title, details }];

    if !differences.is_empty() {
        parts.push(Part::Section("Files", paginated("diff", differences.lines().map(diff_line), request)));
    }

    let rows = differing_flags(&local.flags, &other.flags).into_iter().map(|(name, [local, other])| {
        [format!("--{name}"), local.to_owned(), other.to_owned()].map(|text| vec![Inline::Code(text)]).into()
    });
    let table = Table {
        id: "flags",
        columns: vec![Column::text("Flag"), Column::text("This node"), Column::text("Other node")],
        rows: rows.collect(),
        empty: text("The flags are the same."),
    };
    parts.push(Part::Section("Flags", vec![Part::Table(table)]));
    parts
}

/// Returns the unified diffs of all files that differ.
fn file_differences(local: &NodeConfiguration, other: &NodeConfiguration) -> String {
    let missing = SourceFile { name: "(no such file)".to_owned(), text: String::new() };

    // Nodes may read the same file from different paths, so files without a namesake are paired in order.
    let mut unpaired = other.files.iter().filter(|file| local.files.iter().all(|own| own.name != file.name));
    let mut pairs = Vec::new();
    for own in &local.files {
        let namesake = other.files.iter().find(|file| file.name == own.name);
        pairs.push((own, namesake.or_else(|| unpaired.next()).unwrap_or(&missing)));
    }
    pairs.extend(unpaired.map(|file| (&missing, file)));

    let mut differences = String::new();
    for (own, theirs) in pairs.into_iter().filter(|(own, theirs)| own.text != theirs.text) {
        let own_name = format!("{}: {}", local.node, own.name);
        let their_name = format!("{}: {}", other.node, theirs.name);
        differences += &diff::unified([&own_name, &their_name], &own.text, &theirs.text);
    }
    differences
}

fn diff_line(line: &str) -> Line {
    if ["--- ", "+++ ", "@@ "].iter().any(|header| line.starts_with(header)) {
        return vec![Inline::Muted(line.to_owned())];
    }

    // Added and removed lines are rendered with a sign and a space.
    vec![match line.split_at_checked(1) {
        Some(("+", code)) => Inline::Added(code.to_owned()),
        Some(("-", code)) => Inline::Removed(code.to_owned()),
        _ => Inline::Text(format!(" {line}")),
    }]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestNode;

    fn configuration(node: &str, hash: &str, file: &str, text: &str) -> NodeConfiguration {
        let flags = [("cluster.node-name", node), ("memory.limit", hash)].map(|(name, value)| Flag {
            name: name.into(),
            value: value.into(),
            source: FlagSource::CommandLine,
        });

        NodeConfiguration {
            node: node.into(),
            version: String::new(),
            hash: Some(hash.into()),
            flags: flags.into(),
            files: vec![SourceFile { name: file.into(), text: text.into() }],
        }
    }

    fn compare(local: &NodeConfiguration, other: &NodeConfiguration) -> String {
        let request = PageRequest::new(&"/config".parse().unwrap(), "");
        super::super::text::render(&Page {
            title: String::new(),
            parts: comparison_parts(local, other, &request),
        })
    }

    #[test]
    fn comparison_shows_the_lines_and_flags_that_differ() {
        let local = configuration("a", "1GiB", "/a/config.alloy", "same\nold\n");
        let other = configuration("b", "2GiB", "/b/config.alloy", "same\nnew\n");

        let page = compare(&local, &other);

        assert!(page.starts_with("a and b run different configurations"), "{page}");
        assert!(page.contains("\n  same\n- old \n+ new \n"), "{page}");
        assert!(page.contains("--memory.limit  1GiB") && !page.contains("node-name"), "{page}");
    }

    #[test]
    fn different_hashes_of_equal_text_are_explained() {
        let page = compare(&configuration("a", "1", "f", "xxx"), &configuration("b", "2", "f", "xxx"));

        assert!(page.starts_with("The configurations of a and b differ in secrets"), "{page}");
    }

    #[tokio::test]
    async fn secrets_are_hidden_in_the_configuration_and_its_modules() {
        let node = TestNode::start(
            r#"
            // password = "hunter1"
            declare "writer" {
                argument "login" { }
                prometheus.remote_write "inner" {
                    endpoint {
                        url          = "http://me:hunter2@127.0.0.1:1/write?api_key=hunter3"
                        headers      = { "X-Anything" = "hunter4" }
                        bearer_token = argument.login.value
                    }
                }
            }
            writer "a" { login = "hunter5" }
            "#,
        )
        .await;

        for path in ["/config", "/api/v1/config"] {
            let page = node.get(path).await;
            assert!(
                page.contains("X-Anything") && page.contains("login = ") && !page.contains("hunter"),
                "{page}"
            );
        }
    }

    #[tokio::test]
    async fn long_configuration_is_paginated() {
        let node =
            TestNode::start(&(1..=2_500).map(|line| format!("// line {line}.\n")).collect::<String>()).await;

        assert!(!node.get("/config").await.contains("line 2500."));
        for page in ["2", "99"] {
            let page = node.get(&format!("/config?page={page}")).await;
            assert!(page.contains("line 2500.") && !page.contains("line 1."), "{page}");
        }
    }
}
