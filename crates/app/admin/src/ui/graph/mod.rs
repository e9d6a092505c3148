//! `/graph`: the data flow between components, from sources on the left to backends on the right.

mod draw;
mod layout;

use std::collections::{BTreeSet, HashMap};

use ::component::HealthCause;
use node_state::numbers::{count, number};
use runtime::ComponentInfo;

use super::page::{self, Column, Control, Field, Form, Inline, Line, Page, Part, State, Table, link, text};
use super::{PageRequest, component, findings};
use crate::Api;
use crate::api::problems;
use crate::api::rates::Rate;
use draw::{Drawing, MAX_DRAWN};

/// With more components than this, modules are collapsed by default.
const MAX_EXPANDED_COMPONENTS: usize = 60;

pub(super) async fn page(api: &Api, request: &PageRequest) -> Page {
    let module_component = api.controller.component(request.get("module")).await;
    let definition = module_component
        .and_then(|module_component| module_component.definition)
        .as_ref()
        .map(component::definition_line);
    let (focus, module) = (request.get("focus"), request.get("module"));
    let mut components = api.controller.components();
    components.retain(|info| module.is_empty() || is_within(&info.module_id, module));
    let mut modules: HashMap<&str, Vec<&ComponentInfo>> = HashMap::new();
    components.iter().for_each(|info| modules.entry(&info.module_id).or_default().push(info));
    let mut visible = modules.remove(module).unwrap_or_default();
    if !request.get("only").is_empty() {
        retain_connected(&mut visible, focus);
    }
    let open = match request.get("open") {
        "" if components.len() <= MAX_EXPANDED_COMPONENTS => "all",
        open => open,
    };
    let states = states(api, &components);
    let failing = failing_components(&components, &states);
    let is_expanded = |id: &str| {
        let contains = |inner: &str| inner != id && is_within(inner, id);
        let reveals_failure = open.is_empty() && failing.iter().any(|inner| contains(inner));
        open == "all" || is_within(open, id) || contains(focus) || reveals_failure
    };
    let rates = with_module_rates(api.rates.current(), &components);
    let mut drawing = Drawing {
        request,
        rates: &rates,
        states: &states,
        omitted: 0,
        modules: &modules,
        is_expanded: &is_expanded,
        drawn: Vec::new(),
        edges: Vec::new(),
    };
    let graph = Part::Graph { svg: drawing.svg(&visible), focus: focus.to_owned() };
    let row = |(from, to): &(&str, &str)| {
        vec![vec![page::component(from)], vec![page::component(to)], text(page::rate(rates.get(*from)))]
    };
    let table = Table {
        id: "edges",
        columns: vec![Column::text("From"), Column::text("To"), Column::numeric("Throughput")],
        rows: drawing.edges.iter().map(row).collect(),
        empty: text("No component sends data to another."),
    };
    let mut details = vec![subject(module)];
    details.extend(definition);
    details.extend((!failing.is_empty()).then(|| failure_links(&failing, request)));
    if drawing.omitted > 0 {
        let omitted = number(drawing.omitted as u64);
        let note = format!(
            "{omitted} more components exceed the limit of {MAX_DRAWN}. Select a component and hide \
                 unrelated ones."
        );
        details.push(vec![Inline::Alert(note)]);
    }
    details.extend((!modules.is_empty()).then(|| collapse_links(request, open)));
    let summary = Part::Summary { title: count(drawing.drawn.len(), "component"), details };
    let choices = components.iter().filter(|info| info.module_id == module).chain(drawing.drawn);
    let form = Part::Form(form(choices.map(|info| &*info.id).collect(), request));
    let table = Part::Section("Connections", vec![Part::Table(table)]);
    Page { title: "Graph".to_owned(), parts: vec![summary, form, graph, table] }
}

/// Returns the IDs of the components that have failed, without the modules that only contain one.
fn failing_components(components: &[ComponentInfo], states: &HashMap<&str, State>) -> Vec<String> {
    let is_failing = |info: &&ComponentInfo| {
        matches!(states[&*info.id], State::Unhealthy | State::Exited)
            && info.health.cause != HealthCause::NestedComponent
    };
    components.iter().filter(is_failing).map(|info| info.id.clone()).collect()
}

/// Links to the path through each failing component, because they may not fit into one view.
fn failure_links(failing: &[String], request: &PageRequest) -> Line {
    let to_link =
        |id: &String| Inline::Link { to: request.with("focus", id), text: id.clone(), is_code: true };

    let mut line = vec![Inline::Alert("Failing: ".to_owned())];
    line.extend(findings::component_links(failing, to_link));
    line
}

/// Whether an ID is `outer`, or that of something inside it.
fn is_within(id: &str, outer: &str) -> bool {
    id.strip_prefix(outer).is_some_and(|omitted| omitted.is_empty() || omitted.starts_with('/'))
}

/// Keeps the components upstream and downstream of `focus`, or of the module that contains it.
fn retain_connected(visible: &mut Vec<&ComponentInfo>, focus: &str) {
    let Some(&focus) = visible.iter().find(|info| is_within(focus, &info.id)) else { return };
    let edges = visible.iter().flat_map(|&from| from.data_flow_edges_to.iter().map(|to| (&*from.id, &**to)));
    let connected = connected_to(&focus.id, &edges.collect::<Vec<_>>());
    visible.retain(|info| connected.contains(&*info.id));
}

