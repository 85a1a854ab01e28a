//! Reads the samples of a `/metrics` page.

/// The samples of one page, in its order.
pub(super) struct Series<'a>(Vec<Sample<'a>>);

/// One line of the page.
pub(super) struct Sample<'a> {
    name: &'a str,
    /// What stands between the braces.
    labels: &'a str,
    pub(super) value: f64,
}

impl<'a> Series<'a> {
    /// Skips the lines that are no samples.
    pub(super) fn read(page: &'a str) -> Self {
        let lines = page.lines().filter(|line| !line.starts_with('#'));
        let samples = lines.filter_map(|line| {
            let (series, value) = line.rsplit_once(' ')?;
            let (name, labels) = series.split_once('{').unwrap_or((series, ""));
            Some(Sample { name, labels: labels.trim_end_matches('}'), value: value.parse().ok()? })
        });
        Self(samples.collect())
    }

    pub(super) fn all(&self, name: &'static str) -> impl Iterator<Item = &Sample<'a>> {
        self.0.iter().filter(move |sample| sample.name == name)
    }

    pub(super) fn value(&self, name: &'static str) -> Option<f64> {
        self.all(name).next().map(|sample| sample.value)
    }

    /// The value as a whole number; 0 if it is absent or negative.
    pub(super) fn count(&self, name: &'static str) -> u64 {
        self.value(name).unwrap_or_default() as u64
    }

    /// A label of the metric's first sample.
    pub(super) fn label(&self, name: &'static str, label: &str) -> Option<&'a str> {
        self.all(name).next()?.label(label)
    }
}

impl<'a> Sample<'a> {
    /// Suits the labels that are read here, whose values have no quotes or commas.
    pub(super) fn label(&self, name: &str) -> Option<&'a str> {
        let mut pairs = self.labels.split(',');
        let value = pairs.find_map(|pair| pair.strip_prefix(name)?.strip_prefix("=\""))?;
        value.strip_suffix('"')
    }
}
