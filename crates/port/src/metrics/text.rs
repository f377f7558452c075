//! Prometheus's text format, version 0.0.4.

use std::fmt::{Display, Write};
use synod_backend::Histogram;

/// A page of metrics that is being written.
#[derive(Debug, Default)]
pub struct Text(String);

/// A value's labels, in order.
pub(super) type Labels<'a> = &'a [(&'a str, &'a str)];

impl Text {
    /// Begins a metric with its name, its type (`counter`, `gauge` or `histogram`) and its meaning.
    pub fn family(&mut self, name: &str, kind: &str, help: &str) {
        self.line(format_args!("# HELP {name} {help}\n# TYPE {name} {kind}\n"));
    }

    /// Adds a value to the metric that was begun.
    pub fn sample(&mut self, name: &str, labels: Labels<'_>, value: impl Display) {
        self.0.push_str(name);
        for (index, (label, content)) in labels.iter().enumerate() {
            let before = if index == 0 { '{' } else { ',' };
            let content = content.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            self.line(format_args!("{before}{label}=\"{content}\""));
        }
        if !labels.is_empty() {
            self.0.push('}');
        }
        self.line(format_args!(" {value}\n"));
    }

    /// Writes a metric with one value and no labels. `kind` is `counter` or `gauge`.
    pub fn single(&mut self, name: &str, kind: &str, help: &str, value: impl Display) {
        self.family(name, kind, help);
        self.sample(name, &[], value);
    }

    /// Adds a distribution to the histogram that was begun.
    pub(super) fn histogram(&mut self, name: &str, labels: Labels<'_>, values: &Histogram) {
        let (buckets, sum) = (format!("{name}_bucket"), values.sum);
        let mut below = 0;
        for (index, count) in values.counts.iter().enumerate() {
            below += count;
            let bound = values.bounds.get(index).map_or("+Inf".to_owned(), f64::to_string);
            let labels = [labels, &[("le", bound.as_str())]].concat();
            self.sample(&buckets, &labels, below);
        }
        self.sample(&format!("{name}_sum"), labels, sum);
        self.sample(&format!("{name}_count"), labels, below);
    }

    pub(super) fn finish(self) -> String {
        self.0
    }

    fn line(&mut self, text: std::fmt::Arguments<'_>) {
        self.0.write_fmt(text).expect("a string takes everything");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_labels_and_distributions_are_written_as_prometheus_reads_them() {
        let mut text = Text::default();
        text.single("a_total", "counter", "How many.", 3);
        text.family("b", "gauge", "Which.");
        text.sample("b", &[("x", "1"), ("y", "a\"\\\n")], 0.5);
        text.family("c_seconds", "histogram", "How long.");
        let values = Histogram { bounds: vec![0.001, 2.0], counts: vec![4, 0, 1], sum: 9.25 };
        text.histogram("c_seconds", &[("z", "q")], &values);
        let expected = "# HELP a_total How many.\n# TYPE a_total counter\na_total 3\n\
            # HELP b Which.\n# TYPE b gauge\nb{x=\"1\",y=\"a\\\"\\\\\\n\"} 0.5\n\
            # HELP c_seconds How long.\n# TYPE c_seconds histogram\n\
            c_seconds_bucket{z=\"q\",le=\"0.001\"} 4\nc_seconds_bucket{z=\"q\",le=\"2\"} 4\n\
            c_seconds_bucket{z=\"q\",le=\"+Inf\"} 5\nc_seconds_sum{z=\"q\"} 9.25\n\
            c_seconds_count{z=\"q\"} 5\n";
        assert_eq!(text.finish(), expected);
    }
}
