//! The settings `--heartbeat-interval` and `--election-timeout`, with etcd's rules. Pure.

use std::time::Duration;
use synod_consensus::{ELECTION_TIMEOUT_DEFAULT, HEARTBEAT_INTERVAL_DEFAULT};

/// How many heartbeats must fit into an election timeout, so that the loss of a few replaces no
/// leader. etcd's value.
const HEARTBEATS_PER_TIMEOUT_MIN: u32 = 5;

/// The longest election timeout. A cluster whose leader fails stands still for up to twice as long.
/// etcd's value.
const ELECTION_TIMEOUT_MAX: Duration = Duration::from_secs(50);

/// The shortest election timeout that the whole cluster can be given. With less than the time of a few syncs, no leader lasts, and
/// without a leader the setting cannot be changed back. A node's own flag may be lower.
const SHARED_ELECTION_TIMEOUT_MIN: Duration = Duration::from_millis(200);

/// The same for heartbeats, which every group sends. Lower numbers were meant as seconds.
const SHARED_HEARTBEAT_INTERVAL_MIN: Duration = Duration::from_millis(20);

/// How often a leader sends heartbeats, and when it is replaced.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Timing {
    pub(crate) election_timeout: Duration,
    pub(crate) heartbeat_interval: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            election_timeout: ELECTION_TIMEOUT_DEFAULT,
            heartbeat_interval: HEARTBEAT_INTERVAL_DEFAULT,
        }
    }
}

impl Timing {
    /// Fills in the defaults.
    ///
    /// # Errors
    /// Returns a message that names the invalid flag.
    pub(crate) fn of(
        heartbeat_interval: Option<Duration>,
        election_timeout: Option<Duration>,
    ) -> Result<Self, String> {
        let default = Self::default();
        let heartbeat_interval = heartbeat_interval.unwrap_or(default.heartbeat_interval);
        let shortest = heartbeat_interval * HEARTBEATS_PER_TIMEOUT_MIN;
        let election_timeout = election_timeout.unwrap_or(default.election_timeout.max(shortest));
        if election_timeout < shortest {
            return Err(format!(
                "--election-timeout: {} ms are less than {HEARTBEATS_PER_TIMEOUT_MIN} heartbeat \
                 intervals, so the loss of a few heartbeats would replace the leader: set at least {} \
                 ms, or a shorter --heartbeat-interval",
                election_timeout.as_millis(),
                shortest.as_millis()
            ));
        }
        if election_timeout > ELECTION_TIMEOUT_MAX {
            return Err(format!(
                "--election-timeout: {} ms are too long, because nobody can write until a failed \
                 leader is replaced: set at most {} ms, and a --heartbeat-interval of at most a fifth \
                 of it",
                election_timeout.as_millis(),
                ELECTION_TIMEOUT_MAX.as_millis()
            ));
        }
        Ok(Self { election_timeout, heartbeat_interval })
    }

    /// How long clients should wait for a new leader: an election usually takes one to two timeouts.
    pub(crate) fn leader_wait(&self) -> Duration {
        self.election_timeout * 3
    }

    /// The shortest time to live of a lease, in seconds, that outlasts most elections: clients give
    /// up a lease that they could not renew in time. etcd's formula.
    pub(crate) fn lease_ttl_seconds_min(&self) -> i64 {
        let milliseconds = (self.election_timeout * 3 / 2).as_millis();
        i64::try_from(milliseconds.div_ceil(1000)).expect("it is less than two minutes")
    }
}

/// Checks the timers for a whole cluster, which have stricter limits than a node's flags.
pub(crate) fn check_for_cluster(
    heartbeat_interval: Option<Duration>,
    election_timeout: Option<Duration>,
) -> Result<(), String> {
    let timers = [
        (heartbeat_interval, SHARED_HEARTBEAT_INTERVAL_MIN),
        (election_timeout, SHARED_ELECTION_TIMEOUT_MIN),
    ];
    for (timer, least) in timers {
        if let Some(timer) = timer.filter(|timer| *timer < least) {
            return Err(format!(
                "it is in milliseconds, and with {} ms the cluster might keep no leader: set at least {}",
                timer.as_millis(),
                least.as_millis()
            ));
        }
    }
    Ok(())
}

pub(crate) fn parse(text: &str) -> Result<Duration, &'static str> {
    let milliseconds = text.parse::<u32>().ok().filter(|milliseconds| *milliseconds > 0);
    let milliseconds = milliseconds.ok_or("write a number of milliseconds above 0, such as 500")?;
    Ok(Duration::from_millis(milliseconds.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn milliseconds(heartbeat: Option<&str>, election: Option<&str>) -> Result<[u128; 2], String> {
        let timing =
            Timing::of(heartbeat.map(parse).transpose()?, election.map(parse).transpose()?)?;
        Ok([timing.heartbeat_interval.as_millis(), timing.election_timeout.as_millis()])
    }

    #[test]
    fn a_flag_that_is_not_set_has_a_value_that_fits_the_other() {
        assert_eq!(milliseconds(None, None), Ok([100, 500]));
        assert_eq!(milliseconds(None, Some("1000")), Ok([100, 1000]));
        assert_eq!(milliseconds(Some("50"), None), Ok([50, 500]));
        assert_eq!(milliseconds(Some("200"), None), Ok([200, 1000]));
        assert_eq!(milliseconds(Some("10000"), Some("50000")), Ok([10_000, 50_000]));
    }

    #[test]
    fn what_etcd_refuses_is_refused() {
        let refused = [
            (Some("0"), None, "above 0"),
            (Some("100ms"), None, "number of milliseconds"),
            (None, Some("0"), "above 0"),
            (None, Some("-1"), "above 0"),
            (None, Some("499"), "at least 500 ms"),
            (Some("201"), Some("1000"), "at least 1005 ms"),
            (None, Some("50001"), "at most 50000 ms"),
            (Some("4294967295"), None, "at most 50000 ms"),
        ];
        for (heartbeat, election, text) in refused {
            let error = milliseconds(heartbeat, election).unwrap_err();
            assert!(error.contains(text), "{error}");
        }
    }

    #[test]
    fn a_lease_outlasts_an_election() {
        let seconds =
            |election| Timing::of(None, parse(election).ok()).unwrap().lease_ttl_seconds_min();
        assert_eq!(["500", "1000", "5000", "50000"].map(seconds), [1, 2, 8, 75]);
    }
}
