//! The `systemd` collector
//! (<https://www.freedesktop.org/software/systemd/man/latest/org.freedesktop.systemd1.html>).

use std::collections::BTreeMap;
use std::io;
use std::time::Instant;

use component::exporter::{Kind, Page};

use super::super::arguments;
use super::super::dbus::{Connection, MessageReader, Object, Value};
use super::super::filter::Filter;
use super::super::host::{Host, invalid_data};

const SYSTEMD: &str = "org.freedesktop.systemd1";
const MANAGER: &str = "/org/freedesktop/systemd1";
const SYSTEM_BUS: &str = "unix:path=/var/run/dbus/system_bus_socket";
/// systemd's private socket, which root can use on a machine without a system bus.
const PRIVATE_SOCKET: &str = "unix:path=/run/systemd/private";
const STATES: [&str; 5] = ["active", "activating", "deactivating", "inactive", "failed"];

/// A unit type, one of its properties, the metric name, the divisor and the help text.
type Property = (&'static str, &'static str, &'static str, f64, &'static str);

const DEFAULT_PROPERTIES: [Property; 4] = [
    (
        "Socket",
        "NAccepted",
        "socket_accepted_connections_total",
        1.0,
        "Total number of connections accepted by the socket.",
    ),
    (
        "Socket",
        "NConnections",
        "socket_current_connections",
        1.0,
        "Current number of connections of the socket.",
    ),
    (
        "Socket",
        "NRefused",
        "socket_refused_connections_total",
        1.0,
        "Total number of connections refused by the socket.",
    ),
    (
        "Timer",
        "LastTriggerUSec",
        "timer_last_trigger_seconds",
        1e6,
        "Unix time at which the timer last triggered.",
    ),
];
const RESTARTS: [Property; 1] =
    [("Service", "NRestarts", "service_restart_total", 1.0, "Total number of service restarts.")];
const TASKS: [Property; 2] = [
    ("Service", "TasksCurrent", "unit_tasks_current", 1.0, "Current number of tasks of the service."),
    ("Service", "TasksMax", "unit_tasks_max", 1.0, "Maximum number of tasks of the service."),
];

pub struct Systemd {
    included: Filter,
    not_excluded: Filter,
    properties: Vec<Property>,
    expose_start_time: bool,
}

struct Unit {
    name: String,
    path: String,
    is_loaded: bool,
    state: String,
}

impl Systemd {
    pub fn new(arguments: &arguments::Systemd) -> Result<Self, String> {
        let anchored = |pattern: &str| format!("^(?:{pattern})$");
        let restarts = RESTARTS.into_iter().filter(|_| arguments.enable_restarts);
        let tasks = TASKS.into_iter().filter(|_| arguments.task_metrics);
        Ok(Self {
            included: Filter::new("systemd > unit_include", &anchored(&arguments.unit_include), "")?,
            not_excluded: Filter::new("systemd > unit_exclude", "", &anchored(&arguments.unit_exclude))?,
            properties: DEFAULT_PROPERTIES.into_iter().chain(restarts).chain(tasks).collect(),
            expose_start_time: arguments.start_time,
        })
    }

    pub fn collect(&mut self, host: &mut Host, out: &mut Page) -> io::Result<()> {
        // Use at most half of the remaining time, so that the other collectors can run.
        let now = Instant::now();
        let deadline = now + host.deadline.saturating_duration_since(now) / 2;
        let env_address = std::env::var("DBUS_SYSTEM_BUS_ADDRESS").ok().filter(|address| !address.is_empty());
        let address = env_address.as_deref().unwrap_or(SYSTEM_BUS);
        let connection = Connection::connect_bus(address, deadline).or_else(|error| match env_address {
            Some(_) => Err(error),
            None => Connection::connect_peer(PRIVATE_SOCKET, deadline).map_err(|_| error),
        });
        connection.and_then(|mut connection| self.query(&mut connection, out)).map_err(|error| {
            let is_missing = error.kind() == io::ErrorKind::NotFound;
            let hint = if is_missing { "; in a container, mount the host's socket at that path" } else { "" };
            let message = format!("failed to query systemd at {address}: {error}{hint}");
            io::Error::other(net::classify(&error).error(message))
        })
    }

    fn query(&mut self, systemd: &mut Connection, out: &mut Page) -> io::Result<()> {
        let manager = Object { owner: SYSTEMD, path: MANAGER };
        let response = systemd.call(&manager, &format!("{SYSTEMD}.Manager"), "ListUnits", &[])?;
        let units = response.map_err(|rejection| invalid_data(&rejection))?.read_structs(Unit::read);
        let units = units.ok_or_else(|| invalid_data("the unit list is truncated"))?;
        let mut counts: BTreeMap<&str, f64> = STATES.into_iter().map(|state| (state, 0.0)).collect();
        units.iter().for_each(|unit| *counts.entry(&unit.state).or_default() += 1.0);
        let family = out.gauge("node_systemd_units", "Number of units in each state.");
        counts.iter().for_each(|(state, count)| family.add(&[("state", state)], *count));
        write_manager_metrics(systemd, out)?;
        for unit in &units {
            if unit.is_loaded && self.included.matches(&unit.name) && self.not_excluded.matches(&unit.name) {
                self.write_unit_metrics(unit, systemd, out)?;
            }
        }
        Ok(())
    }

