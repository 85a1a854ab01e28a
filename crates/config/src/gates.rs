//! etcd's feature gates: every known name is accepted, an unknown one is refused.

use std::collections::BTreeMap;

use super::literal::boolean;

/// A feature gate of etcd 3.7.1, its default, and the reason why it has no effect in Meridian.
pub(crate) struct Gate {
    pub(crate) name: &'static str,
    pub(crate) default: bool,
    pub(crate) reason: &'static str,
}

const fn gate(name: &'static str, default: bool, reason: &'static str) -> Gate {
    Gate { name, default, reason }
}

/// In etcd's order.
pub(crate) const GATES: &[Gate] = &[
    gate("AllAlpha", false, "switches etcd's own alpha gates, none of which changes anything here"),
    gate("AllBeta", false, "switches etcd's own beta gates, none of which changes anything here"),
    gate("CompactHashCheck", false, "members compare digests of their states"),
    gate("FastLeaseKeepAlive", true, "keep-alives never wait for the journal here"),
    gate("InitialCorruptCheck", false, "every journal entry is checked when it is read at start"),
    gate("LeaseCheckpoint", false, "a leader change resets only leases that are in use"),
    gate("LeaseCheckpointPersist", false, "a leader change resets only leases that are in use"),
    gate("PriorityRequest", false, "expiry of leases is ordered with all other requests"),
    gate("SetMemberLocalAddr", false, "the system chooses the source address of peer traffic"),
    gate(
        "StopGRPCServiceOnDefrag",
        false,
        "there is nothing to defragment, so service never stops",
    ),
    gate("TxnModeWriteWithSharedBuffer", true, "transactions read the state machine directly"),
];

/// Parses `Name=bool,...`.
pub(crate) fn parse(text: &str) -> Result<BTreeMap<String, bool>, String> {
    let mut set = BTreeMap::new();
    for item in text.split(',').filter(|item| !item.is_empty()) {
        let (name, value) = item.split_once('=').unwrap_or((item, ""));
        let name = name.trim();
        let value = value.trim();
        if !item.contains('=') {
            return Err(format!("missing bool value for {name}"));
        }
        let on = boolean(value)
            .ok_or_else(|| format!("invalid value of {name}={value}: expected true or false"))?;
        if !GATES.iter().any(|gate| gate.name == name) {
            return Err(format!("unrecognized feature gate: {name}"));
        }
        set.insert(name.to_owned(), on);
    }
    Ok(set)
}

/// Refuses the one combination that etcd refuses.
pub(crate) fn check(set: &BTreeMap<String, bool>) -> Result<(), String> {
    let on = |name: &str| set.get(name).or_else(|| set.get("AllAlpha")).copied().unwrap_or(false);
    if on("LeaseCheckpointPersist") && !on("LeaseCheckpoint") {
        return Err("enabling feature gate LeaseCheckpointPersist requires enabling feature gate \
                    LeaseCheckpoint"
            .to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn known_gates_are_accepted_and_unknown_ones_refused() {
        let set = super::parse("InitialCorruptCheck=true, AllBeta=0").unwrap();
        assert_eq!(
            set.into_iter().collect::<Vec<_>>(),
            [("AllBeta".to_owned(), false), ("InitialCorruptCheck".to_owned(), true)]
        );
        for (text, error) in [
            ("Nope=true", "unrecognized feature gate: Nope"),
            ("AllBeta", "missing bool value for AllBeta"),
            ("AllBeta=x", "invalid value of AllBeta=x: expected true or false"),
        ] {
            assert_eq!(super::parse(text), Err(error.to_owned()));
        }
        let alone = super::parse("LeaseCheckpointPersist=true").unwrap();
        assert!(super::check(&alone).is_err());
        let both = super::parse("LeaseCheckpointPersist=true,LeaseCheckpoint=true").unwrap();
        assert_eq!(super::check(&both), Ok(()));
    }
}
