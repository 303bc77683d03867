//! Creates a transient file, on the shard of its future name, or of the file that gets its content.

use eggs_proto::shard::{CreateTransient, NewTransient};
use eggs_proto::{Cookie, InodeKind, Refusal, TRANSIENT_MS};

use crate::operation::{Growth, Operation, PeerRole};
use crate::prepare::PrepareContext;
use crate::records::{CommonAttributes, TransientState};
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState, StateReader, shorten_note};

impl Operation for CreateTransient {
    type Decision = Cookie;
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn prepare(&self, _: StateReader<'_>, context: &PrepareContext<'_>) -> OpResult<Cookie> {
        Ok(context.new_cookie())
    }

    fn apply(self, state: &mut ShardState<'_>, cookie: Cookie) -> OpResult<NewTransient> {
        let open = new_transient(state, self, cookie)?;
        let file = open.id;
        open.close(state)?;
        Ok(NewTransient { file, cookie })
    }
}

/// A new empty file, before it is written to the state.
pub(crate) fn new_transient(
    state: &mut ShardState<'_>,
    request: CreateTransient,
    cookie: Cookie,
) -> OpResult<OpenTransient> {
    if request.dir.shard() == state.shard {
        state.read().directory(request.dir)?.check_attached()?;
    } else if !request.dir.is_directory() {
        return Err(Refusal::NotDirectory.into());
    }
    Ok(OpenTransient {
        attributes: CommonAttributes::new(&request.attributes, state.now)?,
        id: state.fresh_inode(InodeKind::File),
        stored: None,
        size: 0,
        physical_bytes: 0,
        transient: TransientState {
            deadline: state.steady.plus_ms(TRANSIENT_MS),
            cookie: Some(cookie),
            note: shorten_note(request.note),
            pending_extents: 0,
            reserves: None,
            draft: None,
        },
    })
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        CreateTransient, ShardQuery, ShardReply, TransientPage, VisitTransients,
    };
    use eggs_proto::{InvalidArgument, NewAttributes, Refusal, ShardId};

    use super::shorten_note;
    use crate::testing::{Answer, Bench, NEW, ROOT, directory_id};

    fn create(bench: &mut Bench, dir: eggs_proto::InodeId, mode: u32) -> Answer {
        bench.change(CreateTransient {
            dir,
            attributes: NewAttributes { mode, ..NEW },
            note: "x".repeat(300),
        })
    }

    #[test]
    fn a_transient_file_needs_a_directory_that_may_exist() {
        let mut bench = Bench::new();
        let missing = directory_id(ShardId(0), 9);
        assert_eq!(create(&mut bench, missing, 0), Err(Refusal::NotFound));
        let foreign = directory_id(ShardId(9), 9);
        assert!(create(&mut bench, foreign, 0).is_ok());
        let file = bench.create_file("f");
        assert_eq!(create(&mut bench, file, 0), Err(Refusal::NotDirectory));
        let mode = Err(Refusal::Invalid(InvalidArgument::Mode));
        assert_eq!(create(&mut bench, ROOT, 0o10000), mode);
    }

    #[test]
    fn transient_files_are_visited_in_order_of_their_deadlines() {
        let mut bench = Bench::new();
        let first = bench.create_transient().file;
        let second = bench.create_transient().file;
        let query = ShardQuery::VisitTransients(VisitTransients {
            after: None,
            limit: 10,
        });
        let Ok(ShardReply::Transients(TransientPage { transients, .. })) = bench.query(&query)
        else {
            panic!("no transients");
        };
        let seen: Vec<_> = transients
            .iter()
            .map(|t| (t.file, t.note.as_str()))
            .collect();
        assert_eq!(seen, [(first, "note"), (second, "note")]);
        assert_eq!(bench.usage().transients, 2);
    }

    #[test]
    fn cookies_differ() {
        let mut bench = Bench::new();
        assert_ne!(
            bench.create_transient().cookie,
            bench.create_transient().cookie
        );
    }

    #[test]
    fn a_note_is_cut_between_characters() {
        assert_eq!(shorten_note("é".repeat(200)), "é".repeat(127));
        assert_eq!(shorten_note("short".into()), "short");
    }
}
