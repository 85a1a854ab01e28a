//! `--memory-limit` and `--values-in-memory`.

use engine::ValueOptions;

use super::flags::Flags;

/// The place of a member's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Values {
    /// All in memory, with checkpoints that every release reads.
    InMemory,
    /// All but the newest in value files.
    OnDisk {
        /// The limit in bytes.
        memory_limit: Option<u64>,
    },
}

pub(super) fn resolve(flags: &Flags) -> Result<Values, String> {
    let text = flags.text("memory-limit");
    let invalid = || {
        format!(
            "--memory-limit {text:?} is not a size: write bytes, or a form such as 512MiB, 4Gi or \
             4GB"
        )
    };
    let limit = if text.is_empty() { 0 } else { bytes(&text).ok_or_else(invalid)? };
    // A held level promises that the release before can open the data directory.
    let in_memory = flags.switch("values-in-memory") || flags.uint("hold-level") != 0;
    match limit {
        0 if in_memory => Ok(Values::InMemory),
        0 => Ok(Values::OnDisk { memory_limit: None }),
        _ if in_memory => {
            Err("--memory-limit needs values on disk: remove it, or --values-in-memory and \
             --hold-level"
                .to_owned())
        }
        1..ValueOptions::MIN_MEMORY_LIMIT => Err(format!(
            "--memory-limit {text} is too small: give at least {}MiB, and about 110 bytes more for \
             each key",
            ValueOptions::MIN_MEMORY_LIMIT >> 20
        )),
        _ => Ok(Values::OnDisk { memory_limit: Some(limit) }),
    }
}

/// Parses a size as Kubernetes, `GOMEMLIMIT` and Helm write it.
fn bytes(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.trim_end_matches(char::is_alphabetic).len());
    let unit = unit.strip_suffix('b').unwrap_or(unit);
    let (prefix, base) = unit.strip_suffix('i').map_or((unit, 1000_f64), |prefix| (prefix, 1024.));
    let power = ["", "k", "m", "g", "t"].iter().position(|known| *known == prefix)?;
    let bytes = number.trim_end().parse::<f64>().ok()? * base.powi(power as i32);
    (0.0..u64::MAX as f64).contains(&bytes).then_some(bytes.ceil() as u64)
}

#[cfg(test)]
mod tests {
    use super::bytes;

    #[test]
    fn sizes_are_read_in_their_usual_forms() {
        for text in ["1610612736", "1.610612736e+09", "1.5Gi", "1536MiB", " 1.5 gib"] {
            assert_eq!(bytes(text), Some(3 << 29), "{text}");
        }
        assert_eq!([bytes("4G"), bytes("4000MB")], [Some(4_000_000_000); 2]);
        for text in ["-1", "GiB", "inf", "4 gigs", "1,5G", "1e30", "50%", "4Гб"] {
            assert_eq!(bytes(text), None, "{text}");
        }
    }
}
