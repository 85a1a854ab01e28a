//! What follows from the certificates that a client presents, whoever trusts them.

use aws_lc_rs::digest::{Context, SHA256};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use tls::Certificate;

/// The places in `chain` of the client's certificate, then of the CAs that have signed it, then of
/// those that have signed these, and so on. Each step is worked out only when it is asked for.
pub(super) fn steps<'a>(chain: &'a [Certificate<'_>]) -> impl Iterator<Item = Vec<usize>> + 'a {
    let mut left = Vec::from_iter(1..chain.len());
    let mut last: Option<Vec<usize>> = None;
    std::iter::from_fn(move || {
        let step = match &last {
            None => vec![0],
            Some(below) => {
                let has_signed =
                    |ca: &mut usize| below.iter().any(|at| chain[*at].is_signed_by(&chain[*ca]));
                left.extract_if(.., has_signed).collect()
            }
        };
        last = Some(step.clone());
        (!step.is_empty()).then_some(step)
    })
}

/// For each step above the client, a hash of its name and of that CA's key. The first one is its
/// *identity*, which a renewed certificate has too. The others outlast a new key of its issuer.
///
/// There is none if the client does not present its issuer. Only that very CA or a pin admits it
/// then, and documents show such an overlap.
pub(super) fn lineage(chain: &[Certificate<'_>]) -> Vec<String> {
    let name = chain[0].subject().common_name().unwrap_or_default();
    let hash_of = |step: Vec<usize>| {
        let mut hash = Context::new(&SHA256);
        hash.update(chain[step[0]].public_key());
        hash.update(name.as_bytes());
        STANDARD.encode(&hash.finish().as_ref()[..18])
    };
    steps(chain).skip(1).map(hash_of).collect()
}
