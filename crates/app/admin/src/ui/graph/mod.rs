//! `/graph`: the data flow between components, from sources on the left to destinations on the right.

mod draw;
mod layout;

use std::collections::{BTreeSet, HashMap};

use runtime::ComponentInfo;

use super::page::{self, Bit, Control, Field, Form, Line, Page, Part, State, Table, count, link, text};
use super::{Asked, component};
use crate::Api;
use draw::{Drawing, MAX_DRAWN, short_rate};

/// With more components than this, modules are collapsed by default.
const MOST_OPEN: usize = 60;

pub(super) async fn page(api: &Api, asked: &Asked) -> Page {
    let made = api.controller.component(asked.get("module")).await;
    let defined = made.and_then(|made| made.definition).as_ref().map(component::defined);
    let (focus, module) = (asked.get("focus"), asked.get("module"));
    let mut all = api.controller.components();
    all.retain(|one| module.is_empty() || is_within(&one.module_id, module));
    let mut modules: HashMap<&str, Vec<&ComponentInfo>> = HashMap::new();
    all.iter().for_each(|one| modules.entry(&one.module_id).or_default().push(one));
    let mut shown = modules.remove(module).unwrap_or_default();
    if !asked.get("only").is_empty() {
        keep_way(&mut shown, focus);
    }
    let open = match asked.get("open") {
        "" if all.len() <= MOST_OPEN => "all",
        open => open,
    };
    let is_open = |id: &str| open == "all" || is_within(open, id) || (focus != id && is_within(focus, id));
    let rates = api.rates.now();
    let mut drawing = Drawing {
        asked,
        rates: &rates,
        states: &states(&all),
        left_out: 0,
        modules: &modules,
        is_open: &is_open,
        drawn: Vec::new(),
        edges: Vec::new(),
    };
    let graph = Part::Graph { svg: drawing.svg(&shown), focus: focus.to_owned() };
    let row = |(from, to): &(&str, &str)| {
        vec![vec![page::component(from)], vec![page::component(to)], text(page::rate(rates.get(*from)))]
    };
    let table = Table {
        id: "edges",
        columns: &["From", "To", "Throughput#"],
        rows: drawing.edges.iter().map(row).collect(),
        empty: text("No component sends data to another."),
    };
    let mut more = vec![subject(module)];
    more.extend(defined);
    if drawing.left_out > 0 {
        let rest = page::number(drawing.left_out as u64);
        let why = format!(
            "{rest} more components exceed the limit of {MAX_DRAWN}. Select a component and hide \
                 unrelated ones."
        );
        more.push(vec![Bit::Bad(why)]);
    }
    more.extend((!modules.is_empty()).then(|| folding(asked, open)));
    let answer = Part::Answer { title: count(drawing.drawn.len(), "component"), more };
    let choices = all.iter().filter(|one| one.module_id == module).chain(drawing.drawn);
    let form = Part::Form(form(choices.map(|one| &*one.id).collect(), asked));
    let table = Part::Section("Connections", vec![Part::Table(table)]);
    Page { title: "Graph".to_owned(), parts: vec![answer, form, graph, table] }
}

/// Whether an ID is `outer`, or that of something inside it.
fn is_within(id: &str, outer: &str) -> bool {
    id.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Keeps the components upstream and downstream of `focus`, or of the module that contains it.
fn keep_way(shown: &mut Vec<&ComponentInfo>, focus: &str) {
    let Some(&focus) = shown.iter().find(|one| is_within(focus, &one.id)) else { return };
    let edges = shown.iter().flat_map(|&from| from.data_flow_edges_to.iter().map(|to| (&*from.id, &**to)));
    let on_way = way(&focus.id, &edges.collect::<Vec<_>>());
    shown.retain(|one| on_way.contains(&*one.id));
}

fn subject(module: &str) -> Line {
    if module.is_empty() {
        return text("Data flows from sources on the left to destinations on the right.");
    }
    vec![
        Bit::Text("Components inside ".to_owned()),
        page::component(owner(module)),
        Bit::Text(". ".to_owned()),
        link("/graph", "Show the top-level graph"),
    ]
}

fn folding(asked: &Asked, open: &str) -> Line {
    match open {
        "all" => vec![link(asked.with("open", "none"), "Collapse modules")],
        _ => vec![
            Bit::Text("Modules are collapsed: click one, or ".to_owned()),
            link(asked.with("open", "all"), "expand all"),
        ],
    }
}

/// Returns the component that created a module. For a `foreach` item, that is the `foreach` block.
pub(super) fn owner(module: &str) -> &str {
    match module.rsplit_once('/') {
        Some((owner, item)) if item.starts_with("foreach_") => owner,
        _ => module,
    }
}

fn form(ids: BTreeSet<&str>, asked: &Asked) -> Form {
    let choices = ids.into_iter().map(|id| (id.to_owned(), id.to_owned()));
    let choices = std::iter::once((String::new(), "all components".to_owned())).chain(choices).collect();
    Form {
        action: None,
        button: "Show",
        fields: vec![
            Field {
                name: "focus",
                label: "Highlight path through",
                value: asked.get("focus").to_owned(),
                control: Control::Choice(choices),
            },
            Field {
                name: "only",
                label: "Hide unrelated",
                value: asked.get("only").to_owned(),
                control: Control::Check,
            },
            Field {
                name: "module",
                label: "",
                value: asked.get("module").to_owned(),
                control: Control::Hidden,
            },
        ],
    }
}

/// Returns a component with everything upstream and downstream of it.
fn way<'a>(id: &'a str, edges: &[(&'a str, &'a str)]) -> BTreeSet<&'a str> {
    let follow = |is_back: bool| {
        let (mut seen, mut next) = (BTreeSet::from([id]), vec![id]);
        while let Some(at) = next.pop() {
            for (from, to) in edges {
                let (near, far) = if is_back { (to, from) } else { (from, to) };
                if *near == at && seen.insert(*far) {
                    next.push(far);
                }
            }
        }
        seen
    };
    if id.is_empty() { BTreeSet::new() } else { &follow(true) | &follow(false) }
}

/// Returns the state of each component. A module is degraded if anything in it is, since it may be collapsed.
fn states(all: &[ComponentInfo]) -> HashMap<&str, State> {
    let mut states: HashMap<_, _> = all.iter().map(|one| (&*one.id, State::from(&one.health))).collect();
    for id in all.iter().filter(|one| one.health.is_flawed).map(|one| &one.id) {
        for (end, _) in id.match_indices('/') {
            states.entry(&id[..end]).and_modify(|state| *state = State::Degraded.min(*state));
        }
    }
    states
}

/// Formats live updates for the graph: one line per component, with its ID, rate, state and symbol.
pub(super) fn figures(api: &Api) -> String {
    let (all, rates) = (api.controller.components(), api.rates.now());
    let states = states(&all);
    let line = |ComponentInfo { id, .. }: &ComponentInfo| {
        let state = states[&**id];
        format!("{id}\t{}\t{}\t{}", short_rate(rates.get(id)), state.word(), draw::sign(state))
    };
    all.iter().map(line).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::{draw::short, *};

    #[test]
    fn path_includes_upstream_and_downstream_components() {
        let edges = [("a", "b"), ("b", "c"), ("x", "c"), ("b", "d")];
        assert_eq!(way("b", &edges), BTreeSet::from(["a", "b", "c", "d"]));
        assert_eq!(way("x", &edges), BTreeSet::from(["x", "c"]));
        assert!(way("", &edges).is_empty());
        assert_eq!((short("abc", 3), short("abcd", 3)), ("abc".to_owned(), "ab…".to_owned()));
    }
}
