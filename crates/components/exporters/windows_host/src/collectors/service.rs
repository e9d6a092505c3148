//! The `service` collector: state, configuration and process of each service.

use std::time::UNIX_EPOCH;

use super::{Collector, NameFilter};
use crate::host::Service;
use crate::report::StateSet;
use crate::{Host, Metric, Report};

const INFO: Metric = Metric::gauge("windows_service_info", "Describes the service. Always 1.");
const STATE: Metric = Metric::gauge("windows_service_state", "Whether the service is in this state.");
const START_MODE: Metric =
    Metric::gauge("windows_service_start_mode", "Whether the service has this start mode.");
const PROCESS: Metric =
    Metric::gauge("windows_service_process", "Unix time at which the service's process started.");

/// See <https://learn.microsoft.com/windows/win32/api/winsvc/ns-winsvc-service_status_process>.
const STATES: StateSet<u32> = StateSet {
    label: "state",
    values: &[
        (1, "stopped"),
        (2, "start pending"),
        (3, "stop pending"),
        (4, "running"),
        (5, "continue pending"),
        (6, "pause pending"),
        (7, "paused"),
    ],
};

/// See <https://learn.microsoft.com/windows/win32/api/winsvc/ns-winsvc-query_service_configw>.
const START_MODES: StateSet<u32> = StateSet {
    label: "start_mode",
    values: &[(0, "boot"), (1, "system"), (2, "auto"), (3, "manual"), (4, "disabled")],
};

/// The `service` collector.
pub struct Services {
    /// Selects services by name.
    pub filter: NameFilter,
}

impl Collector for Services {
    fn collect(&mut self, host: &mut dyn Host, report: &mut Report) {
        for service in report.check("the services", host.services(&self.filter)).unwrap_or_default() {
            write(&service, report);
        }
    }
}

fn write(service: &Service, report: &mut Report) {
    let name = ("name", &*service.name);
    report.add_states(STATE, name, &STATES, service.state);

    if let Some(config) = &service.config {
        let labels = [
            name,
            ("display_name", &config.display_name),
            ("run_as", &config.account),
            ("path_name", &config.command),
        ];
        report.add(INFO, &labels, 1.0);
        report.add_states(START_MODE, name, &START_MODES, config.start_type);
    }

    if let Some(process) = service.process
        && let Ok(started) = process.started.duration_since(UNIX_EPOCH)
    {
        report.add(PROCESS, &[name, ("process_id", &process.id.to_string())], started.as_secs() as f64);
    }
}
