//! How well a node does itself. One that is starved of processor time or network misses answers, and would accuse others.

/// The highest score, at which probes take eight times as long.
const SCORE_MAX: u8 = 7;

/// 0 if the node does well.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Health(u8);

impl Health {
    /// An answer did not come in time, the node itself was late, or others took it for dead.
    pub(crate) fn worsen(&mut self) {
        self.0 = SCORE_MAX.min(self.0 + 1);
    }

    /// An answer came in time.
    pub(crate) fn improve(&mut self) {
        self.0 = self.0.saturating_sub(1);
    }

    /// How much longer to wait for answers, and between probes.
    pub(crate) fn probe_factor(self) -> u32 {
        u32::from(self.0) + 1
    }

    /// How much longer to wait before a suspected node counts as dead. With a single missed answer, nothing changes: nodes that do
    /// well notice a crash as soon as without this.
    pub(crate) fn suspicion_factor(self) -> u32 {
        u32::from(self.0).max(1)
    }
}
