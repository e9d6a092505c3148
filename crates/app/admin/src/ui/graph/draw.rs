//! Renders a graph as SVG, with boxes as links. An expanded module is a frame around its own graph.

use std::collections::HashMap;

use runtime::ComponentInfo;

use super::layout::{BOX, Item, layout};
use crate::api::rates::Rate;
use crate::ui::PageRequest;
use crate::ui::html::Escaped;
use crate::ui::page::State;

/// Characters that fit into a box.
const MAX_LABEL_CHARS: usize = 18;
const MAX_NAME_CHARS: usize = 25;
/// The margin around the graph and inside a frame.
const MARGIN: f64 = 12.0;
/// The maximum number of boxes. Larger graphs are unreadable.
pub(super) const MAX_DRAWN: usize = 500;

/// The inputs of a drawing, and a record of what was drawn.
pub(super) struct Drawing<'a> {
    pub request: &'a PageRequest,
    pub rates: &'a HashMap<String, Vec<Rate>>,
    pub states: &'a HashMap<&'a str, State>,
    /// The components of each module.
    pub modules: &'a HashMap<&'a str, Vec<&'a ComponentInfo>>,
    pub is_expanded: &'a dyn Fn(&str) -> bool,
    pub drawn: Vec<&'a ComponentInfo>,
    pub edges: Vec<(&'a str, &'a str)>,
    /// The number of components omitted because of the limit.
    pub omitted: usize,
}

/// Elements, and their width and height.
type Shape = (String, (f64, f64));

