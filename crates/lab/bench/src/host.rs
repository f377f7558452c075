//! This machine and the resource usage of the members on it, read from `/proc`. Most of it is
//! unavailable on systems other than Linux.

mod cpu_times;
mod machine;
mod processes;
mod utilization;

pub(crate) use cpu_times::CpuTimes;
pub use machine::Machine;
pub use processes::{Processes, Usage};
pub use utilization::{Counters, MemberUtilization, Utilization};
