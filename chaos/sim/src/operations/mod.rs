//! Operations of clients. Their targets depend on the plan and on the current files.

mod cheat;
mod convert;
mod data;
mod drafts;
mod edits;
mod juggle;
mod meddle;
mod names;
mod policies;
mod reads;
mod repair;
mod snapshots;
mod undelete;
mod xattrs;

use std::cell::RefCell;
use std::rc::Rc;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::PlacedBlock;
use eggs_proto::{InodeId, Name, NewAttributes};

use crate::client::{Client, Failure, Outcome};
use crate::coverage::label;
use crate::plan::{NAMES, Operation};
use crate::random::Random;

pub(crate) use snapshots::delete_all_snapshots;

/// Timeout of most operations, in seconds.
const TIMEOUT_S: u64 = 40;

/// Attributes of new files and directories.
pub(crate) const ATTRIBUTES: NewAttributes = NewAttributes::new(0o755, 1, 2);

/// Runs an operation of the plan.
pub(crate) async fn operate(client: Rc<Client>, operation: Operation, dice: u64) {
    let act = Act {
        client: client.clone(),
        deadline_us: client.deadline(TIMEOUT_S),
        placed: RefCell::default(),
    };
    let mut random = Random::new(dice);
    let outcome = act.run(operation, &mut random).await;
    client.sim.with(|world| {
        world.open_operations -= 1;
        let how = match &outcome {
            Ok(()) => "done".to_owned(),
            Err(Failure::Refused(refusal)) => format!("refused: {}", label(refusal)),
            Err(Failure::Block(refusal)) => format!("block refused: {}", label(refusal)),
            Err(Failure::TooLate) => "too late".to_owned(),
        };
        if world.trace.is_verbose() {
            let text = format!("operation {operation:?} of {}: {how}", client.node);
            world.trace.say(world.now_us, &text);
        }
        world.coverage.hit(format!("client: {operation:?} {how}"));
    });
}

/// An operation in progress.
struct Act {
    client: Rc<Client>,
    deadline_us: u64,
    /// Blocks that the shard permitted it to write.
    placed: RefCell<Vec<PlacedBlock>>,
}

impl Act {
    async fn run(&self, operation: Operation, random: &mut Random) -> Outcome<()> {
        match operation {
            Operation::CreateFile => self.create_file(random).await,
            Operation::WriteFile => self.write_file(random).await,
            Operation::Symlink => self.symlink(random).await,
            Operation::Unlink => self.unlink(random).await,
            Operation::RenameHere => self.rename_here(random).await,
            Operation::MakeDirectory => self.make_directory(random).await,
            Operation::RemoveDirectory => self.remove_directory(random).await,
            Operation::Move => self.move_anything(random).await,
            Operation::Lookup => self.lookup(random).await,
            Operation::List => self.list(random).await,
            Operation::Read => self.read(random).await,
            Operation::SetAttributes => self.set_attributes(random).await,
            Operation::SetPolicy => self.set_policy(random).await,
            Operation::SetDisk => self.set_disk(random).await,
            Operation::Meddle => self.meddle(random).await,
            Operation::Undelete => self.undelete(random).await,
            Operation::JuggleOver => self.juggle_over(random).await,
            Operation::JuggleUnder => self.juggle_under(random).await,
            Operation::Repair => self.repair(random).await,
            Operation::Convert => self.convert(random).await,
            Operation::Cheat => self.cheat(random).await,
            Operation::Xattrs => self.xattrs(random).await,
            Operation::Edit => self.edit(random).await,
            Operation::Draft => self.draft(random).await,
            Operation::Lock => self.lock(random).await,
            Operation::Lease => self.lease(random).await,
            Operation::TakeSnapshot => self.take_snapshot(random).await,
            Operation::ReadSnapshot => self.read_snapshot(random).await,
            Operation::DeleteSnapshot => self.delete_snapshot(random).await,
        }
    }

    /// A random directory, seldom a removed one.
    fn directory(&self, random: &mut Random) -> InodeId {
        self.client.sim.with(|world| {
            let all = &world.oracle.names.directories;
            let gone = random.permille(60);
            let fits = |(dir, known): (&InodeId, &crate::oracle::Directory)| {
                (gone || !known.removed).then_some(*dir)
            };
            let some: Vec<InodeId> = all.iter().filter_map(fits).collect();
            random.pick(&some).unwrap_or(InodeId::ROOT)
        })
    }

    fn any_entry(&self, random: &mut Random) -> EntryName {
        let dir = self.directory(random);
        EntryName::new(dir, any_name(random))
    }

    /// Usually an existing name.
    fn known_entry(&self, random: &mut Random, wanted: fn(InodeId) -> bool) -> EntryName {
        if random.permille(120) {
            return self.any_entry(random);
        }
        let known = self.client.sim.with(|world| {
            let places = world.oracle.names.all();
            let fits = places.filter(|(inode, _)| wanted(*inode));
            let entries: Vec<EntryName> = fits.map(|(_, entry)| entry.clone()).collect();
            random.pick(&entries)
        });
        known.unwrap_or_else(|| self.any_entry(random))
    }
}

fn any_name(random: &mut Random) -> Name {
    let text = random.pick(&NAMES).unwrap_or("a");
    Name::new(text).expect("the list holds good names")
}