impl<'a> Drawing<'a> {
    pub fn svg(&mut self, components: &[&'a ComponentInfo]) -> String {
        let (contents, (width, height)) = self.graph(components);
        let (width, height) = (width + 2.0 * MARGIN, height + 2.0 * MARGIN);
        format!(
            "<svg width=\"{width:.0}\" height=\"{height:.0}\" viewBox=\"-{MARGIN} -{MARGIN} {width:.0} {height:.0}\">{contents}</svg>"
        )
    }

    fn graph(&mut self, components: &[&'a ComponentInfo]) -> Shape {
        let (components, omitted_components) =
            components.split_at(components.len().min(MAX_DRAWN - self.drawn.len()));
        self.omitted += omitted_components.len();
        let index_by_id: HashMap<&str, usize> =
            components.iter().enumerate().map(|(index, component)| (&*component.id, index)).collect();
        let mut edges = Vec::new();
        for (from, component) in components.iter().enumerate() {
            edges.extend(
                component.data_flow_edges_to.iter().filter_map(|to| Some((from, *index_by_id.get(&**to)?))),
            );
        }
        edges.sort_unstable();
        self.drawn.extend(components);
        self.edges.extend(edges.iter().map(|(from, to)| (&*components[*from].id, &*components[*to].id)));
        let (shapes, sizes): (Vec<_>, Vec<_>) =
            components.iter().map(|component| self.shape(component)).unzip();
        let layout = layout(&sizes, &edges);
        let lines =
            layout.lines.iter().map(|(from, to)| line(&layout.items[*from], &layout.items[*to], components));
        let mut out: String = lines.collect();
        for item in layout.items.iter().filter(|item| !item.is_bend) {
            out += &translate(item.x, item.y, &shapes[item.node]);
            if edges.binary_search_by_key(&item.node, |(from, _)| *from).is_ok() {
                out += &self.rate(components[item.node], item);
            }
        }
        (out, (layout.width, layout.height))
    }

    fn shape(&mut self, component: &ComponentInfo) -> Shape {
        let page = format!("/component/{}", component.id);
        let modules = component.modules.iter().filter_map(|module| self.modules.get(&**module));
        let contents: Vec<_> = modules.flatten().copied().collect();
        if contents.is_empty() {
            return (self.node(component, "node", &page), BOX);
        }
        if !(self.is_expanded)(&component.id) || self.drawn.len() == MAX_DRAWN {
            return (self.node(component, "node module", &self.request.with("open", &component.id)), BOX);
        }
        let (graph, (width, height)) = self.graph(&contents);
        let (width, height) = (width + 2.0 * MARGIN, BOX.1 + MARGIN + height);
        let frame = format!("<rect class=\"frame\" width=\"{width:.0}\" height=\"{height:.0}\" rx=\"4\"/>");
        let title = self.node(component, "node title", &page);
        (frame + &title + &translate(MARGIN, BOX.1 + MARGIN, &graph), (width, height))
    }

    fn node(&self, component: &ComponentInfo, class: &str, link: &str) -> String {
        let state = self.states[&*component.id];
        let (symbol, state) = (symbol(state), state.name());
        let label = component.label.as_deref().unwrap_or(&component.name);
        // The instances of a `foreach` share a label, so add the item.
        let item = component.module_id.rsplit_once("/foreach_").filter(|(_, item)| !item.contains('/'));
        let label = item.map_or(label.to_owned(), |(_, item)| format!("{label} {item}"));
        format!(
            "<a href=\"{}{}\" id=\"node-{id}\" data-id=\"{id}\" class=\"{class} {state}\"><title>{id}</title><rect width=\"{}\" height=\"{}\" rx=\"4\"/>\
             <text class=\"label\" x=\"10\" y=\"16\"><tspan class=\"sign\">{symbol}</tspan>{}</text><text x=\"10\" y=\"31\">{}</text></a>",
            Escaped(&self.request.base),
            Escaped(link),
            BOX.0,
            BOX.1,
            Escaped(&truncate(&label, MAX_LABEL_CHARS)),
            Escaped(&truncate(&component.name, MAX_NAME_CHARS)),
            id = Escaped(&component.id),
        )
    }

    fn rate(&self, component: &ComponentInfo, item: &Item) -> String {
        let (x, y) = (item.x + item.size.0 + 5.0, item.middle() - 4.0);
        let rate = short_rate(self.rates.get(&component.id));
        format!(
            "<text class=\"rate\" data-id=\"{}\" x=\"{x:.0}\" y=\"{y:.0}\">{rate}</text>",
            Escaped(&component.id)
        )
    }
}

fn line(from: &Item, to: &Item, components: &[&ComponentInfo]) -> String {
    let id = |item: &Item| {
        let id = Escaped(&components[item.node].id);
        if item.is_bend { format!("{id}@{:.0}", item.x) } else { id.to_string() }
    };
    let (start_x, curve_x) = (from.x + from.size.0, from.x + from.layer_width);
    let middle = (curve_x + to.x) / 2.0;
    format!(
        "<path class=\"edge\" data-from=\"{}\" data-to=\"{}\" d=\"M{start_x:.0},{y:.0}H{curve_x:.0}C{middle:.0},{y:.0} {middle:.0},{end:.0} {:.0},{end:.0}\"/>",
        id(from),
        id(to),
        to.x,
        y = from.middle(),
        end = to.middle(),
    )
}

fn translate(x: f64, y: f64, elements: &str) -> String {
    format!("<g transform=\"translate({x:.0},{y:.0})\">{elements}</g>")
}

/// Returns a symbol for a state, so that color is not the only indicator.
fn symbol(state: State) -> &'static str {
    match state {
        State::Unhealthy | State::Exited => "✕ ",
        State::Degraded => "▲ ",
        State::Unknown | State::Healthy => "",
    }
}

/// Sums all kinds of items, because an edge has space for only one rate.
fn short_rate(rates: Option<&Vec<Rate>>) -> String {
    let sum = rates.into_iter().flatten().map(|rate| rate.per_second).reduce(|a, b| a + b);
    sum.map(|per_second| Rate { items: "", per_second }.format_short()).unwrap_or_default()
}

/// Shortens a name in the middle. Related names usually share their start and differ at the end.
pub(super) fn truncate(text: &str, max_chars: usize) -> String {
    let length = text.chars().count();
    if length <= max_chars {
        return text.to_owned();
    }

    let head = max_chars / 3;
    let tail = max_chars - head - 1;
    text.chars().take(head).chain(['…']).chain(text.chars().skip(length - tail)).collect()
}