fn subject(module: &str) -> Line {
    if module.is_empty() {
        return text("Data flows from sources on the left to backends on the right.");
    }
    vec![
        Inline::Text("Components inside ".to_owned()),
        page::component(owner(module)),
        Inline::Text(". ".to_owned()),
        link("/graph", "Show the top-level graph"),
    ]
}

fn collapse_links(request: &PageRequest, open: &str) -> Line {
    match open {
        "all" => vec![link(request.with("open", "none"), "Collapse modules")],
        _ => vec![
            Inline::Text("Modules are collapsed: click one, or ".to_owned()),
            link(request.with("open", "all"), "expand all"),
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

fn form(ids: BTreeSet<&str>, request: &PageRequest) -> Form {
    let choices = ids.into_iter().map(|id| (id.to_owned(), id.to_owned()));
    let choices = std::iter::once((String::new(), "all components".to_owned())).chain(choices).collect();
    Form {
        action: None,
        button: "Show",
        fields: vec![
            Field {
                name: "focus",
                label: "Highlight path through",
                value: request.get("focus").to_owned(),
                control: Control::Select(choices),
            },
            Field {
                name: "only",
                label: "Hide unrelated",
                value: request.get("only").to_owned(),
                control: Control::Checkbox,
            },
            Field {
                name: "module",
                label: "",
                value: request.get("module").to_owned(),
                control: Control::Hidden,
            },
        ],
    }
}

/// Returns a component with everything upstream and downstream of it.
fn connected_to<'a>(id: &'a str, edges: &[(&'a str, &'a str)]) -> BTreeSet<&'a str> {
    if id.is_empty() {
        return BTreeSet::new();
    }

    let reversed: Vec<_> = edges.iter().map(|&(from, to)| (to, from)).collect();
    &reachable_from(id, edges) | &reachable_from(id, &reversed)
}

/// Returns a component with everything that the edges lead to from it.
fn reachable_from<'a>(id: &'a str, edges: &[(&'a str, &'a str)]) -> BTreeSet<&'a str> {
    let mut visited = BTreeSet::from([id]);
    let mut next = vec![id];
    while let Some(current) = next.pop() {
        for &(from, to) in edges {
            if from == current && visited.insert(to) {
                next.push(to);
            }
        }
    }
    visited
}

/// Returns the state of each component. A module is degraded if anything in it is, since it may be collapsed.
fn states<'a>(api: &Api, components: &'a [ComponentInfo]) -> HashMap<&'a str, State> {
    let mut states: HashMap<_, _> =
        components.iter().map(|info| (&*info.id, State::from(&info.health))).collect();
    for id in components.iter().filter(|info| info.health.is_degraded).map(|info| &info.id) {
        for (end, _) in id.match_indices('/') {
            states.entry(&id[..end]).and_modify(|state| *state = State::Degraded.min(*state));
        }
    }

    // The overview counts a degradation that loses data as a problem, not as a warning.
    for problem in problems::local_problems(api).iter().filter(|problem| !problem.is_warning()) {
        if let Some(state) = problem.component.as_deref().and_then(|id| states.get_mut(id))
            && *state != State::Exited
        {
            *state = State::Unhealthy;
        }
    }
    states
}

/// Adds the rate of each module, which is that of the components in it that send out of it.
fn with_module_rates(
    mut rates: HashMap<String, Vec<Rate>>,
    components: &[ComponentInfo],
) -> HashMap<String, Vec<Rate>> {
    for info in components.iter().filter(|info| info.modules.is_empty()) {
        let own = rates.get(&info.id).cloned().unwrap_or_default();
        let modules = info.id.match_indices('/').map(|(end, _)| &info.id[..end]);

        for module in modules.filter(|module| info.receivers.iter().any(|to| !is_within(to, module))) {
            let totals = rates.entry(module.to_owned()).or_default();
            for rate in &own {
                match totals.iter_mut().find(|total| total.items == rate.items) {
                    Some(total) => total.per_second += rate.per_second,
                    None => totals.push(*rate),
                }
            }
        }
    }
    rates
}

#[cfg(test)]
mod tests {
    use super::{draw::truncate, *};

    #[test]
    fn path_includes_upstream_and_downstream_components() {
        let edges = [("a", "b"), ("b", "c"), ("x", "c"), ("b", "d")];
        assert_eq!(connected_to("b", &edges), BTreeSet::from(["a", "b", "c", "d"]));
        assert_eq!(connected_to("x", &edges), BTreeSet::from(["x", "c"]));
        assert!(connected_to("", &edges).is_empty());
    }

    #[test]
    fn shortened_names_keep_their_distinct_ends() {
        let names = ["annotation_autodiscovery_pods", "annotation_autodiscovery_https", "pods"];

        assert_eq!(
            names.map(|name| truncate(name, 18)),
            ["annota…covery_pods", "annota…overy_https", "pods"]
        );
    }
}