    fn write_unit_metrics(&self, unit: &Unit, systemd: &mut Connection, out: &mut Page) -> io::Result<()> {
        let name = ("name", &*unit.name);
        let kind = match ["Service", "Mount"].into_iter().find(|kind| unit.has_type(kind)) {
            Some(kind) => text(systemd, &unit.path, kind, "Type")?.unwrap_or_default(),
            None => String::new(),
        };
        let family =
            out.get_or_create("node_systemd_unit_state", "Whether the unit is in this state.", Kind::Gauge);
        for state in STATES {
            family.add(&[name, ("state", state), ("type", &kind)], f64::from(u8::from(unit.state == state)));
        }
        for (kind, key, metric, divisor, help) in
            self.properties.iter().filter(|(kind, ..)| unit.has_type(kind))
        {
            if let Some(value) = number(systemd, &unit.path, kind, key)? {
                // node_exporter exposes `NRefused` as a gauge.
                let is_counter = metric.ends_with("_total") && *key != "NRefused";
                let kind = if is_counter { Kind::Counter } else { Kind::Gauge };
                out.get_or_create(format!("node_systemd_{metric}"), help, kind).add(&[name], value / divisor);
            }
        }
        if self.expose_start_time {
            let start = match &*unit.state {
                "active" => number(systemd, &unit.path, "Unit", "ActiveEnterTimestamp")?,
                _ => Some(0.0),
            };
            let help = "Unix time at which the unit became active, or 0 if it is not active.";
            let family = out.get_or_create("node_systemd_unit_start_time_seconds", help, Kind::Gauge);
            if let Some(start) = start {
                family.add(&[name], start / 1e6);
            }
        }
        Ok(())
    }
}

impl Unit {
    fn read(list: &mut MessageReader) -> Option<Self> {
        let [name, _description, load, state, _sub_state, _followed, path] =
            [(); 7].map(|()| list.read_text());
        let _job = (list.read_u32()?, list.read_text()?, list.read_text()?);
        Some(Self { name: name?, path: path?, is_loaded: load? == "loaded", state: state? })
    }

    fn has_type(&self, kind: &str) -> bool {
        self.name.rsplit_once('.').is_some_and(|(_, suffix)| suffix.eq_ignore_ascii_case(kind))
    }
}

fn write_manager_metrics(systemd: &mut Connection, out: &mut Page) -> io::Result<()> {
    let mut read = |key| text(systemd, MANAGER, "Manager", key);
    // The version looks like `252.22-1~deb12u1` or `systemd 219`.
    let version = read("Version")?.unwrap_or_default();
    let digits = version
        .split(|character: char| !character.is_ascii_digit() && character != '.')
        .find(|part| part.len() >= 3);
    let digits: Vec<&str> = digits.unwrap_or_default().split('.').take(2).collect();
    out.gauge("node_systemd_version", "Major and minor version of systemd.")
        .add(&[("version", &version)], digits.join(".").parse().unwrap_or_default());
    let virtualization = read("Virtualization")?;
    let kind =
        virtualization.as_deref().map_or("unknown", |kind| if kind.is_empty() { "none" } else { kind });
    out.gauge(
        "node_systemd_virtualization_info",
        "Detected virtualization technology. The value is always 1.",
    )
    .add(&[("virtualization_type", kind)], 1.0);
    if let Some(state) = read("SystemState")? {
        out.gauge("node_systemd_system_running", "Whether the system has started, and no unit has failed.")
            .add_unlabeled(f64::from(u8::from(state == "running")));
    }
    Ok(())
}

/// Reads a property. Returns `None` if this systemd version lacks it or the unit no longer exists.
fn property(systemd: &mut Connection, path: &str, kind: &str, key: &str) -> io::Result<Option<Value>> {
    let (object, interface) = (Object { owner: SYSTEMD, path }, format!("{SYSTEMD}.{kind}"));
    let response = systemd.call(&object, "org.freedesktop.DBus.Properties", "Get", &[&interface, key])?;
    Ok(response.ok().and_then(|mut response| response.read_variant()))
}

fn text(systemd: &mut Connection, path: &str, kind: &str, key: &str) -> io::Result<Option<String>> {
    Ok(match property(systemd, path, kind, key)? {
        Some(Value::Text(text)) => Some(text),
        _ => None,
    })
}

/// Reads a numeric property. `u64::MAX` means "not tracked" or "unlimited", and yields `None`.
fn number(systemd: &mut Connection, path: &str, kind: &str, key: &str) -> io::Result<Option<f64>> {
    Ok(match property(systemd, path, kind, key)? {
        Some(Value::Number(number)) if number != u64::MAX => Some(number as f64),
        _ => None,
    })
}
