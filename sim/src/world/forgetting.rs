//! The last act of a world in which replicas share a journal: its database loses the entries that it acknowledged last,
//! and in half of these worlds others stand in their place. No replica may answer or write any more, restarted or not.

use std::sync::Arc;
use std::time::Duration;

use journal::Slot;
use parking_lot::Mutex;

use super::client::Client;
use super::stream::Outlet;
use super::{CLIENTS, JOURNAL, SECOND, Site, World};
use meridian::wire::etcdserverpb as pb;

/// Long enough for a replica to notice, to end, and to be started again.
const ENOUGH: u64 = 8 * SECOND;
const PATIENCE: Duration = Duration::from_secs(5);

impl World {
    /// Loses entries once all replicas have applied them, and looks at what becomes of it.
    pub(crate) fn forget(&mut self) {
        let tail = self.depot.lock().tail();
        let lost = self.nemesis.dice.between(1, 20).min(tail.0.saturating_sub(2));
        let others = self.nemesis.dice.chance(500);
        let lost = self.depot.lock().forget(Slot(tail.0 - lost), others);
        if lost == 0 {
            return;
        }
        self.net.0.lock().counts.journal_forgot += 1;
        self.say(
            JOURNAL,
            format_args!("loses {lost} entries before slot {tail}, others: {others}"),
        );
        let answered = self.ask_everywhere();
        self.for_a_while(ENOUGH);
        for (site, what) in answered.lock().iter() {
            self.findings.push(format!("{site} {what}, though the journal has lost entries"));
        }
        for member in self.members.iter().filter(|member| !member.is_removed()) {
            if member.engine().is_some_and(|engine| engine.status().stop_reason.is_none()) {
                let site = member.site;
                self.findings.push(format!("{site} goes on, though the journal has lost entries"));
            }
        }
    }

    /// Writes and reads at every replica; who answers is noted.
    fn ask_everywhere(&self) -> Arc<Mutex<Vec<(Site, &'static str)>>> {
        let answered = Arc::new(Mutex::new(Vec::new()));
        for site in self.office.replicas.lock().iter().copied() {
            let outlet = Outlet { net: self.net.clone(), site: CLIENTS };
            let answered = Arc::clone(&answered);
            self.clients.spawn(async move {
                let mut client = Client::new(&outlet, site);
                let (key, mut writer) = (bytes::Bytes::from_static(b"late"), client.clone());
                let range = pb::RangeRequest { key: key.clone(), ..Default::default() };
                let put = pb::PutRequest { key, ..Default::default() };
                let (read, written) = futures::join!(
                    client.call::<_, pb::RangeResponse>("/etcdserverpb.KV/Range", range, PATIENCE),
                    writer.call::<_, pb::PutResponse>("/etcdserverpb.KV/Put", put, PATIENCE),
                );
                let read = read.is_ok().then_some((site, "answers a read"));
                let written = written.is_ok().then_some((site, "acknowledges a write"));
                answered.lock().extend(read.into_iter().chain(written));
            });
        }
        answered
    }
}
