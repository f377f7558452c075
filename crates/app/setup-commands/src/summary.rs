//! What the commands print.

use std::fmt::Display;
use std::time::Duration;
use synod_cli::output::Report;

/// The lifetime of the token in a summary: long enough to log in to the other machines.
pub const TOKEN_LIFETIME: Duration = Duration::from_secs(3600);

/// Named values, followed by advice.
#[derive(Default)]
pub struct Summary {
    values: Vec<(&'static str, String)>,
    advice: Vec<String>,
}

impl Summary {
    /// Adds a line. In JSON, the label `CA file` is the key `ca_file`.
    pub fn add(&mut self, label: &'static str, value: impl Display) {
        self.values.push((label, value.to_string()));
    }

    /// Adds a token that admits so many machines within [`TOKEN_LIFETIME`].
    pub fn add_token(&mut self, token: impl Display, uses: u32) {
        self.add("token", token);
        self.advise(format!("Run `sudo synod join TOKEN` on each other machine. The token admits {uses} within an hour."));
    }

    /// Adds a paragraph for people.
    pub fn advise(&mut self, text: impl Into<String>) {
        self.advice.push(text.into());
    }

    /// The result of the command.
    pub fn report(self) -> Report {
        let width = self.values.iter().map(|(label, _)| label.len()).max().unwrap_or(0);
        let mut report = Report { columns: vec!["what", "value"], ..Report::default() };
        for (label, value) in self.values {
            report.plain.extend(format!("{label:width$}  {value}\n").bytes());
            report.json[label.to_lowercase().replace(' ', "_")] = value.as_str().into();
            report.rows.push(vec![label.to_owned(), value]);
        }
        for text in &self.advice {
            report.plain.extend(format!("\n{text}\n").bytes());
        }
        report.json["advice"] = serde_json::json!(self.advice);
        report
    }
}
