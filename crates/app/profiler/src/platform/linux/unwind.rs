//! Stack traces of the calling thread, from the unwinder that the standard library links for panics.

use std::ffi::{c_int, c_void};

const CONTINUE: c_int = 0; // _URC_NO_REASON
const STOP: c_int = 5; // _URC_END_OF_STACK

unsafe extern "C" {
    fn _Unwind_Backtrace(
        visit: extern "C" fn(*mut c_void, *mut c_void) -> c_int,
        state: *mut c_void,
    ) -> c_int;
    fn _Unwind_GetIP(context: *mut c_void) -> usize;
}

struct Trace<'a> {
    frames: &'a mut [u64],
    depth: usize,
}

/// Writes the addresses of the active calls to `frames`, innermost first, and returns their number. The
/// unwinder can take the dynamic loader's lock, so this function must not run in a signal handler.
pub fn backtrace(frames: &mut [u64]) -> usize {
    let mut trace = Trace { frames, depth: 0 };
    // SAFETY: `visit` has the required signature, and `trace` outlives the call.
    unsafe { _Unwind_Backtrace(visit, (&raw mut trace).cast()) };
    trace.depth
}

extern "C" fn visit(context: *mut c_void, state: *mut c_void) -> c_int {
    // SAFETY: `state` is the `Trace` of `backtrace`, which does not use it during the call. The unwinder
    // passes a valid context.
    let (trace, return_address) = unsafe { (&mut *state.cast::<Trace<'_>>(), _Unwind_GetIP(context)) };
    // The return address can belong to the next function, but the byte before it is part of the call.
    let Some(address) = return_address.checked_sub(1) else { return STOP };
    let Some(frame) = trace.frames.get_mut(trace.depth) else { return STOP };
    *frame = address as u64;
    trace.depth += 1;
    CONTINUE
}
