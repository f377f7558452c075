//! Reports feeds that have stopped or are behind, and notes when one has caught up.

use crate::Feeds;
use crate::limits::{CAUGHT_UP_LAG_MAX, CHECK_INTERVAL, LAG_WARNING, PROBLEM_KEPT};
use crate::supervisor::ListedFeed;
use std::convert::Infallible;
use synod_access::{FindingKind, MemberProblem};
use synod_kafka_rules::feed::{State, Stop};
use synod_kafka_rules::topics::Topic;
use tokio::time::{sleep, timeout};

const FEED_STOPPED: FindingKind = FindingKind::new("feed-stopped");
const FEED_BEHIND: FindingKind = FindingKind::new("feed-behind");

impl Feeds {
    /// Watches the feeds that this node runs.
    pub(crate) async fn watch_lags(&self) -> Infallible {
        loop {
            let list = self.listed();
            for listed in list.iter() {
                if listed.runs() {
                    self.check_lag(listed).await;
                }
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn check_lag(&self, listed: &ListedFeed) {
        let ListedFeed { topic, feed } = listed;
        let Some(lag) = self.lags.of_topic(topic.id) else { return };
        let holds_history = feed.state != State::Running;
        if holds_history && lag < CAUGHT_UP_LAG_MAX && self.has_caught_up(listed).await {
            self.set_state(topic, feed, State::Running).await;
        } else if holds_history || lag > LAG_WARNING {
            self.report_lag(topic);
        }
    }

    /// Whether the stored positions reach the newest revision. A runner that has just begun, or has nothing to write, does not show that.
    async fn has_caught_up(&self, ListedFeed { topic, feed }: &ListedFeed) -> bool {
        let source = feed.start.group;
        let Ok(newest) = self.node.in_group(source).revision() else { return false };
        if !self.streams.leads(source) {
            return false;
        }
        let passed = timeout(CHECK_INTERVAL, self.pass_all(topic, feed, source, newest)).await;
        passed == Ok(Ok(()))
    }

    fn report_lag(&self, topic: &Topic) {
        let text = format!(
            "The feed of the topic '{}' is behind, and its source keeps its history meanwhile.",
            topic.name
        );
        let remedy = "A large snapshot takes time. Otherwise see whether the topic has reached its quota, and whether its \
                      data groups have a majority and free space. \
                      `synod topic stop` lets the source be compacted.";
        self.raise(FEED_BEHIND, topic, text, remedy);
    }

    pub(crate) fn report_stop(&self, topic: &Topic, why: Stop) {
        let text = format!("The feed of the topic '{}' has stopped: {why}.", topic.name);
        let remedy = "Let it continue with `synod topic resume`, or delete the topic.";
        self.raise(FEED_STOPPED, topic, text, remedy);
    }

    fn raise(&self, kind: FindingKind, topic: &Topic, text: String, remedy: &'static str) {
        let problem =
            MemberProblem { kind, subject: topic.name.clone(), is_critical: false, text, remedy };
        self.node.environment().problems.raise_for(problem, PROBLEM_KEPT);
    }
}
