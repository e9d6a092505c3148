//! Listens for console events and for requests of the service control manager.

use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};
use tokio::sync::Notify;

use super::SignalAction;

static EXIT: Notify = Notify::const_new();
static RELOAD: Notify = Notify::const_new();

/// Delivers `action` to [`Signals::next`]. The request stays pending until that function is called.
pub fn request(action: SignalAction) {
    match action {
        SignalAction::Exit => EXIT.notify_one(),
        SignalAction::Reload => RELOAD.notify_one(),
    }
}

/// The console events and service requests of this process.
pub struct Signals {
    ctrl_c: CtrlC,
    ctrl_break: CtrlBreak,
    close: CtrlClose,
}

impl Signals {
    /// The name of the reload request in logs.
    pub const RELOAD_TRIGGER: &str = "paramchange";

    /// Installs the console handler. Later events are not lost.
    ///
    /// # Errors
    /// The handler cannot be installed.
    pub fn listen() -> std::io::Result<Self> {
        Ok(Self { ctrl_c: ctrl_c()?, ctrl_break: ctrl_break()?, close: ctrl_close()? })
    }

    /// Waits for the next event.
    pub async fn next(&mut self) -> SignalAction {
        tokio::select! {
            () = RELOAD.notified() => SignalAction::Reload,
            () = EXIT.notified() => SignalAction::Exit,
            _ = self.ctrl_c.recv() => SignalAction::Exit,
            _ = self.ctrl_break.recv() => SignalAction::Exit,
            _ = self.close.recv() => SignalAction::Exit,
        }
    }
}
