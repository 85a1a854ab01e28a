//! Sizes for people to read.

const UNITS: [&str; 7] = ["B", "kB", "MB", "GB", "TB", "PB", "EB"];

/// Formats a size as etcd and etcdctl do, so that the figures can be compared: in powers of 1,000,
/// with a decimal below 10.
#[must_use]
pub fn human_size(bytes: u64) -> String {
    if bytes < 10 {
        return format!("{bytes} B");
    }

    let unit = bytes.ilog10() as usize / 3;
    let value = (bytes as f64 / 1000f64.powi(unit as i32) * 10.0 + 0.5).floor() / 10.0;
    let decimals = usize::from(value < 10.0);
    format!("{value:.decimals$} {}", UNITS[unit])
}

#[cfg(test)]
mod tests {
    use super::human_size;

    #[test]
    fn sizes_are_written_as_by_etcd() {
        for (bytes, text) in [
            (0, "0 B"),
            (9, "9 B"),
            (10, "10 B"),
            (999, "999 B"),
            (1000, "1.0 kB"),
            (20480, "20 kB"),
            (82_854_982, "83 MB"),
            (1_249_999_999, "1.2 GB"),
            (u64::MAX, "18 EB"),
        ] {
            assert_eq!(human_size(bytes), text);
        }
    }
}
