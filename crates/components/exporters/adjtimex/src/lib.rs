//! Reads the kernel's clock synchronization state with `adjtimex(2)`, without changing it
//! (<https://man7.org/linux/man-pages/man2/adjtimex.2.html>).

#![cfg(target_os = "linux")]

use std::io;

/// The return value for an unsynchronized clock.
const TIME_ERROR: i32 = 5;
/// The status bit that indicates that times are in nanoseconds.
const STA_NANO: i32 = 0x2000;
/// Frequencies are in parts per million, with 16 fractional bits.
const FREQUENCY_SCALE: f64 = 1e6 * 65536.0;

/// The state of the kernel clock, in seconds and hertz.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)] // the fields of the manual page, spelled out
pub struct ClockState {
    pub is_synchronized: bool,
    pub offset: f64,
    pub frequency: f64,
    pub max_error: f64,
    pub estimated_error: f64,
    pub status: f64,
    pub constant: f64,
    pub tick: f64,
    pub pps_frequency: f64,
    pub pps_jitter: f64,
    pub pps_shift: f64,
    pub pps_stability: f64,
    pub pps_jitter_count: f64,
    pub pps_calibration_count: f64,
    pub pps_error_count: f64,
    pub pps_stability_exceeded_count: f64,
    pub tai_offset: f64,
}

/// Reads the clock state from the kernel.
///
/// # Errors
/// Returns an error if the system call is not permitted, as in some containers.
pub fn state() -> io::Result<ClockState> {
    let (status, clock) = adjtimex()?;
    let units_per_second = if clock.status & STA_NANO == 0 { 1e6 } else { 1e9 };
    Ok(ClockState {
        is_synchronized: status != TIME_ERROR,
        offset: clock.offset as f64 / units_per_second,
        frequency: 1.0 + clock.freq as f64 / FREQUENCY_SCALE,
        max_error: clock.maxerror as f64 / 1e6,
        estimated_error: clock.esterror as f64 / 1e6,
        status: f64::from(clock.status),
        constant: clock.constant as f64,
        tick: clock.tick as f64 / 1e6,
        pps_frequency: clock.ppsfreq as f64 / FREQUENCY_SCALE,
        pps_jitter: clock.jitter as f64 / units_per_second,
        pps_shift: f64::from(clock.shift),
        pps_stability: clock.stabil as f64 / FREQUENCY_SCALE,
        pps_jitter_count: clock.jitcnt as f64,
        pps_calibration_count: clock.calcnt as f64,
        pps_error_count: clock.errcnt as f64,
        pps_stability_exceeded_count: clock.stbcnt as f64,
        tai_offset: f64::from(clock.tai),
    })
}

#[allow(unsafe_code)]
fn adjtimex() -> io::Result<(i32, libc::timex)> {
    // SAFETY: all fields are integers, for which zero is valid. With `modes` 0, the call changes nothing.
    let mut clock: libc::timex = unsafe { std::mem::zeroed() };
    // SAFETY: the kernel writes into the struct that is passed, which lives until the call ends.
    match unsafe { libc::adjtimex(&raw mut clock) } {
        -1 => Err(io::Error::last_os_error()),
        status => Ok((status, clock)),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn local_clock_state_is_plausible() {
        let state = super::state().unwrap();
        assert!(state.tick > 0.0 && (0.9..1.1).contains(&state.frequency), "{state:?}");
    }
}
