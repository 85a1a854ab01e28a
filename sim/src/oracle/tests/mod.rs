//! Tests of the oracle: it accepts valid histories, rejects invalid ones and agrees with an
//! exhaustive search.

mod agreement;
mod exact;
mod generate;
mod mutations;
mod planted;
mod script;
mod store;

use generate::{Shape, generate};

use super::{Finding, check};

#[test]
fn valid_histories_are_accepted() {
    for seed in 0..200 {
        let shape = Shape { clients: 6, keys: 8, steps: 3000, all: true };
        let (history, truth) = generate(seed, shape);
        let findings = check(&history, &truth);
        assert!(findings.is_empty(), "seed {seed}:\n{}", describe(&findings));
    }
}

fn describe(findings: &[Finding]) -> String {
    findings.iter().map(|finding| format!("{finding}\n")).collect()
}
