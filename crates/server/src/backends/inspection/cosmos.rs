//! Rules for Azure Cosmos DB.

use cosmos_journal::{Indexing, Inspection, Throughput};
use diagnosis::{Check, Findings, Subject};
use wire::doctor::Severity::{Critical, Notice, Warning};

/// The findings that it gives no subject are about the member.
pub(super) fn check(found: &Inspection, out: &mut Findings) {
    if found.contacts_metadata {
        let problem = "The Azure SDK contacts the metadata address although a key file is used.";
        let remedy = "Set COSMOS_DISABLE_IMDS=1 in the member's environment.";
        out.add(Notice, Check::MetadataAddress, problem, remedy);
    }
    out.about(&Subject::Database);
    let guarantee = format!("The account has {}.", found.guarantee);
    if found.may_lose_writes {
        let remedy =
            "Run `az cosmosdb update -g GROUP -n ACCOUNT --default-consistency-level Strong`.";
        out.add(Warning, Check::BoundedStaleness, guarantee, remedy);
    } else if found.regions == 1 {
        out.add(
            Notice,
            Check::SingleCopy,
            guarantee,
            "Add regions with `az cosmosdb update --locations`.",
        );
    }
    let Some((throughput, indexing)) = found.container else {
        let remedy = "Correct --journal, or create it with `meridian cosmos init ADDRESS`.";
        return out.add(Critical, Check::Database, "The container does not exist.", remedy);
    };
    check_indexing(indexing, out);
    if let Throughput::Autoscale(max) = throughput {
        out.add(
            Notice,
            Check::Autoscale,
            format!(
                "Autoscale bills each hour's peak at 1.5 times the manual rate, and background \
                 work alone can reach {} RU/s.",
                max / 4
            ),
            "If the load is steady, run `az cosmosdb sql container throughput migrate -t manual`.",
        );
    }
}

fn check_indexing(indexing: Indexing, out: &mut Findings) {
    let (severity, problem) = match indexing {
        Indexing::Slot => return,
        Indexing::NoSlot => (Critical, "The slot has no consistent index, which range reads need."),
        Indexing::Manual => (Warning, "Indexing is not automatic, so queries can miss entries."),
        Indexing::Everything => (Notice, "All fields are indexed, which makes writes cost more."),
    };
    let policy = concat!(
        r#"{"automatic":true,"indexingMode":"consistent","#,
        r#""includedPaths":[{"path":"/slot/?"}],"excludedPaths":[{"path":"/*"}]}"#
    );
    let remedy = format!(
        "Run `az cosmosdb sql container update -g GROUP -a ACCOUNT -d DATABASE -n CONTAINER \
         --idx '{policy}'`."
    );
    out.add(severity, Check::Indexing, problem, remedy);
}
