//! A model of the rules in `journal::remote::items::head`, in all interleavings of two writers.
//!
//! It has one partition, no clock, and one delayed copy of a request. The way without a head is
//! taken as right, and so is a single step. `model.rs` runs the real code on random schedules.

use std::collections::HashSet;

const SLOTS: usize = 4;
/// The slot of the entry that raises the level. An earlier release cannot apply it.
const LEVEL_SLOT: usize = 0;

/// The nonces of a history, or of the slots. 0 is a free slot.
type Nonces = [u8; SLOTS];
const SEAL: u8 = u8::MAX;
/// See [`World::renumbered`].
const NEW_TAG: u8 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Member,
    /// A command of this release, which proves no heads.
    Command,
    /// A member of an earlier release, which knows none.
    Earlier,
}

/// What else happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Trouble {
    /// Slots are trimmed, and deleted at once.
    Removal,
    /// The service goes back to a backup, once.
    Restore,
    /// The second writer seals the log.
    Seal,
    /// The head is deleted, at any time.
    HeadDeleted,
}

/// The rule that is left out, to show that the model needs it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Omitted {
    Nothing,
    Proof,
    HeadOfCommand,
    DeletionAtSeal,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Head {
    last: u8,
    nonce: u8,
    is_proven: bool,
    tag: u8,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Request {
    slot: u8,
    nonce: u8,
    /// For a batch: the tag that it replaces, and whether its head is proven.
    head: Option<(Option<u8>, bool)>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
enum Step {
    #[default]
    Idle,
    Send(Request),
    Confirm(Request, Option<u8>),
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Writer {
    history: Nonces,
    /// Set if this writer has appended its last entry itself: the tag of that entry's head, if any.
    own: Option<Option<u8>>,
    step: Step,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Service {
    slots: Nonces,
    first: u8,
    head: Option<Head>,
    /// What was first written to each slot, which no deletion changes.
    truth: Nonces,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct World {
    service: Service,
    writers: [Writer; 2],
    delayed: Option<Request>,
    has_delayed: bool,
    backup: Option<Service>,
    is_restored: bool,
    /// A member writes to the successor.
    has_moved: bool,
}

fn length(nonces: Nonces) -> usize {
    nonces.iter().take_while(|nonce| **nonce != 0).count()
}

impl Request {
    fn tag(&mut self) -> Option<&mut u8> {
        self.head.as_mut()?.0.as_mut()
    }
}

impl World {
    /// Returns the head's new tag, if any, or `None` for a conflict.
    #[expect(clippy::option_option, reason = "as Writer::own")]
    fn deliver(&mut self, Request { slot, nonce, head }: Request) -> Option<Option<u8>> {
        let service = &mut self.service;
        let is_expected = head.is_none_or(|(tag, _)| tag == service.head.map(|it| it.tag));
        if service.slots[usize::from(slot)] != 0 || !is_expected {
            return None;
        }

        service.slots[usize::from(slot)] = nonce;
        if slot >= service.first {
            service.truth[usize::from(slot)] = nonce;
        }
        Some(head.map(|(_, is_proven)| {
            service.head = Some(Head { last: slot, nonce, is_proven, tag: NEW_TAG });
            NEW_TAG
        }))
    }

    /// A tag matters only while the service or the backup has it. Those get the numbers 1 and 2,
    /// and all others 0, which makes the number of states finite.
    fn renumbered(mut self) -> Self {
        let alive = [Some(self.service), self.backup].map(|it| Some(it?.head?.tag));
        let requests = self.writers.iter_mut().map(|it| (it.own.as_mut(), &mut it.step));
        let mut tags = Vec::new();
        for (own, step) in requests {
            tags.extend(own.and_then(Option::as_mut));
            tags.extend(match step {
                Step::Idle => None,
                Step::Send(request) => request.tag(),
                Step::Confirm(request, tag) => {
                    request.head = None;
                    tag.as_mut()
                }
            });
        }
        tags.extend(self.delayed.as_mut().and_then(Request::tag));
        let services = std::iter::once(&mut self.service).chain(&mut self.backup);
        tags.extend(services.filter_map(|it| Some(&mut it.head.as_mut()?.tag)));

        for tag in tags {
            *tag = alive.iter().position(|it| *it == Some(*tag)).map_or(0, |nth| nth as u8 + 1);
        }
        self
    }

    fn is_true(&self, history: Nonces) -> bool {
        history[..length(history)] == self.service.truth[..length(history)]
    }
}

struct Model {
    kinds: [Kind; 2],
    trouble: Trouble,
    omitted: Omitted,
}

impl Model {
    /// The number of states, or what has gone wrong in one.
    fn explore(&self) -> Result<usize, &'static str> {
        let mut seen = HashSet::from([World::default()]);
        let mut open = vec![World::default()];
        while let Some(world) = open.pop() {
            let mut next = self.troubles(world);
            for who in 0..2 {
                self.check_read(&world, who)?;
                self.steps(world, who, &mut next)?;
            }
            // No member starts on a log with a gap, which a create after a loss can leave.
            next.retain(|it| {
                it.service.truth[length(it.service.truth)..].iter().all(|it| *it == 0)
            });
            open.extend(next.into_iter().map(World::renumbered).filter(|it| seen.insert(*it)));
        }
        Ok(seen.len())
    }

    fn troubles(&self, world: World) -> Vec<World> {
        let mut next = Vec::new();
        let mut then = |change: &dyn Fn(&mut World)| {
            let mut changed = world;
            change(&mut changed);
            next.push(changed);
        };

        then(&|it| it.delayed.take().into_iter().for_each(|request| _ = it.deliver(request)));
        let Service { first, truth, .. } = world.service;
        match self.trouble {
            Trouble::Removal => {
                let next = length(truth).min(usize::from(first) + 1);
                then(&|it| {
                    it.service.first = next as u8;
                    it.service.slots[..next].fill(0);
                });
            }
            Trouble::Restore if world.is_restored => {}
            Trouble::Restore => match world.backup {
                None => then(&|it| it.backup = Some(it.service)),
                Some(service) => {
                    then(&|it| *it = World { service, backup: None, is_restored: true, ..*it })
                }
            },
            Trouble::Seal if truth.contains(&SEAL) => then(&|it| {
                it.service.head.take_if(|_| self.omitted != Omitted::DeletionAtSeal);
                it.has_moved = true;
            }),
            Trouble::Seal => {}
            Trouble::HeadDeleted => then(&|it| it.service.head = None),
        }
        next
    }

    /// A read is one request, so it is checked in every state.
    fn check_read(&self, world: &World, who: usize) -> Result<(), &'static str> {
        let history = world.writers[who].history;
        let Some(head) = world.service.head.filter(|it| it.is_proven) else { return Ok(()) };
        let last = usize::from(head.last);
        if length(history) != last + 1 || history[last] != head.nonce {
            return Ok(());
        }

        let entries = world.service.truth.map(|nonce| if nonce == SEAL { 0 } else { nonce });
        if history == entries && !world.has_moved { Ok(()) } else { Err("stale read") }
    }

    fn steps(&self, world: World, who: usize, next: &mut Vec<World>) -> Result<(), &'static str> {
        let writer = world.writers[who];
        let with = |mut world: World, writer| {
            world.writers[who] = writer;
            world
        };
        let failed = Writer { own: None, step: Step::Idle, ..writer };

        match writer.step {
            Step::Idle => {
                next.extend(self.learn(&world, who).map(|it| with(world, it)));
                if let Some(request) = self.prepare(&world, who) {
                    next.push(with(world, Writer { step: Step::Send(request), ..writer }));
                }
            }
            Step::Send(request) => {
                if !world.has_delayed {
                    next.push(with(
                        World { delayed: Some(request), has_delayed: true, ..world },
                        failed,
                    ));
                }
                let mut after = world;
                let writer = match after.deliver(request) {
                    None => failed,
                    Some(tag) if request.head.is_some_and(|(_, is_proven)| is_proven) => {
                        acknowledge(&after, writer, request, tag)?
                    }
                    Some(tag) => Writer { step: Step::Confirm(request, tag), ..writer },
                };
                next.push(with(after, writer));
            }
            Step::Confirm(request, tag) => {
                let slot = usize::from(request.slot);
                let is_confirmed = request.slot >= world.service.first
                    && world.is_true(writer.history)
                    && (!world.is_restored || world.service.slots[slot] == request.nonce);
                let writer =
                    if is_confirmed { acknowledge(&world, writer, request, tag)? } else { failed };
                next.push(with(world, writer));
            }
        }
        Ok(())
    }

    /// Takes the next entry from a peer. Even an earlier release reads up to the tail to seal.
    fn learn(&self, world: &World, who: usize) -> Option<Writer> {
        let mut history = world.writers[who].history;
        let slot = length(history);
        let nonce = *world.service.truth.get(slot)?;
        let can_apply = self.kinds[who] != Kind::Earlier || self.trouble == Trouble::Seal;
        let may_learn = nonce != 0 && nonce != SEAL && can_apply && world.is_true(history);
        history[slot] = nonce;
        may_learn.then(|| Writer { history, own: None, ..world.writers[who] })
    }

    /// The request of the next append, after the read of the head.
    fn prepare(&self, world: &World, who: usize) -> Option<Request> {
        let Writer { history, own, .. } = world.writers[who];
        let slot = length(history);
        let is_seal = self.trouble == Trouble::Seal && who == 1;
        let kind = self.kinds[who];
        if slot == SLOTS
            || history.contains(&SEAL)
            || (kind == Kind::Earlier && slot > LEVEL_SLOT && !is_seal)
        {
            return None;
        }
        if own.is_none() && !world.is_true(history) {
            return None;
        }

        let found = world.service.head;
        let head = match (kind == Kind::Member && slot > LEVEL_SLOT, own) {
            (true, Some(tag)) => Some((tag, tag.is_some())),
            (true, None) => {
                let follows =
                    |it: Head| usize::from(it.last) + 1 == slot && it.nonce == history[slot - 1];
                Some((found.map(|it| it.tag), found.is_some_and(|it| it.is_proven && follows(it))))
            }
            (false, Some(tag)) => {
                let heeds = kind == Kind::Command && self.omitted != Omitted::HeadOfCommand;
                heeds.then_some((tag, false))
            }
            (false, None) => {
                let heeds = kind != Kind::Earlier && self.omitted != Omitted::HeadOfCommand;
                heeds.then(|| (found.map(|it| it.tag), false))
            }
        };
        let head = head.map(|(tag, it)| (tag, !is_seal && (it || self.omitted == Omitted::Proof)));

        // An entry keeps its nonce in all attempts, and has another in another history.
        let nonce = if is_seal {
            SEAL
        } else {
            1 + who as u8 + 2 * slot.checked_sub(1).map_or(0, |it| history[it])
        };
        Some(Request { slot: slot as u8, nonce, head })
    }
}

fn acknowledge(
    world: &World,
    mut writer: Writer,
    request: Request,
    tag: Option<u8>,
) -> Result<Writer, &'static str> {
    writer.history[usize::from(request.slot)] = request.nonce;
    let acknowledged = Writer { own: Some(tag), step: Step::Idle, ..writer };
    if world.is_true(writer.history) { Ok(acknowledged) } else { Err("lost write") }
}

#[test]
fn no_interleaving_loses_a_write_or_reads_a_stale_tail() {
    for other in [Kind::Member, Kind::Command, Kind::Earlier] {
        for trouble in [Trouble::Removal, Trouble::Restore, Trouble::Seal, Trouble::HeadDeleted] {
            let model = Model { kinds: [Kind::Member, other], trouble, omitted: Omitted::Nothing };
            let states = model.explore();
            assert!(states.is_ok_and(|count| count > 100), "{other:?}, {trouble:?}: {states:?}");
        }
    }
}

#[test]
fn each_rule_is_needed() {
    for (other, trouble, omitted) in [
        (Kind::Member, Trouble::Removal, Omitted::Proof),
        (Kind::Command, Trouble::Removal, Omitted::HeadOfCommand),
        (Kind::Earlier, Trouble::Seal, Omitted::DeletionAtSeal),
    ] {
        let model = Model { kinds: [Kind::Member, other], trouble, omitted };
        assert!(model.explore().is_err(), "{omitted:?}");
    }
}
