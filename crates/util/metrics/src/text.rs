//! A page of metrics, which `prometheus-client` encodes in Prometheus' text format, version 0.0.4.

use crate::Histogram;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, prometheus_text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
use std::fmt;

/// The content type of a page.
pub const CONTENT_TYPE: &str = prometheus_text::CONTENT_TYPE;

/// What the encoder appends to the name of every counter.
const TOTAL: &str = "_total";

/// A page of metrics that is being written.
#[derive(Debug, Default)]
pub struct Text(Vec<Family>);

/// A value's labels, in order.
pub type Labels<'a> = &'a [(&'a str, &'a str)];

/// The value of a counter or gauge. Prometheus stores all of them as `f64`.
pub trait Number {
    /// The nearest `f64`.
    fn value(&self) -> f64;
}

macro_rules! numbers {
    ($($number:ty)*) => {$(
        impl Number for $number {
            fn value(&self) -> f64 {
                *self as f64
            }
        }
    )*};
}

numbers!(u8 u32 u64 usize i32 i64 f64);

impl<T: Number> Number for &T {
    fn value(&self) -> f64 {
        (*self).value()
    }
}

#[derive(Debug)]
struct Family {
    name: String,
    kind: MetricType,
    help: String,
    samples: Vec<(Vec<(String, String)>, Sample)>,
}

#[derive(Debug)]
enum Sample {
    Number(f64),
    Histogram(Histogram),
}

impl Text {
    /// Adds a metric with its whole name, its type and its meaning.
    ///
    /// # Panics
    /// If `kind` is not `counter`, `gauge` or `histogram`.
    pub fn family(&mut self, name: &str, kind: &str, help: &str) {
        let kind = match kind {
            "counter" => MetricType::Counter,
            "gauge" => MetricType::Gauge,
            "histogram" => MetricType::Histogram,
            other => panic!("{other} is no type of a metric"),
        };
        self.0.push(Family { name: name.into(), kind, help: help.into(), samples: Vec::new() });
    }

    /// Adds a value to a counter or gauge.
    ///
    /// # Panics
    /// If the metric was not added.
    pub fn sample(&mut self, name: &str, labels: Labels<'_>, value: impl Number) {
        self.add(name, labels, Sample::Number(value.value()));
    }

    /// Adds a metric with one value and no labels. `kind` is `counter` or `gauge`.
    pub fn single(&mut self, name: &str, kind: &str, help: &str, value: impl Number) {
        self.family(name, kind, help);
        self.sample(name, &[], value);
    }

    /// Adds a distribution to a histogram.
    ///
    /// # Panics
    /// If the metric was not added.
    pub fn histogram(&mut self, name: &str, labels: Labels<'_>, values: &Histogram) {
        self.add(name, labels, Sample::Histogram(values.clone()));
    }

    fn add(&mut self, name: &str, labels: Labels<'_>, sample: Sample) {
        let family = self.0.iter_mut().rfind(|family| family.name == name);
        let labels = labels.iter().map(|&(label, content)| (label.into(), content.into()));
        family
            .expect("a metric is added before its values")
            .samples
            .push((labels.collect(), sample));
    }

    /// Encodes the page.
    #[must_use]
    pub fn finish(self) -> String {
        // Some of etcd's counters have no suffix, and the encoder cannot omit it.
        let is_bare = |it: &&Family| it.kind == MetricType::Counter && !it.name.ends_with(TOTAL);
        let bare: Vec<_> = self.0.iter().filter(is_bare).map(|it| it.name.clone()).collect();
        let (mut registry, mut page) = (Registry::default(), String::new());
        registry.register_collector(Box::new(self));
        prometheus_text::encode(&mut page, &registry).expect("a string takes everything");
        bare.iter().fold(page, |page, name| page.replace(&format!("{name}{TOTAL}"), name))
    }
}

impl Collector for Text {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for Family { name, kind, help, samples } in &self.0 {
            let stem = name.strip_suffix(TOTAL).filter(|_| *kind == MetricType::Counter);
            let mut family = encoder.encode_descriptor(stem.unwrap_or(name), help, None, *kind)?;
            for (labels, sample) in samples {
                let encoder = family.encode_family(labels)?;
                match sample {
                    Sample::Number(value) => encode_number(encoder, *kind, *value)?,
                    Sample::Histogram(values) => encode_histogram(encoder, values)?,
                }
            }
        }
        Ok(())
    }
}

/// A whole number gets no fraction, so that scripts can read it as an integer.
fn encode_number(mut encoder: MetricEncoder<'_>, kind: MetricType, value: f64) -> fmt::Result {
    let whole = Some(value as u64).filter(|whole| *whole as f64 == value);
    match (kind, whole) {
        (MetricType::Counter, Some(whole)) => {
            encoder.encode_counter::<NoLabelSet, _, u64>(&whole, None)
        }
        (MetricType::Counter, None) => encoder.encode_counter::<NoLabelSet, _, u64>(&value, None),
        (_, Some(whole)) => encoder.encode_gauge(&whole),
        (_, None) => encoder.encode_gauge(&value),
    }
}

fn encode_histogram(mut encoder: MetricEncoder<'_>, values: &Histogram) -> fmt::Result {
    let bounds = values.bounds.iter().copied().chain([f64::INFINITY]);
    let buckets: Vec<_> = bounds.zip(values.counts.iter().copied()).collect();
    encoder.encode_histogram::<NoLabelSet>(values.sum, values.count(), &buckets, None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_labels_and_distributions_are_written_as_prometheus_reads_them() {
        let mut text = Text::default();
        text.single("a_total", "counter", "How many.", 3);
        text.family("b", "gauge", "Which.");
        text.family("c_seconds", "histogram", "How long.");
        text.sample("b", &[("x", "1"), ("y", "a\"\\\n")], 0.5);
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

    #[test]
    fn a_name_stays_as_it_is_whatever_its_type() {
        let mut text = Text::default();
        text.single("health_success", "counter", "A.", 1);
        text.single("applied_total", "gauge", "B.", 2);
        let expected = "# HELP health_success A.\n# TYPE health_success counter\nhealth_success 1\n\
            # HELP applied_total B.\n# TYPE applied_total gauge\napplied_total 2\n";
        assert_eq!(text.finish(), expected);
    }
}
