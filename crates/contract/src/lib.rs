//! What every component has to keep, tried on its example: it runs, takes new arguments, keeps the last good
//! ones, ends without leaving anything, tells no secret, and shows the queues behind it.
//!
//! The example of `family.name` is `examples/family.name.alloy`: a short block first, later a fuller one of
//! the same component, to which nothing refers. `examples/family.name.broken` has a body that can be read and
//! can't work, for components that may refuse arguments while they run.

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

/// How long a component may take to end; the product allows its components 25 s.
const END: Duration = Duration::from_secs(20);
/// What is looked for where no secret may be.
pub(crate) const MARK: &str = "marked-secret-5b1e";

/// What the checks need beside a component.
pub struct Suite {
    /// All components that examples may use.
    pub families: Families,
    /// What the product offers to components.
    pub services: fn() -> Services,
    /// How long what should happen by itself may take.
    pub patience: Duration,
}

impl Suite {
    /// Tries a component on its example; what it does not keep.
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
        (!told).then(|| format!("an unknown argument in line {line} is not refused there: {found:?}"))
    }

    /// From the short block to the fuller one, to one that can't work, and away.
    fn changes_and_is_removed(&self, example: &Example, broken: Option<&str>) -> Vec<String> {
        let mut findings = Vec::new();
        let world = World::start(self);
        findings.extend(world.load(&example.short).err().map(|error| format!("the short block: {error}")));
        findings.extend(world.load(&example.full).err().map(|error| format!("the fuller block: {error}")));
        findings.extend(world.trouble(&example.id).map(|health| format!("with the fuller block: {health}")));
        if world.is_hidden(&example.id) {
            findings.push("live debugging does not show what comes to it".to_owned());
        }
        if let Some(broken) = broken {
            let before = world.arguments(&example.id);
            // A file that is read with each request may be missing at a start too.
            let fails_start = || World::start(self).load(&example.with_body(broken)).is_err();
            if world.load(&example.with_body(broken)).is_ok() && fails_start() {
                findings.push("arguments that fail a start don't fail the reload".to_owned());
            }
            if world.becomes_unhealthy(&example.id).is_none() {
                findings.push("arguments that can't work don't show in the health".to_owned());
            }
            if world.arguments(&example.id) != before && world.is_gone(&example.id) {
                findings.push("arguments that can't work end the component".to_owned());
            }
            findings.extend(world.load(&example.full).err());
            findings
                .extend(world.trouble(&example.id).map(|health| format!("after good arguments: {health}")));
        }
        findings.extend(world.load("").err());
        findings.extend(world.left_behind().map(|left| format!("after its removal {left}")));
        findings.extend(world.end());
        findings
    }

    fn ends_with_the_process(&self, example: &Example) -> Vec<String> {
        let world = World::start(self);
        let loaded = world.load(&example.full).err();
        loaded.into_iter().chain(world.end()).collect()
    }

    /// What has a receiver and receivers behind it passes questions on to their queues.
    fn shows_its_queues(&self, component: &Registration, example: &Example) -> Option<String> {
        let text = example.sending_to((component.arguments)(), sink::receiver_of)?;
        let world = World::start(self);
        if let Err(error) = world.load(&(text + sink::BLOCK)) {
            return Some(format!("with another receiver: {error}"));
        }
        let exports = world.exports(&example.id)?;
        // One that is not ready yet may have no room of its own, so that only the other way round tells.
        world.collected.set_room(Room::Blocked);
        let told = sink::room_behind(component.name, &exports)?;
        if told != Room::Blocked {
            return Some(format!("its queues are blocked and it says {told:?}: `queues` forgets some"));
        }
        world.collected.set_room(Room::Full);
        (sink::room_behind(component.name, &exports)? == Room::Free)
            .then(|| "its queues are full and it says that there is room: see `Passage`".to_owned())
    }

    fn keeps_secrets(&self, component: &Registration, example: &Example) -> Vec<String> {
        let log = log::captured();
        let texts = secrets::marked((component.arguments)(), example);
        let mut findings = Vec::new();
        for (argument, text) in texts {
            let world = World::start(self);
            let error = world.load(&text).err().unwrap_or_default();
            std::thread::sleep(Duration::from_millis(50)); // let it begin its work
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

/// All values in an object, however deep.
pub(crate) fn each_value(value: &Value, visit: &mut dyn FnMut(&Value)) {
    visit(value);
    if let Some(object) = value.to_object() {
        object.iter().for_each(|(_, value)| each_value(value, visit));
    }
}
