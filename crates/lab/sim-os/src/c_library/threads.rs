//! Threads, futexes and sleep.

use super::system::fill_randomly;
use super::{buffer, if_simulated, text};
use crate::call::{CURRENT, Call, Caller};
use crate::kernel::{Result, Time, Turn, Wait};
use libc::{cpu_set_t, pthread_attr_t, pthread_t, timespec};
use std::ffi::{c_char, c_int, c_long, c_void};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

/// Of `prctl`, from Linux 6.17 on.
const PR_FUTEX_HASH: c_int = 78;
const PR_FUTEX_HASH_SET_SLOTS: c_long = 1;
const FUTEX_SLOTS: c_long = 4096;

type Routine = extern "C" fn(*mut c_void) -> *mut c_void;

struct NewThread {
    caller: Caller,
    turn: Arc<Turn>,
    routine: Routine,
    argument: *mut c_void,
}

/// Ends a simulated thread. It is its first thread-local value, so it is dropped after the others, which may still wake threads.
struct Exit;

impl Drop for Exit {
    fn drop(&mut self) {
        Call::begin().exit();
    }
}

thread_local! {
    static EXIT: Exit = const { Exit };
}

extern "C" fn begin_thread(new: *mut c_void) -> *mut c_void {
    let NewThread { caller, turn, routine, argument } = *unsafe { Box::from_raw(new.cast()) };
    turn.take();
    EXIT.with(|_| ());
    CURRENT.set(Some(caller));
    routine(argument)
}

/// Binds this thread, and the threads and processes that it starts, to one of its cores. Waking a thread on another core takes ten
/// times as long. `choice` counts among the cores; without it, the thread stays where it is.
pub fn bind_to_core(choice: Option<usize>) {
    // Only the speed depends on these calls.
    unsafe {
        let mut cores: cpu_set_t = std::mem::zeroed();
        libc::sched_getaffinity(0, size_of::<cpu_set_t>(), &mut cores);
        let allowed = (0..libc::CPU_SETSIZE as usize).filter(|core| libc::CPU_ISSET(*core, &cores));
        let chosen = choice.and_then(|choice| allowed.cycle().nth(choice));
        libc::CPU_ZERO(&mut cores);
        libc::CPU_SET(chosen.unwrap_or(libc::sched_getcpu() as usize), &mut cores);
        libc::sched_setaffinity(0, size_of::<cpu_set_t>(), &cores);
        // Linux sizes the table of futexes for the cores, but here hundreds of threads wait.
        libc::prctl(PR_FUTEX_HASH, PR_FUTEX_HASH_SET_SLOTS, FUTEX_SLOTS, 0, 0);
        // A thread that is woken then does not preempt the one that is about to sleep.
        libc::sched_setscheduler(0, libc::SCHED_BATCH, &std::mem::zeroed());
    }
}

fn duration(time: timespec) -> Duration {
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// When the monotonic clock of the caller shows `time`.
fn absolute_deadline(call: &mut Call, time: timespec) -> Time {
    let left = duration(time).saturating_sub(call.monotonic_time());
    call.deadline(left)
}

unsafe fn futex(call: &mut Call, arguments: [c_long; 4]) -> Result<c_long> {
    let [address, operation, value, timeout] = arguments;
    let wait = Wait::Futex(address as usize);
    let deadline = match operation as c_int & !libc::FUTEX_PRIVATE_FLAG {
        libc::FUTEX_WAKE => return Ok(wake(call, wait, value as c_int)),
        libc::FUTEX_WAIT => {
            let timeout = unsafe { (timeout as *const timespec).as_ref() };
            timeout.map(|timeout| call.deadline(duration(*timeout)))
        }
        libc::FUTEX_WAIT_BITSET => {
            let time = unsafe { (timeout as *const timespec).as_ref() };
            time.map(|time| absolute_deadline(call, *time))
        }
        other => panic!("the futex operation {other} is not simulated"),
    };
    if unsafe { AtomicU32::from_ptr(address as *mut u32) }.load(Ordering::SeqCst) != value as u32 {
        return Err(libc::EAGAIN);
    }
    call.wait(wait, deadline).map(|()| 0)
}

fn wake(call: &mut Call, wait: Wait, count_max: c_int) -> c_long {
    let woken: Vec<_> = (0..count_max).map_while(|_| call.scheduler.wake_one(wait)).collect();
    if let Some(first) = woken.first() {
        call.hand_over(*first);
    }
    woken.len() as c_long
}

intercept! {
    fn pthread_create(
        call,
        handle: *mut pthread_t,
        attributes: *const pthread_attr_t,
        routine: Routine,
        argument: *mut c_void,
    ) -> c_int {
        let process = call.caller.process;
        let thread = call.scheduler.add_thread(process);
        let turn = Arc::clone(&call.scheduler.thread(thread).turn);
        let caller = Caller { thread, is_visitor: false, ..call.caller };
        let new = Box::into_raw(Box::new(NewThread { caller, turn, routine, argument }));
        let error = unsafe { libc::pthread_create(handle, attributes, begin_thread, new.cast()) };
        assert_eq!(error, 0, "the real system has a thread");
        call.scheduler.thread(thread).handle = Some(unsafe { *handle });
        call.scheduler.make_ready(thread);
        call.maybe_preempt();
        Ok(0)
    }

    fn pthread_join(call, handle: pthread_t, result: *mut *mut c_void) -> c_int {
        if let Some(thread) = call.scheduler.thread_with_handle(handle) {
            call.wait(Wait::End(thread), None)?;
        }
        Ok(unsafe { libc::pthread_join(handle, result) })
    }

    fn pthread_setname_np(call, handle: pthread_t, name: *const c_char) -> c_int {
        if let Some(thread) = call.scheduler.thread_with_handle(handle) {
            call.scheduler.thread(thread).name = unsafe { text(name) }.to_vec();
        }
        Ok(unsafe { libc::pthread_setname_np(handle, name) })
    }

    fn sched_yield(call) -> c_int {
        call.yield_now();
        Ok(0)
    }

    fn nanosleep(call, time: *const timespec, left: *mut timespec) -> c_int {
        call.sleep(duration(unsafe { *time }));
        Ok(0)
    }

    fn clock_nanosleep(
        call,
        clock: c_int,
        flags: c_int,
        time: *const timespec,
        left: *mut timespec,
    ) -> c_int {
        assert_eq!(flags, 0, "only relative sleep is simulated");
        call.sleep(duration(unsafe { *time }));
        Ok(0)
    }

    fn sched_getaffinity(call, process: c_int, size: usize, cores: *mut cpu_set_t) -> c_int {
        let cores = unsafe { &mut *cores };
        unsafe { libc::CPU_ZERO(cores) };
        (0..call.machine().cores).for_each(|core| unsafe { libc::CPU_SET(core, cores) });
        Ok(0)
    }
}

/// The system calls for which the C library has no function of their own, or had none when their callers were written.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    a: c_long,
    b: c_long,
    c: c_long,
    d: c_long,
    e: c_long,
    f: c_long,
) -> c_long {
    let run = |call: &mut Call| match number {
        libc::SYS_futex => unsafe { futex(call, [a, b, c, d]) },
        libc::SYS_getrandom => {
            fill_randomly(call, unsafe { buffer(a as *mut c_void, b as usize) });
            Ok(b)
        }
        _ => Err(libc::ENOSYS),
    };
    if_simulated(run).unwrap_or_else(|| unsafe {
        real!(syscall, unsafe extern "C" fn(c_long, ...) -> c_long)(number, a, b, c, d, e, f)
    })
}
