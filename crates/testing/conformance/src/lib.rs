//! The conformance suite that every component must pass on its example configuration.
//!
//! A component must run, apply new arguments, keep the last good ones after an error, stop without leaks,
//! never expose a secret, and report the queues downstream of it.
//!
//! The example for `family.name` is `examples/family.name.alloy`. It contains a short block, followed by a
//! fuller block of the same component that nothing references. For components that can reject arguments at
//! run time, `examples/family.name.broken` contains a body that is well-formed but unusable.

mod edit;
mod log;
mod matrix;
mod running;
mod secrets;
mod sink;
mod world;

use std::time::Duration;

use component::{Registration, Services};
use edit::Example;
pub use matrix::Writer;
use model::flow::Room;
pub use running::Running;
use runtime::Families;
use syntax::Value;
use world::World;

/// How long a component may take to stop. The application allows 25 s.
const END: Duration = Duration::from_secs(20);
/// The marker value of secrets, which must not appear in any output.
pub(crate) const MARK: &str = "marked-secret-5b1e";

/// The environment that the checks run in.
pub struct Suite {
    /// All components that examples may use.
    pub families: Families,
    /// Creates the shared services for components.
    pub services: fn() -> Services,
    /// The timeout for asynchronous effects.
    pub patience: Duration,
}

impl Suite {
    /// Checks a component against its example and returns the violations.
    #[must_use]
    pub fn check(&self, component: &Registration, example: &str, broken: Option<&str>) -> Vec<String> {
        let example = match Example::read(component.name, example) {
            Ok(example) => example,
            Err(problem) => return vec![problem],
        };
        let mut findings = Vec::new();
        findings.extend(self.refuses_unknown_arguments(&example));
        findings.extend(self.changes_and_is_removed(&example, broken));
        findings.extend(self.ends_with_the_process(&example));
        findings.extend(self.shows_its_queues(component, &example));
        findings.extend(self.keeps_secrets(component, &example));
        findings
    }

    fn refuses_unknown_arguments(&self, example: &Example) -> Option<String> {
        let (text, line) = example.with_unknown_argument("no_such_argument");
        let found = world::validate(self, &text);
        let wanted = format!(":{line}:");
        let told = found.iter().any(|told| told.contains(&wanted) && told.contains("no_such_argument"));
        (!told).then(|| format!("an unknown argument on line {line} is not reported at that line: {found:?}"))
    }

    /// Loads the short block, the fuller block and the broken body in turn, then removes the component.
    fn changes_and_is_removed(&self, example: &Example, broken: Option<&str>) -> Vec<String> {
        let mut findings = Vec::new();
        let world = World::start(self);
        findings.extend(world.load(&example.short).err().map(|error| format!("the short block: {error}")));
        findings.extend(world.load(&example.full).err().map(|error| format!("the full block: {error}")));
        findings.extend(world.trouble(&example.id).map(|health| format!("with the full block: {health}")));
        if world.is_hidden(&example.id) {
            findings.push("live debugging does not show the component's input".to_owned());
        }
        if let Some(broken) = broken {
            let before = world.arguments(&example.id);
            // A file that is read per request may be missing without failing a start either.
            let fails_start = || World::start(self).load(&example.with_body(broken)).is_err();
            if world.load(&example.with_body(broken)).is_ok() && fails_start() {
                findings.push("arguments that fail at startup do not fail the reload".to_owned());
            }
            if world.becomes_unhealthy(&example.id).is_none() {
                findings.push("unusable arguments are not reported in the health".to_owned());
            }
            if world.arguments(&example.id) != before && world.is_gone(&example.id) {
                findings.push("unusable arguments stop the component".to_owned());
            }
            findings.extend(world.load(&example.full).err());
            findings.extend(
                world.trouble(&example.id).map(|health| format!("after restoring valid arguments: {health}")),
            );
        }
        findings.extend(world.load("").err());
        findings.extend(world.left_behind().map(|left| format!("after removal, {left}")));
        findings.extend(world.end());
        findings
    }

    fn ends_with_the_process(&self, example: &Example) -> Vec<String> {
        let world = World::start(self);
        let loaded = world.load(&example.full).err();
        loaded.into_iter().chain(world.end()).collect()
    }

    /// Checks that a component which forwards data reports the capacity of its downstream queues.
    fn shows_its_queues(&self, component: &Registration, example: &Example) -> Option<String> {
        let text = example.sending_to((component.arguments)(), sink::receiver_of)?;
        let world = World::start(self);
        if let Err(error) = world.load(&(text + sink::BLOCK)) {
            return Some(format!("with another receiver: {error}"));
        }
        let exports = world.exports(&example.id)?;
        // A component that is not ready may have no capacity itself, so only the absence of capacity is
        // tested.
        world.collected.set_room(Room::Blocked);
        let told = sink::room_behind(component.name, &exports)?;
        if told != Room::Blocked {
            return Some(format!(
                "downstream queues are blocked but the component reports {told:?}: `queues` omits some"
            ));
        }
        world.collected.set_room(Room::Full);
        (sink::room_behind(component.name, &exports)? == Room::Free).then(|| {
            "downstream queues are full but the component reports available capacity: see \
                 `TransientBuffer`"
                .to_owned()
        })
    }

    fn keeps_secrets(&self, component: &Registration, example: &Example) -> Vec<String> {
        let log = log::captured();
        let texts = secrets::marked((component.arguments)(), example);
        let mut findings = Vec::new();
        for (argument, text) in texts {
            let world = World::start(self);
            let error = world.load(&text).err().unwrap_or_default();
            std::thread::sleep(Duration::from_millis(50)); // let the component start its work
            let places = [("an error", error), ("the API", world.shown()), ("the log", log.take())];
            let told = places.iter().find(|(_, text)| text.contains(MARK));
            findings.extend(told.map(|(place, text)| {
                let line = text.lines().find(|line| line.contains(MARK)).unwrap_or_default();
                format!("the secret {argument} is readable in {place}: {line:.300}")
            }));
            findings.extend(world.end());
        }
        findings
    }
}

/// Visits every value in an object, recursively.
pub(crate) fn each_value(value: &Value, visit: &mut dyn FnMut(&Value)) {
    visit(value);
    if let Some(object) = value.to_object() {
        object.iter().for_each(|(_, value)| each_value(value, visit));
    }
}
