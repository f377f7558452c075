//! What the commands print.

use std::fmt::Display;
use synod_cli::output::Report;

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
