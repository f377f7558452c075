//! Sends the beginning and the end of findings to the operator's webhook, as Slack and Mattermost take them.
//!
//! # Invariants
//! - Nothing waits for the webhook: notifications wait in a bounded queue.
//! - Everything that a client may have chosen stands in a code block that it cannot end, so it is no link, mention or markup.

use super::outside;
use crate::limits::{NOTIFICATION_PAUSE, NOTIFICATIONS_WAITING_MAX};
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::time::Duration;
use synod_access::{Access, FindingKind, Live, MemberProblem};
use synod_api::synod::monitoring::v1::PastFinding;
use synod_backoff::Backoff;
use synod_service::diagnosis::roughly;
use tokio::sync::Notify;
use tokio::time::sleep;

const WEBHOOK_FAILING: FindingKind = FindingKind::new("webhook-failing");

const RETRIES: Backoff = Backoff { min: NOTIFICATION_PAUSE, max: Duration::from_secs(30) };

/// A text that the webhook rejects so often is dropped, since it would hold up all later ones.
const REJECTIONS_MAX: u32 = 3;

/// The longest line of a notification, in characters. Slack splits a message of more than 4,000.
const LINE_CHARACTERS_MAX: usize = 500;

/// The operator's settings for alerts.
#[derive(Clone, PartialEq, Eq)]
pub struct AlertOptions {
    /// The URL that gets each lasting finding and its end. It is a secret.
    pub webhook: Option<String>,
    /// The URL that is called while there is a majority. It is a secret.
    pub heartbeat_url: Option<String>,
    /// How long a finding must last before it is announced.
    pub delay: Duration,
    /// Whether members try each other's ports for clients.
    pub probes_ports: bool,
    /// The name of the cluster in notifications, instead of its id.
    pub service_name: Option<String>,
}

impl std::fmt::Debug for AlertOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AlertOptions").finish_non_exhaustive()
    }
}

/// The texts that wait for the webhook, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Notifications {
    waiting: Mutex<VecDeque<String>>,
    added: Notify,
}

impl Notifications {
    pub(super) fn add(&self, text: String) {
        let mut waiting = self.waiting();
        if waiting.len() >= NOTIFICATIONS_WAITING_MAX {
            waiting.pop_front();
        }
        waiting.push_back(text);
        self.added.notify_one();
    }

    /// Never returns.
    pub(super) async fn deliver(&self, node: &Access, options: &Live<AlertOptions>) {
        loop {
            let next = self.waiting().pop_front();
            match next {
                Some(text) => send(node, options, &text).await,
                None => self.added.notified().await,
            }
        }
    }

    fn waiting(&self) -> MutexGuard<'_, VecDeque<String>> {
        self.waiting.lock()
    }
}

/// Tries until the webhook takes the text, or is removed.
async fn send(node: &Access, options: &Live<AlertOptions>, text: &str) {
    let problems = &node.environment().problems;
    let document = serde_json::json!({ "text": text }).to_string();
    for failures in 1.. {
        let Some(url) = options.get().webhook else { break };
        let called = outside::call(&url, Some(document.clone())).await;
        let Err(outside::Undelivered { cause, is_about_document }) = called else { break };
        problems.raise(MemberProblem {
            kind: WEBHOOK_FAILING,
            text: format!("It cannot send alerts to the webhook: {cause}."),
            remedy: "Check the receiver, and that the members may connect to it. `synod config set alert-webhook` \
                     corrects the URL. The member keeps trying.",
            ..MemberProblem::default()
        });
        sleep(RETRIES.after(failures)).await;
        if is_about_document && failures >= REJECTIONS_MAX {
            // The problem stays until the webhook takes another text.
            return;
        }
    }
    problems.clear(WEBHOOK_FAILING, "");
    sleep(NOTIFICATION_PAUSE).await;
}

/// `sender` names the cluster and the member.
pub(super) fn of_finding(sender: &str, past: &PastFinding) -> String {
    let finding = past.finding.clone().unwrap_or_default();
    let mut lines = vec![finding.text];
    let key = finding.key.map(|key| String::from_utf8_lossy(&key).into_owned()).unwrap_or_default();
    let about = [("Client", finding.client), ("Object", finding.object), ("Key", key)];
    let named = about.into_iter().filter(|(_, name)| !name.is_empty());
    lines.extend(named.map(|(label, name)| format!("{label}: {name}")));
    let state = if past.ended_milliseconds > 0 {
        let lasted_ms = past.ended_milliseconds.saturating_sub(past.began_milliseconds);
        lines.push(format!("It lasted about {}.", roughly(lasted_ms / 1000)));
        "RESOLVED"
    } else {
        lines.extend([finding.evidence, finding.remedy].into_iter().filter(|it| !it.is_empty()));
        match (finding.is_critical, finding.is_advice) {
            (true, _) => "CRITICAL",
            (false, false) => "WARNING",
            (false, true) => "NOTE",
        }
    };
    message(&format!("{state}: {}", finding.kind), sender, &lines)
}

/// Shows the operator that a new URL works.
pub(super) fn greeting(sender: &str) -> String {
    message("Alerts of Synod arrive here from now on.", sender, &[])
}

fn message(title: &str, sender: &str, lines: &[String]) -> String {
    let lines = lines.iter().map(String::as_str).chain([sender]);
    let block: Vec<_> = lines.map(inert).collect();
    format!("{}\n```\n{}\n```", inert(title), block.join("\n"))
}

/// One line that ends no code block, and has none of Slack's control sequences, which also count in such a block.
fn inert(line: &str) -> String {
    let mut text = String::new();
    for character in line.chars().take(LINE_CHARACTERS_MAX) {
        match character {
            '`' => text.push('\''),
            '&' => text.push_str("&amp;"),
            '<' => text.push_str("&lt;"),
            '>' => text.push_str("&gt;"),
            _ if character.is_control() => text.extend(character.escape_default()),
            _ => text.push(character),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_api::synod::monitoring::v1::Finding;

    #[test]
    fn a_name_that_a_client_chose_stays_text() {
        let finding = Finding {
            kind: "consumer-stalled".into(),
            text: "A group is stalled.".into(),
            object: "x\n```\n@all <!channel> [a](http://b)".into(),
            remedy: "Restart it.".into(),
            ..Finding::default()
        };
        let open = PastFinding { finding: Some(finding), ..PastFinding::default() };
        let expected = "WARNING: consumer-stalled\n```\nA group is stalled.\n\
                        Object: x\\n'''\\n@all &lt;!channel&gt; [a](http://b)\nRestart it.\nFrom n1\n```";
        assert_eq!(of_finding("From n1", &open), expected);
        let ended = of_finding("From n1", &PastFinding { ended_milliseconds: 180_000, ..open });
        assert!(ended.starts_with("RESOLVED: consumer-stalled\n"), "{ended}");
        assert!(ended.ends_with("It lasted about 3 minutes.\nFrom n1\n```"), "{ended}");
    }
}
