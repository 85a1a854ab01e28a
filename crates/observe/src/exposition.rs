//! Prometheus' text format 0.0.4.

use std::fmt::{Display, Write};

use basics::histogram::Histogram;

use super::series::{Series, Type};

/// Builds the body of a `/metrics` response.
///
/// Meridian's own series are written by their [declarations](crate::series). The methods that take
/// a name are for the series that etcd has too. They panic if it begins with `meridian_`, because
/// the manual would lack that series.
#[derive(Debug, Default)]
pub struct Exposition {
    text: String,
}

/// Names and values of labels.
pub type Labels<'a> = &'a [(&'a str, &'a str)];

impl Exposition {
    /// Writes a complete counter or gauge without labels.
    pub fn write(&mut self, series: Series<0>, value: impl Display) {
        self.begin(series);
        self.sample(series, [], value);
    }

    /// Writes a complete histogram without labels.
    pub fn write_histogram(&mut self, series: Series<0>, histogram: &Histogram) {
        self.begin(series);
        self.histogram_lines(series.name(), &[], histogram);
    }

    /// Writes the HELP and TYPE lines, which must precede all samples of `series`.
    pub fn begin<const N: usize>(&mut self, series: Series<N>) {
        self.head_lines(series.name(), series.kind(), series.help());
    }

    /// Writes one sample. `labels` has the values of the declared labels, in their order.
    pub fn sample<const N: usize>(
        &mut self,
        series: Series<N>,
        labels: [&str; N],
        value: impl Display,
    ) {
        let labels: [_; N] = std::array::from_fn(|index| (series.labels()[index], labels[index]));
        self.value_line(series.name(), &labels, value);
    }

    /// Writes the HELP and TYPE lines, which must precede all samples of `name`.
    pub fn head(&mut self, name: &str, kind: Type, help: &str) {
        self.head_lines(foreign(name), kind, help);
    }

    /// Writes one sample.
    pub fn value(&mut self, name: &str, labels: Labels<'_>, value: impl Display) {
        self.value_line(foreign(name), labels, value);
    }

    /// Writes a complete metric with one sample and no labels.
    pub fn single(&mut self, name: &str, kind: Type, help: &str, value: impl Display) {
        self.head(name, kind, help);
        self.value(name, &[], value);
    }

    /// Writes a complete histogram without labels.
    pub fn lone_histogram(&mut self, name: &str, help: &str, histogram: &Histogram) {
        self.head(name, Type::Histogram, help);
        self.histogram(name, &[], histogram);
    }

    /// Writes the buckets, sum and count of one histogram.
    pub fn histogram(&mut self, name: &str, labels: Labels<'_>, histogram: &Histogram) {
        self.histogram_lines(foreign(name), labels, histogram);
    }

    /// Returns the text.
    #[must_use]
    pub fn finish(self) -> String {
        self.text
    }

    fn head_lines(&mut self, name: &str, kind: Type, help: &str) {
        let kind = kind.name();
        self.line(format_args!("# HELP {name} {help}\n# TYPE {name} {kind}\n"));
    }

    fn value_line(&mut self, name: &str, labels: Labels<'_>, value: impl Display) {
        self.text.push_str(name);
        self.labels(labels, None);
        self.line(format_args!(" {value}\n"));
    }

    fn histogram_lines(&mut self, name: &str, labels: Labels<'_>, histogram: &Histogram) {
        let mut total = 0;
        for (bound, count) in histogram.buckets() {
            total += count;
            self.line(format_args!("{name}_bucket"));
            self.labels(labels, Some(bound));
            self.line(format_args!(" {total}\n"));
        }
        let sum = histogram.sum();
        self.line(format_args!("{name}_sum"));
        self.labels(labels, None);
        self.line(format_args!(" {sum}\n{name}_count"));
        self.labels(labels, None);
        self.line(format_args!(" {total}\n"));
    }

    fn line(&mut self, line: std::fmt::Arguments<'_>) {
        self.text.write_fmt(line).expect("writing to a String cannot fail");
    }

    fn labels(&mut self, labels: Labels<'_>, le: Option<&str>) {
        let all = labels.iter().copied().chain(le.map(|bound| ("le", bound)));
        let mut separator = '{';
        for (name, value) in all {
            self.text.push(separator);
            self.line(format_args!("{name}=\""));
            for character in value.chars() {
                match character {
                    '\\' => self.text.push_str("\\\\"),
                    '"' => self.text.push_str("\\\""),
                    '\n' => self.text.push_str("\\n"),
                    other => self.text.push(other),
                }
            }
            self.text.push('"');
            separator = ',';
        }
        if separator == ',' {
            self.text.push('}');
        }
    }
}

/// Returns `name`, which must not be one of Meridian's own.
fn foreign(name: &str) -> &str {
    assert!(!name.starts_with("meridian_"), "{name} must be declared in observe::series");
    name
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::series;

    #[test]
    fn a_declared_series_has_the_declared_labels() {
        let mut out = Exposition::default();
        out.sample(series::FINDINGS, ["quota", "notice"], 1);
        assert_eq!(out.finish(), "meridian_findings{check=\"quota\",severity=\"notice\"} 1\n");
    }

    #[test]
    #[should_panic(expected = "must be declared")]
    fn an_undeclared_series_is_refused() {
        Exposition::default().single("meridian_new", Type::Gauge, "Is not in the manual.", 1);
    }

    #[test]
    fn buckets_add_up() {
        let histogram = Histogram::seconds(0.001, 2);
        assert!(histogram.is_empty());
        for milliseconds in [1, 2, 2, 9] {
            histogram.observe(Duration::from_millis(milliseconds));
        }
        let mut out = Exposition::default();
        out.histogram("h", &[("type", "Put")], &histogram);
        assert_eq!(
            out.finish(),
            "h_bucket{type=\"Put\",le=\"0.001\"} 1\nh_bucket{type=\"Put\",le=\"0.002\"} 3\n\
             h_bucket{type=\"Put\",le=\"+Inf\"} 4\n\
             h_sum{type=\"Put\"} 0.014\nh_count{type=\"Put\"} 4\n"
        );
    }

    #[test]
    fn writes_the_text_format_and_escapes_labels() {
        let mut out = Exposition::default();
        out.single("a_total", Type::Counter, "How often.", 3);
        out.head("b", Type::Gauge, "How much.");
        out.value("b", &[("x", "1"), ("y", "say \"\\\n\"")], 0.5);
        assert_eq!(
            out.finish(),
            "# HELP a_total How often.\n# TYPE a_total counter\na_total 3\n\
             # HELP b How much.\n# TYPE b gauge\nb{x=\"1\",y=\"say \\\"\\\\\\n\\\"\"} 0.5\n"
        );
    }
}
