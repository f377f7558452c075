//! Clocks, randomness, and what a process learns about itself.

use super::buffer;
use crate::call::Call;
use libc::{rlimit64, timespec, utsname};
use std::ffi::{c_char, c_int, c_uint, c_void};
use std::time::Duration;

/// Reading a clock takes this long, so that no duration is zero, and a loop that only reads it ends.
const CLOCK_READ: Duration = Duration::from_nanos(100);

/// The limit of every resource, such as that of open files.
const RESOURCE_LIMIT: u64 = 1 << 16;

pub(super) fn fill_randomly(call: &mut Call, buffer: &mut [u8]) {
    for part in buffer.chunks_mut(size_of::<u64>()) {
        part.copy_from_slice(&call.random.draw().to_le_bytes()[..part.len()]);
    }
}

intercept! {
    // It never preempts: `parking_lot` calls it with a lock that unrelated objects share by their addresses.
    fn clock_gettime(call, clock: c_int, time: *mut timespec) -> c_int {
        call.now += CLOCK_READ;
        let shown = match clock {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => call.wall_time(),
            libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => Duration::ZERO,
            _ => call.monotonic_time(),
        };
        let (tv_sec, tv_nsec) = (shown.as_secs() as i64, shown.subsec_nanos().into());
        unsafe { time.write(timespec { tv_sec, tv_nsec }) };
        Ok(0)
    }

    fn getrandom(call, pointer: *mut c_void, length: usize, flags: c_uint) -> isize {
        fill_randomly(call, unsafe { buffer(pointer, length) });
        Ok(length as isize)
    }

    fn getenv(call, name: *const c_char) -> *mut c_char {
        Ok(std::ptr::null_mut())
    }

    fn isatty(call, descriptor: c_int) -> c_int {
        Ok(0)
    }

    fn getpid(call) -> c_int {
        Ok(call.caller.process.0 as c_int + 1)
    }

    fn uname(call, system: *mut utsname) -> c_int {
        let mut names: utsname = unsafe { std::mem::zeroed() };
        for (slot, byte) in names.nodename.iter_mut().zip(call.machine().name.bytes()) {
            *slot = byte as c_char;
        }
        unsafe { system.write(names) };
        Ok(0)
    }

    fn getrlimit64(call, resource: c_uint, limit: *mut rlimit64) -> c_int {
        unsafe { limit.write(rlimit64 { rlim_cur: RESOURCE_LIMIT, rlim_max: RESOURCE_LIMIT }) };
        Ok(0)
    }

    fn setrlimit64(call, resource: c_uint, limit: *const rlimit64) -> c_int {
        Ok(0)
    }

    fn getpriority(call, kind: c_uint, who: c_uint) -> c_int {
        Ok(0)
    }

    fn setpriority(call, kind: c_uint, who: c_uint, priority: c_int) -> c_int {
        Ok(0)
    }

    fn nice(call, increment: c_int) -> c_int {
        Ok(0)
    }

    // No signal is simulated, and Ctrl-C still ends the real process.
    fn sigaction(
        call,
        signal: c_int,
        new: *const libc::sigaction,
        old: *mut libc::sigaction,
    ) -> c_int {
        if !old.is_null() {
            unsafe { old.write_bytes(0, 1) };
        }
        Ok(0)
    }

    fn fork(call) -> c_int {
        Err(libc::ENOSYS)
    }

    fn posix_spawnp(
        call,
        child: *mut c_int,
        program: *const c_char,
        actions: *const c_void,
        attributes: *const c_void,
        arguments: *const *mut c_char,
        environment: *const *mut c_char,
    ) -> c_int {
        Ok(libc::ENOSYS)
    }
}
