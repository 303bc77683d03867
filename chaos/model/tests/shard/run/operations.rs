//! The random operations. One that takes several requests has its own row, and all others come from
//! `chaos/generator`.

use eggs_generator::changes::{self, SIMPLE_CHANGES, ShardView as _};
use eggs_generator::random::Random;
use eggs_generator::values::{name, replace};
use eggs_model::Entry;
use eggs_proto::InodeId;
use eggs_proto::shard::{DraftEnding, NewTransient};

use super::committing::ContentWay;
use super::writing::Becomes;
use super::{Outcome, Run};

/// Selects a column of weights.
#[derive(Clone, Copy)]
pub enum OperationMix {
    Files,
    /// Adds snapshots, and makes and collects more files.
    Snapshots,
}

type Operation = fn(&mut Run, &mut Random) -> (Outcome, Outcome);

/// So many labels count their successes.
pub const LABELS: usize = OPERATIONS.len() + SIMPLE_CHANGES.len();

/// Each operation, with its label and its weight in each [`OperationMix`].
#[rustfmt::skip] // one row for each operation
const OPERATIONS: &[(&str, [u64; 2], Operation)] = &[
    ("simple change", [2 * SIMPLE_CHANGES.len() as u64; 2], |run, random| {
        run.apply_simple(changes::draw_simple_change(run, random))
    }),
    ("create", [0, 2], |run, random| run.apply_simple(changes::create_file(run, random))),
    ("unlink", [0, 2], |run, random| run.apply_simple(changes::unlink_file(run, random))),
    ("start", [2, 2], |run, random| run.start(run.draw_directory(random))),
    ("start with extent", [2, 6], |run, random| {
        run.start_with_extent(run.draw_directory(random), byte(random))
    }),
    ("append", [2, 2], |run, random| run.append(file(run, random), byte(random))),
    ("share", [2, 2], |run, random| run.share(file(run, random), index(random))),
    ("prove", [2, 2], |run, random| run.prove(file(run, random))),
    ("abort", [1, 1], |run, random| run.abort(file(run, random))),
    ("reserve name", [2, 2], |run, random| run.reserve_name(file(run, random), entry(run, random))),
    ("publish name", [3, 3], |run, random| {
        run.publish_name(file(run, random), entry(run, random), replace(random))
    }),
    ("prove and publish", [3, 4], |run, random| {
        let becomes = Becomes::File(replace(random));
        run.prove_and_publish(file(run, random), entry(run, random), becomes)
    }),
    ("publish a version", [3, 4], |run, random| {
        let right = random.permille(750);
        run.prove_and_publish(file(run, random), entry(run, random), Becomes::Version { right })
    }),
    ("commit an append", [2, 4], |run, random| {
        let bytes = index(random) * index(random) + 1;
        commit(run, ContentWay::Append { bytes }, random)
    }),
    ("extend", [2, 2], |run, random| {
        let pages = random.below(3);
        commit(run, ContentWay::Extend { pages }, random)
    }),
    ("edit", [1, 2], |run, random| commit(run, ContentWay::Edit(random.word()), random)),
    ("replace", [1, 2], |run, random| commit(run, ContentWay::Replace, random)),
    ("draft", [4, 4], |run, random| {
        let replaces = random.permille(500);
        let ending = random.choose(&[DraftEnding::Show, DraftEnding::SetAside]);
        commit(run, ContentWay::Draft { replaces, ending }, random)
    }),
    ("move", [2, 2], |run, random| run.move_file(entry(run, random), entry(run, random))),
    ("mkdir", [2, 2], |run, random| run.make_directory(entry(run, random))),
    ("rmdir", [6, 6], |run, random| run.remove_directory(entry(run, random))),
    ("collect", [2, 6], |run, random| run.collect(run.draw_directory(random), index(random))),
    ("undelete", [2, 2], |run, random| {
        run.undelete(&entry(run, random), index(random), replace(random))
    }),
    ("report", [2, 2], |run, random| (run.report(random.permille(330)), Ok(()))),
    ("convert", [2, 2], |run, random| run.convert(index(random), byte(random))),
    ("repair", [2, 2], |run, random| (run.repair(index(random), byte(random)), Ok(()))),
    ("take snapshot", [0, 6], |run, random| run.take_snapshot(tree(run, random), &name(random))),
    ("begin snapshot", [0, 4], |run, random| run.begin_snapshot(tree(run, random), &name(random))),
    ("record snapshot", [0, 6], |run, random| run.record(index(random), index(random) % 3 + 1)),
    ("finish snapshot", [0, 2], |run, random| run.finish_snapshot(index(random))),
    ("overtake snapshot", [0, 2], |run, random| run.overtake(index(random), &name(random))),
    ("delete snapshot", [0, 4], |run, random| run.delete_some_snapshot(index(random))),
    ("release snapshot", [0, 6], |run, random| run.release_part(index(random))),
    ("store digest", [0, 2], |run, random| run.store_digest(index(random))),
    ("clone frozen file", [0, 2], |run, random| run.clone_frozen(index(random), file(run, random))),
];

impl Run {
    /// Performs the operation that follows from a seed.
    pub fn perform_random(&mut self, mix: OperationMix, seed: u64) {
        let random = &mut Random::new(seed);
        let weights = Vec::from_iter(OPERATIONS.iter().map(|row| row.1[mix as usize]));
        let (label, _, operation) = OPERATIONS[random.weighted(&weights)];
        let _ = self.perform(label, |run| operation(run, random)); // a refusal is fine
    }
}

fn byte(random: &mut Random) -> u8 {
    random.word() as u8
}

/// An index into what exists. The operation wraps it around.
fn index(random: &mut Random) -> usize {
    byte(random).into()
}

fn file(run: &Run, random: &mut Random) -> NewTransient {
    run.file(index(random))
}

fn entry(run: &Run, random: &mut Random) -> Entry {
    run.entry(index(random), &name(random))
}

fn tree(run: &Run, random: &mut Random) -> InodeId {
    let dir = run.draw_directory(random);
    random.choose(&[InodeId::ROOT, dir])
}

fn commit(run: &mut Run, how: ContentWay, random: &mut Random) -> (Outcome, Outcome) {
    run.commit(index(random), file(run, random), &entry(run, random), how)
}
