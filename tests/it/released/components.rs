//! The components of a binary with their arguments, blocks and exports, read from its `/reference` pages.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

/// Adds `component NAME`, `block NAME PATH: BLOCK`, `argument NAME PATH: ARGUMENT` and `export NAME: FIELD`.
pub async fn collect_names(api: &str, public_names: &mut BTreeSet<String>) {
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let page = async |path: String| {
        let request = http::Request::get(format!("http://{api}/reference{path}"));
        let response = client.send(request.body(Bytes::new().into()).unwrap()).await.unwrap();
        assert_eq!(response.status(), 200, "{path}");
        String::from_utf8(net::read_body(response, 1 << 20).await.unwrap().to_vec()).unwrap()
    };
    let index = page(String::new()).await;
    for name in first_column(index.lines().skip_while(|line| !line.starts_with("Component"))) {
        public_names.insert(format!("component {name}"));
        let mut blocks = vec![(String::new(), Vec::new())];
        while let Some((path, outer)) = blocks.pop() {
            let text = page(format!("/{name}?block={path}")).await;
            let section = |title| first_column(text.lines().skip_while(move |line| *line != title).skip(1));
            let location = format!("{name} {path}");
            public_names.extend(
                section("Arguments").map(|field| format!("argument {}: {field}", location.trim_end())),
            );
            public_names.extend(section("Exports").map(|field| format!("export {name}: {field}")));
            let nested: Vec<String> = section("Blocks").map(str::to_owned).collect();
            public_names.extend(nested.iter().map(|block| format!("block {}: {block}", location.trim_end())));
            // `stage.match` contains all stages, including itself.
            if nested != outer {
                let inner =
                    |block| (format!("{path}/{block}").trim_start_matches('/').to_owned(), nested.clone());
                blocks.extend(nested.iter().map(inner));
            }
        }
    }
}

/// The first word of each row of a table, without the header.
fn first_column<'a>(table: impl Iterator<Item = &'a str>) -> impl Iterator<Item = &'a str> {
    table.skip(1).take_while(|row| !row.is_empty()).filter_map(|row| row.split(' ').next())
}

/// The text of a file in `tests/released`: one name per line, but `X: a` and `X: b` are joined to `X: a b`.
pub fn format_grouped(names: &BTreeSet<String>) -> String {
    let mut lines: BTreeMap<&str, String> = BTreeMap::new();
    for name in names {
        let (group, member) = name.find(": ").map_or((&**name, ""), |at| name.split_at(at + 1));
        lines.entry(group).or_default().push_str(member);
    }
    lines.iter().map(|(group, members)| format!("{group}{members}\n")).collect()
}

/// The names in a line of [`format_grouped`].
pub fn parse_grouped(line: &str) -> Vec<String> {
    match line.split_once(": ") {
        Some((group, members)) => members.split(' ').map(|member| format!("{group}: {member}")).collect(),
        None => vec![line.to_owned()],
    }
}
