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
#[derive(Clone, Copy, Debug, PartialEq)]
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
    Ok(convert(status, &clock))
}

/// Converts the return value and the result of the system call to base units.
fn convert(status: i32, clock: &libc::timex) -> ClockState {
    let units_per_second = if clock.status & STA_NANO == 0 { 1e6 } else { 1e9 };
    ClockState {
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
    }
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
    use super::*;

    #[test]
    fn local_clock_state_is_plausible() {
        let state = state().unwrap();
        assert!(state.tick > 0.0 && (0.9..1.1).contains(&state.frequency), "{state:?}");
    }

    /// The units and constants are those of adjtimex(2).
    #[test]
    fn each_field_is_converted_from_its_unit() {
        let (_, mut clock) = adjtimex().unwrap();
        clock.offset = -250_000;
        clock.freq = 15_625 << 16;
        clock.maxerror = 16_000_000;
        clock.esterror = 1_500_000;
        clock.status = 0x41;
        clock.constant = 7;
        clock.tick = 10_000;
        clock.ppsfreq = 2 << 16;
        clock.jitter = 125_000;
        clock.shift = 8;
        clock.stabil = 3 << 16;
        clock.jitcnt = 11;
        clock.calcnt = 12;
        clock.errcnt = 13;
        clock.stbcnt = 14;
        clock.tai = 37;

        let in_microseconds = ClockState {
            is_synchronized: false,
            offset: -0.25,
            frequency: 1.015_625,
            max_error: 16.0,
            estimated_error: 1.5,
            status: 65.0,
            constant: 7.0,
            tick: 0.01,
            pps_frequency: 2e-6,
            pps_jitter: 0.125,
            pps_shift: 8.0,
            pps_stability: 3e-6,
            pps_jitter_count: 11.0,
            pps_calibration_count: 12.0,
            pps_error_count: 13.0,
            pps_stability_exceeded_count: 14.0,
            tai_offset: 37.0,
        };
        assert_eq!(convert(libc::TIME_ERROR, &clock), in_microseconds);

        clock.status = libc::STA_NANO;
        let in_nanoseconds = ClockState {
            is_synchronized: true,
            offset: -0.000_25,
            status: 8192.0,
            pps_jitter: 0.000_125,
            ..in_microseconds
        };
        assert_eq!(convert(libc::TIME_OK, &clock), in_nanoseconds);
    }
}
