//! The flags of commands that start scratch clusters.

use crate::dev::Failed;
use clap::Args;
use std::path::PathBuf;
use std::time::Duration;
use synod_chaos::Topology;
use synod_cli::duration::parse_duration;
use synod_cli::exit::Exit;

/// More than the round trip between any two data centres. Longer ones need other election timeouts.
const ZONE_DELAY_MAX: Duration = Duration::from_millis(400);

/// The place and the shape of a scratch cluster.
#[derive(Args, Clone, Debug)]
pub(crate) struct ScratchFlags {
    /// Directory for the nodes' data, which is deleted at the end; it must be empty or absent
    /// [default: a new one among the temporary files]
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) dir: Option<PathBuf>,

    /// Number of nodes, 1 to 7
    #[arg(long, default_value_t = 3, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=7))]
    pub(crate) nodes: u16,

    /// Number of zones, such as data centres; the nodes are assigned to them in turn
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=7))]
    pub(crate) zones: u16,

    /// Round-trip time between nodes of different zones, such as 30ms: half of it in each direction
    #[arg(long, default_value = "0", value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) zone_delay: Duration,
}

impl ScratchFlags {
    /// Checks that the flags agree.
    pub(crate) fn topology(&self) -> Result<Topology, Failed> {
        let Self { nodes, zones, zone_delay, .. } = *self;
        let problem = if zones > nodes {
            format!("--zones {zones} needs at least as many --nodes, not {nodes}")
        } else if zones == 1 && !zone_delay.is_zero() {
            "--zone-delay applies between zones: add --zones, such as --zones 3".to_owned()
        } else if zone_delay > ZONE_DELAY_MAX {
            format!("--zone-delay can be at most {ZONE_DELAY_MAX:?}, not {zone_delay:?}")
        } else {
            let (nodes, zones) = (nodes.into(), zones.into());
            return Ok(Topology { nodes, zones, zone_round_trip: zone_delay });
        };
        Err(Failed::new(Exit::Usage, problem))
    }
}
