//! Three mounts borrow one directory from each other, from one seed (ADR 85).
//!
//! [`DirectoryLoan`], the leader and the shard machine decide. Between any two of their actions a
//! mount may pause or die, a reply may be lost, and another leader may take over.
//!
//! The oracle keeps the directory as programs were promised it. Each answer must agree with that,
//! unless the holder has been silent for [`LOAN_MS`]. Even then, the shard must have a state that
//! the holder's programs once saw.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use eggs_open_file::{ChangeNumber, DirectoryLoan};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    CreateFile, CreateTransient, FinishedFile, LastContent, LoanBatch, LoanStage, NewContent,
    NewTransient, RecallId, RecallRequest, Replace, ShardChange, ShardQuery, ShardReply,
};
use eggs_proto::{FileTime, InodeId, LOAN_MS, Name, NewAttributes, Refusal, RequestId};
use eggs_shard::leader::{Fate, LeaderStep, PendingRequest, QuerySender, ShardLeader};

use crate::cluster::{NO_FAULT, SHARD, SimShard, expected, place};
use crate::dice::Dice;

const DIR: InodeId = InodeId::ROOT;
const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const NEW: NewAttributes = NewAttributes {
    mode: 0o644,
    uid: 0,
    gid: 0,
    mtime: None,
    atime: None,
};

type Listing = BTreeMap<Name, InodeId>;
type Reply = Result<ShardReply, Refusal>;
/// The broken promise.
type Verdict = Result<(), String>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LoanBug {
    /// The leader answers a query once it has waited, also if the loan goes on.
    QueryPassesLoan,
    /// The state machine relies on the leader's check.
    ChangePassesLoan,
    /// The holder does not look at its clock.
    LoanUsedTooLong,
}

/// A change on its way to the shard and back.
struct Flight {
    id: RequestId,
    change: ShardChange,
    stage: FlightStage,
    /// Whether the shard has seen a copy before.
    is_repeated: bool,
}

enum FlightStage {
    Sent,
    Waiting(PendingRequest),
    Proposed(PendingRequest),
    Applied(Reply),
}

#[derive(Default)]
struct Host {
    id: u64,
    paused_until: u64,
    loan: Option<DirectoryLoan>,
    uploads: Vec<(ChangeNumber, FinishedFile)>,
    batch: Option<Flight>,
    creation: Option<Flight>,
    lookup: Option<(Name, PendingRequest)>,
    poll: Option<PendingRequest>,
    answered: Option<RecallId>,
}

/// What the holder has promised beyond the shard's state.
struct Promises {
    holder: u64,
    /// When the shard applied the holder's last batch.
    heard_ms: u64,
    /// The directory after each change, from the one that the shard has.
    states: VecDeque<Listing>,
}

#[derive(Clone, Copy, Debug, Default)]
struct LoanCounts {
    changes: u32,
    recalls: u32,
    losses: u32,
}

struct LoanRun {
    dice: Dice,
    bug: Option<LoanBug>,
    shard: SimShard,
    now_ms: u64,
    numbers: u64,
    promises: Option<Promises>,
    counts: LoanCounts,
}

fn simulate_loans(seed: u64, bug: Option<LoanBug>) -> Result<LoanCounts, String> {
    let mut run = LoanRun {
        dice: Dice::new(seed),
        bug,
        shard: SimShard::new(),
        now_ms: 0,
        numbers: 0,
        promises: None,
        counts: LoanCounts::default(),
    };
    let mut hosts = [run.new_host(), run.new_host(), run.new_host()];
    for _ in 0..4000 {
        run.now_ms += run.dice.below(20);
        run.shard.set_clock(run.now_ms);
        let host = &mut hosts[run.dice.below(3) as usize];
        match run.dice.below(1000) {
            0 => *host = run.new_host(),
            1..=2 => host.paused_until = run.now_ms + run.dice.below(2 * LOAN_MS),
            3 => run.change_leader(&mut hosts),
            _ => run.act(host)?,
        }
    }
    Ok(run.counts)
}

impl LoanRun {
    fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    fn new_host(&mut self) -> Host {
        Host {
            id: self.number(),
            ..Host::default()
        }
    }

