//! What `synod produce` has written, and how it reports that.

use serde_json::json;
use std::collections::BTreeMap;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_kafka_client::Error;

#[derive(Default)]
pub(super) struct Written {
    partitions: BTreeMap<i32, Span>,
    /// The number of messages whose outcome is unknown.
    uncertain: i64,
    /// The first failure of a batch.
    failure: Option<Error>,
}

/// Other producers' messages may lie between the first and the last offset.
struct Span {
    messages: i64,
    first_offset: i64,
    last_offset: i64,
}

impl Written {
    /// Counts a batch of `count` messages.
    pub(super) fn add(&mut self, partition: i32, count: i32, outcome: Result<i64, Error>) {
        let count = i64::from(count);
        match outcome {
            Ok(offset) => {
                let new = Span { messages: 0, first_offset: offset, last_offset: offset };
                let span = self.partitions.entry(partition).or_insert(new);
                span.messages += count;
                span.last_offset = offset.saturating_add(count - 1);
            }
            Err(error) => {
                self.uncertain += if matches!(error, Error::Unknown(_)) { count } else { 0 };
                self.failure.get_or_insert(error);
            }
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// `input` tells whether all of the input was valid.
    pub(super) fn report(self, topic: &str, input: Result<(), Problem>) -> Result<Report, Problem> {
        let messages: i64 = self.partitions.values().map(|span| span.messages).sum();
        if let Some(problem) = self.failure.map(Problem::from).or(input.err()) {
            let reason = problem.reason();
            return Err(match (messages, self.uncertain) {
                (0, 0) => problem,
                (0, _) => Problem::Unknown(reason.into()),
                (_, 0) => Problem::Incomplete(format!("{reason}; messages written: {messages}")),
                (_, uncertain) => Problem::Incomplete(format!(
                    "{reason}; messages written: {messages}, and perhaps up to {uncertain} more"
                )),
            });
        }
        let spans = self.partitions.iter();
        let cells =
            spans.map(|(&at, it)| [at.into(), it.messages, it.first_offset, it.last_offset]);
        let object = |[partition, messages, first, last]: [i64; 4]| json!({ "partition": partition, "messages": messages, "first_offset": first, "last_offset": last });
        let partitions: Vec<_> = cells.clone().map(object).collect();
        Ok(Report {
            columns: vec!["partition", "messages", "first offset", "last offset"],
            rows: cells.map(|row| row.iter().map(i64::to_string).collect()).collect(),
            json: json!({ "topic": topic, "messages": messages, "partitions": partitions }),
            ..Report::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_that_wrote_nothing_says_so() {
        let exit_code = |outcomes: &[&Result<i64, Error>], input| {
            let mut written = Written::default();
            outcomes.iter().for_each(|&outcome| written.add(0, 1, outcome.clone()));
            written.report("t", input).map_or_else(|problem| problem.exit_code(), |_| 0)
        };
        let (refused, unknown) = (Err(Error::Refused("r".into())), Err(Error::Unknown("u".into())));
        let invalid = || Err(Problem::Usage("line 2".into()));
        assert_eq!(exit_code(&[&Ok(0)], Ok(())), 0);
        assert_eq!(exit_code(&[&refused], Ok(())), 5);
        assert_eq!(exit_code(&[&refused, &Ok(0)], Ok(())), 4);
        assert_eq!(exit_code(&[&refused, &unknown], Ok(())), 4);
        assert_eq!((exit_code(&[], invalid()), exit_code(&[&Ok(0)], invalid())), (2, 4));
    }
}
