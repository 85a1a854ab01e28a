//! Decides from the published figures whether accounts fit, and which should leave a host that has
//! too many.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::contents::Contents;
use crate::host::Presence;
use crate::placement;
use crate::record::Account;
use crate::usage::HostLoad;

/// A host passes accounts on when they have claimed more than so many sixteenths of its room, and
/// only to one that stays below the second figure. The gap keeps them from coming back.
const CROWDED: u64 = 13;
const ROOMY: u64 = 11;

/// An account that serves on the host which considers passing one on.
#[derive(Clone, Copy, Debug)]
pub struct Carried<'a> {
    /// The account.
    pub account: &'a Account,
    /// The memory of its data and its clients.
    pub memory: u64,
    /// Its work, in small requests a second.
    pub units: u64,
    /// It has come so recently that its work is no reason to move it again.
    pub is_new: bool,
}

/// The decision to pass an account on.
#[derive(Clone, Debug)]
pub struct Relief<'a> {
    /// The account.
    pub account: &'a Account,
    /// The host that gets it.
    pub to: String,
    /// Its new [`declined_by`](crate::Footprint::declined_by).
    pub declined_by: Vec<String>,
}

/// True if the accounts of a host have little memory left to grow into.
#[must_use]
pub fn is_crowded(load: &HostLoad) -> bool {
    load.room.is_some_and(|room| load.claimed > room / 16 * CROWDED)
}

/// The account that the host `name` should pass on, if it is crowded or congested and a move helps.
#[must_use]
pub fn relief<'a>(
    contents: &Contents,
    name: &str,
    own: &HostLoad,
    mut carried: Vec<Carried<'a>>,
) -> Option<Relief<'a>> {
    let lacks_memory = is_crowded(own);
    if lacks_memory {
        carried.sort_by_key(|it| Reverse(it.memory));
    } else if own.is_congested {
        carried.retain(|it| !it.is_new && it.units >= own.units / 10);
        carried.sort_by_key(|it| Reverse(it.units));
    } else {
        return None;
    }

    let mut others: Vec<_> = contents.hosts.values().filter(|host| host.name != name).collect();
    others.retain(|host| host.presence == Presence::Up);
    let mut others: Vec<_> =
        others.into_iter().filter_map(|host| Some((&host.name, contents.load_of(host)?))).collect();
    others.sort_by_key(|(_, load)| if lacks_memory { u64::MAX - load.free() } else { load.units });

    carried.iter().find_map(|it| {
        // An account that floods by itself would only congest the next host, and so stays.
        let takes = |load: &HostLoad| {
            let stays_roomy =
                load.room.is_none_or(|room| load.claimed + it.memory <= room / 16 * ROOMY);
            let evens_out = !load.is_congested && load.units + it.units <= own.units / 5 * 4;
            stays_roomy && (lacks_memory || evens_out)
        };
        others.iter().filter(|(_, load)| takes(load)).find_map(|(to, _)| {
            let declined_by = placement::steer(contents, it.account, name, to)?;
            Some(Relief { account: it.account, to: (*to).clone(), declined_by })
        })
    })
}

/// True if `account` has hosts, and none of them has the memory free to load it.
#[must_use]
pub fn fits_nowhere(contents: &Contents, account: &Account) -> bool {
    let Some(footprint) = contents.footprints.get(&account.id) else { return false };
    let is_too_full = |load: &HostLoad| load.free() < footprint.data_memory;

    let hosts = placement::candidates(contents, account);
    !hosts.is_empty() && hosts.iter().all(|host| contents.load_of(host).is_some_and(is_too_full))
}

