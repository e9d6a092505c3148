//! The components that each component forwards to, by kind of item.

use std::collections::{HashMap, HashSet};

use component::Receiver;
use model::logs::Logs;
use otlp::Otlp;
use runtime::{ComponentInfo, Controller};
use syntax::{Statement, Value};

/// The name of a kind of item, as in `Signal::ITEMS_BY_KIND`.
pub type ItemKind = &'static str;

/// The families whose `output` block lists separate receivers for each signal.
const FAMILIES_WITH_OUTPUT: [&str; 2] = ["otelcol.", "faro."];

/// A connection to a receiver.
struct Route {
    to: String,
    /// The attribute of the `output` block that lists the receiver. `None` if it gets all kinds.
    attribute: Option<String>,
}

/// The connections between the components that forward data.
pub struct Topology {
    routes: HashMap<String, Vec<Route>>,
    senders: HashMap<String, Vec<String>>,
}

impl Topology {
    /// Reads the connections of the running components.
    pub fn read(controller: &Controller, components: &[ComponentInfo]) -> Self {
        let mut topology = Self { routes: HashMap::new(), senders: HashMap::new() };

        // A custom component only passes receivers to the components inside it.
        let senders = components.iter().filter(|info| info.modules.is_empty() && !info.receivers.is_empty());
        for component in senders {
            let routes = output_routes(controller, component).unwrap_or_else(|| {
                component.receivers.iter().map(|to| Route { to: to.clone(), attribute: None }).collect()
            });

            for route in &routes {
                topology.senders.entry(route.to.clone()).or_default().push(component.id.clone());
            }
            topology.routes.insert(component.id.clone(), routes);
        }

        topology
    }

    /// Whether the component forwards to any receiver.
    pub fn has_receivers(&self, id: &str) -> bool {
        self.routes.contains_key(id)
    }

    /// Whether any component forwards to this one.
    pub fn has_senders(&self, id: &str) -> bool {
        self.senders.contains_key(id)
    }

    /// Iterates over the components to which `id` forwards items of this kind.
    pub fn receivers(&self, id: &str, kind: ItemKind) -> impl Iterator<Item = &str> {
        let routes = self.routes.get(id).into_iter().flatten();
        routes
            .filter(move |route| route.attribute.as_deref().is_none_or(|name| name == output_attribute(kind)))
            .map(|route| &*route.to)
    }

    /// Returns the components that forward directly to `id`.
    pub fn senders(&self, id: &str) -> HashSet<&str> {
        self.senders.get(id).into_iter().flatten().map(String::as_str).collect()
    }

    /// Returns the components whose data can reach `id`.
    pub fn upstream(&self, id: &str) -> HashSet<&str> {
        let mut upstream = HashSet::new();
        let mut pending = Vec::from_iter(self.senders(id));

        while let Some(sender) = pending.pop() {
            if upstream.insert(sender) {
                pending.extend(self.senders(sender));
            }
        }

        upstream
    }
}

/// Returns the attribute of an `output` block that routes this kind of item.
pub fn output_attribute(kind: ItemKind) -> &'static str {
    match kind {
        "spans" => "traces",
        "data points" => "metrics",
        _ => "logs",
    }
}

/// Whether the family of the component with this name lists its receivers in an `output` block.
pub fn has_output_block(name: &str) -> bool {
    FAMILIES_WITH_OUTPUT.iter().any(|family| name.starts_with(family))
}

/// Returns the routes of a component's `output` block, or `None` if it has no such block.
fn output_routes(controller: &Controller, component: &ComponentInfo) -> Option<Vec<Route>> {
    if !has_output_block(&component.name) {
        return None;
    }

    let arguments = controller.arguments(&component.id)?.to_body();
    let output = blocks(&arguments, "output").next()?;

    let mut routes = Vec::new();
    for statement in output {
        let Statement::Attribute { name, value } = statement else { continue };
        let owners = value.as_array().into_iter().flatten().filter_map(owner);
        routes.extend(owners.map(|to| Route { to, attribute: Some(name.clone()) }));
    }
    Some(routes)
}

/// Returns the ID of the component that exports a receiver. `faro.receiver` sends its logs to Loki receivers.
fn owner(receiver: &Value) -> Option<String> {
    match receiver.downcast::<Receiver<Otlp>>() {
        Some(receiver) => Some(receiver.owner().to_owned()),
        None => Some(receiver.downcast::<Receiver<Logs>>()?.owner().to_owned()),
    }
}

/// Iterates over the bodies of the blocks with this name.
pub fn blocks<'a>(body: &'a [Statement], name: &'a str) -> impl Iterator<Item = &'a [Statement]> {
    body.iter().filter(move |statement| statement.name() == name).filter_map(|statement| match statement {
        Statement::Block { body, .. } => Some(&**body),
        Statement::Attribute { .. } => None,
    })
}

/// Returns the value of the attribute with this name.
pub fn attribute<'a>(body: &'a [Statement], name: &str) -> Option<&'a Value> {
    body.iter().filter(|statement| statement.name() == name).find_map(|statement| match statement {
        Statement::Attribute { value, .. } => Some(value),
        Statement::Block { .. } => None,
    })
}
