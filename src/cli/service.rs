//! `collector service`: runs `run` or `join` under the Windows service control manager.
//!
//! The manager calls plain functions on its own threads, so they share their state through statics.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::Args;
use parking_lot::Mutex;
use windows_service::service::{
    ServiceControl, ServiceControlAccept, ServiceExitCode, ServiceState, ServiceStatus, ServiceType,
};
use windows_service::service_control_handler::{self, ServiceControlHandlerResult, ServiceStatusHandle};
use windows_service::service_dispatcher;

use super::{Command, print_stderr};
use crate::shutdown::SignalAction;
use crate::shutdown::windows::request;

/// Windows ignores the name of a service that has its own process, so users can register any name.
const NAME: &str = "collector";
const LOG_FILE: &str = "collector.log";
/// Covers the handover and flush deadlines.
const STOP_WAIT_HINT: Duration = Duration::from_secs(30);
/// `ERROR_FAILED_SERVICE_CONTROLLER_CONNECT`: the service control manager did not start this process.
const NOT_A_SERVICE: i32 = 1063;
/// `ERROR_OPEN_FAILED`, reported if the directory or the log file cannot be opened.
const OPEN_FAILED: u32 = 110;
const USAGE_EXIT_CODE: u8 = 2;

static SERVICE: OnceLock<Service> = OnceLock::new();
/// `None` before the service is registered and after it has stopped.
static STATUS: Mutex<Option<ServiceStatusHandle>> = Mutex::new(None);

#[derive(Args)]
pub struct Service {
    /// Working directory, which contains collector.log and is the base of relative paths
    #[arg(long, value_name = "DIR")]
    directory: PathBuf,
    /// `run` or `join`, with its flags and configuration
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, required = true)]
    command: Vec<OsString>,
}

impl Service {
    /// Blocks until the service has stopped. Its exit code is reported to the service control manager.
    pub fn execute(self) -> Result<ExitCode> {
        SERVICE.get_or_init(|| self);
        match service_dispatcher::start(NAME, service_main) {
            Ok(()) => Ok(ExitCode::SUCCESS),
            Err(windows_service::Error::Winapi(error)) if error.raw_os_error() == Some(NOT_A_SERVICE) => {
                bail!(
                    "`collector service` must be started by the service control manager; register it with \
                     `sc create`, or use `collector run` in a console"
                )
            }
            Err(error) => Err(error).context("failed to connect to the service control manager"),
        }
    }

    /// A service starts in the system directory and has no stderr.
    fn enter_directory(&self) -> std::io::Result<()> {
        std::env::set_current_dir(&self.directory)?;
        self_telemetry::logging::stderr::redirect(&std::path::absolute(LOG_FILE)?)
    }

    /// Parses the command only now, so that usage errors reach the log file.
    fn run_command(&self) -> ExitCode {
        let arguments = std::iter::once(OsString::from(NAME)).chain(self.command.iter().cloned());
        match super::parse(arguments.collect()) {
            Ok(cli) if matches!(cli.command, Command::Run(_) | Command::Join(_)) => {
                return super::execute(cli);
            }
            Ok(_) => print_stderr("Error: the command of a service must be `run` or `join`"),
            Err(error) => print_stderr(error),
        }
        ExitCode::from(USAGE_EXIT_CODE)
    }
}

/// The parameters of `sc start` are ignored, because they do not apply to automatic starts.
extern "system" fn service_main(_count: u32, _parameters: *mut *mut u16) {
    let (Some(service), Ok(handle)) =
        (SERVICE.get(), service_control_handler::register(NAME, handle_control))
    else {
        // No status can be reported without a handle. The manager logs the unexpected exit.
        std::process::exit(1);
    };
    *STATUS.lock() = Some(handle);
    if service.enter_directory().is_err() {
        return report(ServiceState::Stopped, ServiceExitCode::Win32(OPEN_FAILED));
    }
    report(ServiceState::Running, ServiceExitCode::NO_ERROR);
    let code = super::with_main_stack(move || service.run_command());
    report(ServiceState::Stopped, service_exit_code(code));
}

fn service_exit_code(code: ExitCode) -> ServiceExitCode {
    // `ExitCode` does not expose its number.
    match (0..=u8::MAX).find(|number| ExitCode::from(*number) == code).unwrap_or(1) {
        0 => ServiceExitCode::NO_ERROR,
        number => ServiceExitCode::ServiceSpecific(number.into()),
    }
}

/// This must not become a closure with state: `windows_service` frees the handler at the first stop request,
/// although more requests can follow.
fn handle_control(control: ServiceControl) -> ServiceControlHandlerResult {
    match control {
        ServiceControl::Stop | ServiceControl::Preshutdown | ServiceControl::Shutdown => {
            report(ServiceState::StopPending, ServiceExitCode::NO_ERROR);
            request(SignalAction::Exit);
        }
        ServiceControl::ParamChange => request(SignalAction::Reload),
        ServiceControl::Interrogate => {}
        _ => return ServiceControlHandlerResult::NotImplemented,
    }
    ServiceControlHandlerResult::NoError
}

fn report(state: ServiceState, exit_code: ServiceExitCode) {
    // The lock keeps a concurrent stop request from overwriting the final state.
    let mut status = STATUS.lock();
    let Some(handle) = *status else { return };
    let controls_accepted = if state == ServiceState::Running {
        // Windows waits longer after `PRESHUTDOWN` than after `SHUTDOWN`.
        ServiceControlAccept::STOP
            | ServiceControlAccept::PRESHUTDOWN
            | ServiceControlAccept::SHUTDOWN
            | ServiceControlAccept::PARAM_CHANGE
    } else {
        ServiceControlAccept::empty()
    };
    let result = handle.set_service_status(ServiceStatus {
        service_type: ServiceType::OWN_PROCESS,
        current_state: state,
        controls_accepted,
        exit_code,
        checkpoint: u32::from(state == ServiceState::StopPending),
        wait_hint: if state == ServiceState::StopPending { STOP_WAIT_HINT } else { Duration::ZERO },
        process_id: None,
    });
    if let Err(error) = result {
        print_stderr(format_args!("Warning: failed to report the service status: {error:?}"));
    }
    if state == ServiceState::Stopped {
        *status = None;
    }
}
