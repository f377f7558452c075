//! A timer with a precision of about 10 microseconds; tokio's timers have one of a millisecond.

use std::time::Instant;

#[cfg(target_os = "linux")]
pub(super) use precise::PreciseTimer;

#[cfg(not(target_os = "linux"))]
pub(super) use plain::PreciseTimer;

#[cfg(target_os = "linux")]
mod precise {
    use super::Instant;
    use rustix::time::{
        Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
        timerfd_settime,
    };
    use std::io;
    use std::os::fd::OwnedFd;
    use tokio::io::unix::AsyncFd;

    /// A kernel timer (timerfd), which becomes readable when it expires.
    pub(in super::super) struct PreciseTimer(AsyncFd<OwnedFd>);

    impl PreciseTimer {
        #[expect(deprecated, reason = "an OwnedFd keeps its file; what took its place is unsafe")]
        pub(in super::super) fn new() -> io::Result<Self> {
            let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
            let timer = timerfd_create(TimerfdClockId::Monotonic, flags)?;
            Ok(Self(AsyncFd::new(timer)?))
        }

        /// Waits until `moment`. Returns at once if it has passed.
        pub(in super::super) async fn until(&self, moment: Instant) {
            let left = moment.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return;
            }
            let it_value = Timespec::try_from(left).expect("a run ends within some centuries");
            let it_interval = Timespec { tv_sec: 0, tv_nsec: 0 };
            let once = Itimerspec { it_interval, it_value };
            // Setting the timer clears an earlier expiry.
            timerfd_settime(&self.0, TimerfdTimerFlags::empty(), &once)
                .expect("it is a timer, and the time is in range");
            let mut ready = self.0.readable().await.expect("the runtime has its IO driver");
            ready.clear_ready();
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod plain {
    use super::Instant;

    /// Uses tokio's timers. If they are too coarse, the measured lag shows it.
    pub(in super::super) struct PreciseTimer;

    impl PreciseTimer {
        pub(in super::super) fn new() -> std::io::Result<Self> {
            Ok(Self)
        }

        pub(in super::super) async fn until(&self, moment: Instant) {
            tokio::time::sleep_until(moment.into()).await;
        }
    }
}
