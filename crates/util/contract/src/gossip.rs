//! What members and proxies spread by gossip.

/// The maximum length of a topic and a content together, in bytes.
pub const BROADCAST_BYTES_MAX: usize = 1_000;

/// How much the processors have had to do in the last minute, in percent of what they can; 0 if the system does not tell.
#[must_use]
pub fn load_percent() -> u32 {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let load: f64 = text.split(' ').next().and_then(|load| load.parse().ok()).unwrap_or_default();
    let processors = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    (load * 100.0 / processors as f64) as u32
}