    fn name(&self) -> Name {
        place(self.dice.pick(&NAMES)).name
    }

    fn stored(&self) -> Listing {
        let named = |name| Some((place(name).name, self.shard.named(name)?));
        NAMES.into_iter().filter_map(named).collect()
    }

    fn change_leader(&mut self, hosts: &mut [Host]) {
        self.shard.leader = ShardLeader::new(SHARD, self.number() << 32);
        for host in hosts {
            (host.lookup, host.poll) = (None, None);
            for flight in [&mut host.batch, &mut host.creation].into_iter().flatten() {
                flight.stage = FlightStage::Sent;
            }
        }
    }

    /// A request goes on at the shard also while its host stands still.
    fn act(&mut self, host: &mut Host) -> Verdict {
        let (now, runs) = (self.now(), self.now_ms >= host.paused_until);
        match self.dice.below(8) {
            0 | 1 => {
                if let (Some(reply), Some(loan)) =
                    (self.fly(&mut host.batch, runs)?, &mut host.loan)
                {
                    loan.on_reply(reply.ok().map(expected).as_ref());
                    if loan.has_ended() {
                        (host.loan, host.uploads) = (None, Vec::new());
                    }
                }
            }
            2 => drop(self.fly(&mut host.creation, runs)?),
            3 => self.look_up(host)?,
            _ if !runs => {}
            4 => self.poll(host),
            5 => {
                let Some(loan) = &mut host.loan else {
                    return Ok(());
                };
                if let Some((number, file)) = host.uploads.pop() {
                    loan.on_upload(number, Some(file));
                } else if let Some(batch) = loan.next_batch(now) {
                    host.batch = Some(self.flight(host.id, batch.into()));
                }
            }
            _ => self.run_program(host)?,
        }
        Ok(())
    }

    const fn now(&self) -> Duration {
        Duration::from_millis(self.now_ms)
    }

    fn flight(&mut self, client: u64, change: ShardChange) -> Flight {
        let sequence = self.number();
        Flight {
            id: RequestId { client, sequence },
            change,
            stage: FlightStage::Sent,
            is_repeated: false,
        }
    }