/// Those of `loaded`, the accounts in memory on the host `name`, for which the other hosts would
/// have no room if that one were lost. Small accounts go first, as they do after a real loss,
/// and the result has that order too.
#[must_use]
pub fn without_room_after_loss<'a>(
    contents: &Contents,
    name: &str,
    mut loaded: Vec<&'a Account>,
) -> Vec<&'a Account> {
    let memory =
        |account: &Account| contents.footprints.get(&account.id).map_or(0, |it| it.memory());
    let mut free: BTreeMap<&str, u64> = BTreeMap::new();
    for host in contents.hosts.values() {
        free.insert(&host.name, contents.load_of(host).map_or(u64::MAX, HostLoad::free));
    }

    loaded.sort_by_key(|account| memory(account));
    loaded.retain(|account| {
        if placement::hosts(contents, account).iter().any(|it| it.name != name && !it.is_observer) {
            return false;
        }

        let mut others = placement::candidates(contents, account);
        others.retain(|host| host.name != name && !host.is_observer);
        let taker = others.iter().find(|host| free[host.name.as_str()] >= memory(account));
        if let Some(free) = taker.and_then(|host| free.get_mut(host.name.as_str())) {
            *free -= memory(account);
        }
        // An account whose regions have no other host lacks more than memory.
        taker.is_none() && !others.is_empty()
    });
    loaded
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AccountId, Change, Document, Footprint, Host};

    /// Hosts h0, h1 and so on, each with a room of 160, of which this much is claimed.
    fn service(claimed: &[u64]) -> Contents {
        let mut contents = Contents::default();
        for (nth, claimed) in claimed.iter().enumerate() {
            let load = HostLoad { room: Some(160), claimed: *claimed, ..HostLoad::default() };
            contents.apply(&Change::Host(Host::named(&format!("h{nth}"))));
            contents.apply(&Change::Load(format!("h{nth}"), Some(load)));
        }
        contents
    }

    fn host_of(contents: &Contents, account: &Account) -> String {
        placement::hosts(contents, account)[0].name.clone()
    }

    /// Accounts on h0 that need this much memory.
    fn accounts(contents: &mut Contents, memory: &[u64]) -> Vec<Account> {
        let new = Account::new(Document::new("a".parse().unwrap()), 0);
        let all = (1..).map(|id| Account { id: AccountId(id), ..new.clone() });
        let all = all.filter(|account| host_of(contents, account) == "h0");
        let accounts: Vec<_> = all.take(memory.len()).collect();
        for (account, memory) in accounts.iter().zip(memory) {
            let footprint = Footprint { data_memory: *memory, ..Footprint::default() };
            contents.apply(&Change::Footprint(account.id, Some(footprint)));
        }
        accounts
    }

    fn carried<'a>(contents: &Contents, accounts: &'a [Account], units: u64) -> Vec<Carried<'a>> {
        let memory = |account: &Account| contents.footprint(account.id).memory();
        let carried = |account| Carried { account, memory: memory(account), units, is_new: false };
        accounts.iter().map(carried).collect()
    }

    fn edit(contents: &mut Contents, account: &Account, edit: impl FnOnce(&mut Footprint)) {
        let mut footprint = contents.footprint(account.id);
        edit(&mut footprint);
        contents.apply(&Change::Footprint(account.id, Some(footprint)));
    }

    #[test]
    fn an_account_that_every_host_declines_goes_round() {
        let mut contents = service(&[150, 150, 150]);
        let account = accounts(&mut contents, &[20]).remove(0);
        assert!(fits_nowhere(&contents, &account));

        let mut visited = Vec::new();
        for _ in 0..6 {
            let host = host_of(&contents, &account);
            edit(&mut contents, &account, |footprint| footprint.decline(&host));
            visited.push(host);
        }
        assert_eq!(visited[..3], visited[3..]);
        visited[..3].sort();
        assert_eq!(visited[..3], ["h0", "h1", "h2"]);
    }

    #[test]
    fn nothing_is_declined_beside_a_host_that_knows_no_footprints() {
        let mut contents = service(&[0, 0]);
        let account = accounts(&mut contents, &[20]).remove(0);
        edit(&mut contents, &account, |footprint| footprint.decline("h0"));
        assert_eq!(host_of(&contents, &account), "h1");

        contents.apply(&Change::Host(Host { process: 7, ..Host::named("h1") }));
        assert_eq!(host_of(&contents, &account), "h0");
    }

    #[test]
    fn a_crowded_host_passes_on_its_largest_account_that_leaves_the_other_roomy() {
        let mut contents = service(&[140, 100, 70]);
        let accounts = accounts(&mut contents, &[70, 40, 30]);
        let all = carried(&contents, &accounts, 0);
        let below = HostLoad { claimed: 130, ..contents.loads["h0"] };
        assert!(relief(&contents, "h0", &below, all.clone()).is_none());

        let chosen = relief(&contents, "h0", &contents.loads["h0"], all).unwrap();
        assert_eq!((chosen.account.id, chosen.to.as_str()), (accounts[1].id, "h2"));
        edit(&mut contents, &accounts[1], |it| it.declined_by = chosen.declined_by);
        assert_eq!(host_of(&contents, &accounts[1]), "h2");

        edit(&mut contents, &accounts[1], |footprint| footprint.decline("h2"));
        assert_eq!(host_of(&contents, &accounts[1]), "h0", "it had no room after all");
    }

    #[test]
    fn one_of_two_floods_moves_and_a_single_one_stays() {
        let mut contents = service(&[10, 10]);
        let accounts = accounts(&mut contents, &[1, 1]);
        let own = HostLoad { units: 2000, is_congested: true, ..contents.loads["h0"] };
        let moves = |carried| relief(&contents, "h0", &own, carried).is_some();

        assert!(moves(carried(&contents, &accounts, 1000)));
        assert!(!moves(carried(&contents, &accounts[..1], 2000)));
        let two = carried(&contents, &accounts, 1000).into_iter();
        assert!(!moves(two.map(|it| Carried { is_new: true, ..it }).collect()));
    }

    #[test]
    fn the_loss_of_a_host_leaves_out_the_largest_accounts() {
        let mut contents = service(&[100, 120, 120]);
        let mut accounts = accounts(&mut contents, &[30, 35, 25]);
        let left_out = |accounts: &[Account]| {
            let left_out = without_room_after_loss(&contents, "h0", accounts.iter().collect());
            left_out.iter().map(|account| account.id).collect::<Vec<_>>()
        };
        assert_eq!(left_out(&accounts), [accounts[1].id]);

        accounts[0].document.copies = 2;
        assert_eq!(left_out(&accounts), []);
    }
}
