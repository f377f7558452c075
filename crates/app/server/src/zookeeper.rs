//! The options of the port for ZooKeeper's clients.

use crate::node_settings::NodeSettings;
use synod_zookeeper_rules::Options;
use synod_zookeeper_server::Zookeeper;

/// The protocol with its options.
pub(crate) fn protocol(node: &NodeSettings<'_>) -> Zookeeper {
    // Two elections: the first may fail.
    let leaderless_max = Options::default().leaderless_max.max(node.timing.leader_wait() * 2);
    let options = node.shared.follow(move |settings| Options {
        timeout_min: settings.zookeeper_min_session_timeout,
        timeout_max: settings.zookeeper_max_session_timeout,
        reads_are_linearizable: settings.zookeeper_linearizable_reads,
        super_digest: settings.zookeeper_super_digest.clone(),
        request_bytes_max: settings.zookeeper_max_request_bytes,
        leaderless_max,
        ..Options::default()
    });
    let directory = std::path::absolute(node.data_directory);
    let data_directory = directory.as_deref().unwrap_or(node.data_directory).display().to_string();
    Zookeeper { options, data_directory }
}

#[cfg(test)]
mod tests {
    use crate::flags::StartFlags;
    use crate::plan::Plan;
    use clap::Parser;

    #[derive(Parser)]
    struct Start {
        #[command(flatten)]
        flags: StartFlags,
    }

    fn plan(line: &str) -> Result<Plan, String> {
        let start = Start::try_parse_from(line.split_whitespace());
        Plan::of_flags(start.map_err(|error| error.to_string())?.flags)
    }

    #[test]
    fn the_start_lines_of_the_docs_are_accepted_as_written() {
        let docs = include_str!("../../../../docs/guides/zookeeper.md").replace("\\\n", " ");
        let lines: Vec<_> = docs.lines().filter(|it| it.starts_with("    synod start ")).collect();
        assert!(!lines.is_empty());
        for line in lines {
            let plan = plan(line.trim_start_matches("    synod ")).unwrap();
            assert!(plan.contradictions.is_empty(), "{line}");
        }
    }

    #[test]
    fn the_limit_for_requests_is_one_that_the_log_can_keep() {
        let limit = |text| plan(&format!("start --zookeeper-max-request-bytes={text}"));
        assert_eq!(
            limit("0x180000").unwrap().settings.current().zookeeper_max_request_bytes,
            3 << 19
        );
        for text in ["2031617", "0", "4M"] {
            assert!(limit(text).unwrap_err().contains("2031616"), "{text}");
        }
    }
}