    fn run_program(&mut self, host: &mut Host) -> Verdict {
        let has_clock = self.bug != Some(LoanBug::LoanUsedTooLong);
        let now = if has_clock {
            self.now()
        } else {
            Duration::ZERO
        };
        if let Some(loan) = &mut host.loan {
            if loan.is_usable(now) && loan.backlog() < 8 {
                return self.change_in_memory(host.id, loan, &mut host.uploads);
            }
        } else if host.creation.is_none() && host.lookup.is_none() {
            match self.dice.below(30) {
                0..=2 => host.loan = Some(DirectoryLoan::new(DIR, host.id)),
                3 => {
                    let create = CreateFile {
                        dir: DIR,
                        name: self.name(),
                        replace: Replace::Never,
                        attributes: NEW,
                        content: Vec::new(),
                    };
                    host.creation = Some(self.flight(host.id, create.into()));
                }
                4 => {
                    let name = self.name();
                    match self.meet(&name) {
                        Some(pending) => host.lookup = Some((name, pending)),
                        None => self.check_seen(&name)?,
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn change_in_memory(
        &mut self,
        holder: u64,
        loan: &mut DirectoryLoan,
        uploads: &mut Vec<(ChangeNumber, FinishedFile)>,
    ) -> Verdict {
        let (name, other, stored) = (self.name(), self.name(), self.stored());
        let seen = loan
            .lookup_name(&name)
            .unwrap_or(stored.get(&name).copied());
        let promises = self.promises.as_ref().filter(|it| it.holder == holder);
        let promises = promises.ok_or("a host has changed a directory that is not its own")?;
        let mut state = promises.states.back().cloned().unwrap_or_default();
        if state.remove(&name) != seen {
            return Err(format!("the holder does not see its own change of {name}"));
        }
        match seen {
            None => {
                let file = self.finished_file(holder);
                state.insert(name.clone(), file.content.file);
                uploads.extend(
                    loan.queue_publish(name, file.content.file)
                        .map(|it| (it, file)),
                );
            }
            Some(_) if name == other || self.dice.percent(50) => drop(loan.queue_unlink(name)),
            Some(inode) => {
                state.insert(other.clone(), inode);
                loan.queue_rename(name, other, inode);
            }
        }
        self.counts.changes += 1;
        self.promises
            .iter_mut()
            .for_each(|it| it.states.push_back(state.clone()));
        Ok(())
    }

    fn finished_file(&mut self, client: u64) -> FinishedFile {
        let create = CreateTransient {
            dir: DIR,
            attributes: NEW,
            note: String::new(),
        };
        let Flight { id, change, .. } = self.flight(client, create.into());
        let created = self.shard.apply(PeerRole::Client, client, id, change);
        let NewTransient { file, cookie } = expected(created.expect("nothing refuses it"));
        let last = LastContent::Inline(vec![1]);
        FinishedFile {
            content: NewContent { file, cookie, last },
            attributes: NEW,
            ctime: FileTime(1),
        }
    }

    fn step(&mut self, pending: &mut PendingRequest) -> LeaderStep {
        let (now, shard) = (self.shard.instant(), &mut self.shard);
        let step = shard.leader.step_request(now, &shard.store, pending);
        step.expect(NO_FAULT)
    }

    fn finish(&mut self, pending: PendingRequest) {
        let now = self.shard.instant();
        self.shard
            .leader
            .finish_request(now, pending, Fate::Applied);
    }

    fn poll(&mut self, host: &mut Host) {
        let Some(loan) = &mut host.loan else { return };
        let (owner, answered) = (host.id, host.answered);
        let new = || PendingRequest::for_poll(RecallRequest { owner, answered }, Duration::MAX);
        let mut pending = host.poll.take().unwrap_or_else(new);
        let LeaderStep::Recall(recall) = self.step(&mut pending) else {
            return host.poll = Some(pending);
        };
        self.finish(pending);
        if recall.is_some() && loan.is_usable(self.now()) {
            self.counts.recalls += 1;
            loan.close();
            host.answered = recall;
        }
    }

    fn meet(&self, name: &Name) -> Option<PendingRequest> {
        let (name, sender) = (name.clone(), QuerySender::Peer(PeerRole::Client));
        let query = ShardQuery::Lookup { dir: DIR, name };
        PendingRequest::for_query(self.shard.view(), sender, &query, None).expect(NO_FAULT)
    }

    fn look_up(&mut self, host: &mut Host) -> Verdict {
        let Some((name, mut pending)) = host.lookup.take() else {
            return Ok(());
        };
        if self.step(&mut pending) != LeaderStep::Serve {
            host.lookup = Some((name, pending));
            return Ok(());
        }
        self.finish(pending);
        match self.meet(&name).filter(PendingRequest::has_met_loan) {
            Some(again) if self.bug != Some(LoanBug::QueryPassesLoan) => {
                host.lookup = Some((name, again));
                Ok(())
            }
            Some(_) | None => self.check_seen(&name),
        }
    }

    /// Another host than the holder has seen the shard's state of a name.
    fn check_seen(&self, name: &Name) -> Verdict {
        let promises = self.promises.as_ref();
        let alive = promises.filter(|it| self.now_ms < it.heard_ms + LOAN_MS);
        match alive.and_then(|it| it.states.back()) {
            Some(promised) if promised.get(name) != self.stored().get(name) => {
                Err(format!("a host has missed the holder's change of {name}"))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Moves a change one stage on. Returns its reply when that reaches the host.
    fn fly(&mut self, slot: &mut Option<Flight>, runs: bool) -> Result<Option<Reply>, String> {
        let Some(mut flight) = slot.take() else {
            return Ok(None);
        };
        flight.stage = match std::mem::replace(&mut flight.stage, FlightStage::Sent) {
            FlightStage::Sent => {
                let view = self.shard.view();
                let pending = PendingRequest::for_change(
                    view,
                    self.shard.instant(),
                    flight.id.client,
                    &flight.change,
                );
                FlightStage::Waiting(pending.expect(NO_FAULT))
            }
            FlightStage::Waiting(mut pending) => match self.step(&mut pending) {
                LeaderStep::Serve => FlightStage::Proposed(pending),
                LeaderStep::Wait(..) | LeaderStep::Recall(_) => FlightStage::Waiting(pending),
            },
            FlightStage::Proposed(pending) => {
                let reply = self.apply(&mut flight)?;
                self.finish(pending);
                FlightStage::Applied(reply)
            }
            stage @ FlightStage::Applied(_) if !runs => stage,
            FlightStage::Applied(_) if self.dice.percent(5) => FlightStage::Sent,
            FlightStage::Applied(reply) => return Ok(Some(reply)),
        };
        *slot = Some(flight);
        Ok(None)
    }

    fn apply(&mut self, flight: &mut Flight) -> Result<Reply, String> {
        let holder = self.promises.as_ref().map(|it| it.holder);
        let client = holder.filter(|_| self.bug == Some(LoanBug::ChangePassesLoan));
        let reply = self.shard.apply(
            PeerRole::Client,
            client.unwrap_or(flight.id.client),
            flight.id,
            flight.change.clone(),
        );
        if std::mem::replace(&mut flight.is_repeated, true) {
            return Ok(reply);
        }
        match (&flight.change, &reply) {
            (ShardChange::Loan(batch), Ok(_)) => self.see_batch(batch)?,
            (ShardChange::Loan(batch), Err(_)) if holder == Some(batch.holder) => {
                return Err(format!("the shard has refused its holder: {reply:?}"));
            }
            (ShardChange::CreateFile(create), Err(Refusal::Exists)) => {
                self.check_seen(&create.name)?;
            }
            (_, Ok(_)) => self.break_promises()?,
            (_, Err(_)) => {}
        }
        Ok(reply)
    }

    fn see_batch(&mut self, batch: &LoanBatch) -> Verdict {
        let (stored, holder, heard_ms) = (self.stored(), batch.holder, self.now_ms);
        if batch.stage == LoanStage::Begin {
            self.break_promises()?;
            let states = VecDeque::from([stored]);
            self.promises = Some(Promises {
                holder,
                heard_ms,
                states,
            });
            return Ok(());
        }
        let promises = self.promises.as_mut().filter(|it| it.holder == holder);
        let promises = promises.ok_or("a loan has gone on after another host's change")?;
        let reached = promises.states.iter().position(|state| *state == stored);
        let reached = reached.ok_or("the shard has no prefix of the holder's changes")?;
        promises.states.drain(..reached);
        promises.heard_ms = heard_ms;
        let is_complete = promises.states.back() == Some(&stored);
        match batch.stage {
            LoanStage::End if !is_complete => return Err("a loan has ended too early".into()),
            LoanStage::End => self.promises = None,
            LoanStage::Begin | LoanStage::Continue => {}
        }
        Ok(())
    }

    /// Another host has changed or borrowed the directory.
    fn break_promises(&mut self) -> Verdict {
        match self.promises.take() {
            Some(old) if self.now_ms < old.heard_ms + LOAN_MS => {
                return Err("a host has taken the directory from a holder that is in time".into());
            }
            Some(old) => self.counts.losses += u32::from(old.states.len() > 1),
            None => {}
        }
        Ok(())
    }
}

const SEEDS: u64 = 300;

#[test]
fn hosts_see_one_order_and_a_silent_holder_loses_a_suffix() {
    let mut all = LoanCounts::default();
    for seed in 0..SEEDS {
        let counts = simulate_loans(seed, None);
        let counts = counts.unwrap_or_else(|broken| panic!("seed {seed}: {broken}"));
        all.changes += counts.changes;
        all.recalls += counts.recalls;
        all.losses += counts.losses;
    }
    println!("{all:?}");
    assert!(all.changes > 10_000 && all.recalls > 1000 && all.losses > 30);
}

#[test]
fn each_planted_bug_of_loans_is_found() {
    use LoanBug::{ChangePassesLoan, LoanUsedTooLong, QueryPassesLoan};
    for bug in [QueryPassesLoan, ChangePassesLoan, LoanUsedTooLong] {
        let found = (0..SEEDS).find_map(|seed| simulate_loans(seed, Some(bug)).err());
        println!("{bug:?}: {}", found.expect("a seed finds it"));
    }
}
