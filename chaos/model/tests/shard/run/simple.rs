//! What the changes of `chaos/generator` mean to the model.

use eggs_generator::changes::ShardView;
use eggs_generator::random::Random;
use eggs_model::{Entry, File, Mode, Piece};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    AbortTransient, CreateFile, LastContent, NewDentry, Publish, PublishTarget, Replace,
    ReserveFiles, ShardChange as C, ShardReply,
};
use eggs_proto::{INLINE_BYTES_MAX, InodeId, NewAttributes, QuotaRule, Refusal, Time};

use super::{NEW, Outcome, Run, missing_file};

impl ShardView for Run {
    fn draw_directory(&self, random: &mut Random) -> InodeId {
        self.dir(random.word() as usize)
    }

    fn draw_inode(&self, random: &mut Random) -> InodeId {
        let known = self.model.directories.keys().chain(self.model.files.keys());
        random.choose(&Vec::from_iter(known.copied().chain([missing_file()])))
    }

    fn draw_version(&self, random: &mut Random) -> (EntryName, InodeId, Time) {
        let entry = self.draw_entry(random);
        let old = self.model.directories[&entry.dir].old.iter();
        let old = old.filter(|old| old.name == entry.name);
        let inode = random.pick(&Vec::from_iter(old.map(|old| old.inode)));
        (entry, inode.unwrap_or_else(missing_file), Time(0))
    }

    fn draw_attributes(&self, _: &mut Random) -> NewAttributes {
        NEW
    }

    /// Also finds the transient file that has reserved the name.
    fn find_inode(&self, EntryName { dir, name }: &EntryName) -> Option<InodeId> {
        let dir = self.model.directories.get(dir)?;
        dir.entries.get(name).or(dir.reserved.get(name)).copied()
    }
}

/// Selects the files that are created as by a mount.
fn is_reserved(CreateFile { content, .. }: &CreateFile) -> bool {
    content.len() % 2 == 1 && content.len() <= INLINE_BYTES_MAX
}

impl Run {
    /// Sends a change to the shard, and applies it to the model.
    pub(super) fn apply_simple(&mut self, change: C) -> (Outcome, Outcome) {
        let real = match change.clone() {
            C::CreateFile(create) if is_reserved(&create) => self.create_reserved(create),
            change => self.cluster.change(change),
        };
        let made = match real {
            Ok(ShardReply::Published(NewDentry { inode, .. })) => inode,
            Ok(_) | Err(_) => missing_file(),
        };
        let real = real.map(drop);
        self.count_outcome(change.kind(), &real);
        (real, self.apply_to_model(change, made))
    }

    /// `made` is the number that the shard has chosen for a new inode.
    fn apply_to_model(&mut self, change: C, made: InodeId) -> Outcome {
        let (model, at) = (&mut self.model, |dir, name| Entry { dir, name });
        match change {
            C::CreateFile(it) => {
                let pieces = (!it.content.is_empty()).then_some(Piece::Bytes(it.content));
                let file = File::Published(Vec::from_iter(pieces));
                model.create(&at(it.dir, it.name), made, file, it.replace)
            }
            C::Symlink(it) => {
                let file = File::Symlink(it.target);
                model.create(&at(it.dir, it.name), made, file, Replace::Never)
            }
            C::Unlink(it) => {
                let at = at(it.dir, it.name);
                model.named(&at)?;
                model.check_expected(&at, it.expected)?;
                model.unlink(&at)
            }
            C::Rename(it) => {
                model.rename(&at(it.dir, it.source), &at(it.dir, it.target), it.replace)
            }
            C::HardLink(it) => model.hard_link(&at(it.dir, it.source), &it.name, it.file, it.over),
            C::MarkDeleted(it) => {
                let at = at(it.dir, it.name);
                model.check_expected(&at, it.expected)?;
                model.mark_deleted(&at, made, it.kind)
            }
            C::DiscardVersion(it) => model.discard_version(&at(it.dir, it.name), it.inode),
            C::SetAttributes(it) => {
                let old = model.modes.get(&it.inode);
                let mode = Mode {
                    mode: it
                        .change
                        .mode
                        .unwrap_or(old.map_or(NEW.mode, |old| old.mode)),
                    uid: it.change.uid.unwrap_or(old.map_or(NEW.uid, |old| old.uid)),
                    gid: it.change.gid.unwrap_or(old.map_or(NEW.gid, |old| old.gid)),
                };
                model.set_mode(it.inode, mode)
            }
            C::SetXattr(it) => model.set_xattr(it.inode, &it.name, &it.value, it.mode),
            C::RemoveXattr(it) => model.remove_xattr(it.inode, &it.name),
            C::SetPolicy(it) => model.set_policy(it.dir, it.policy),
            C::ClearPolicy(it) => model.clear_policy(it.dir, it.kind),
            other => panic!("say here what {} means to the model", other.kind()),
        }
    }

    /// Creates a file as a mount does: the inode first, everything else later. It aborts a file
    /// that the shard has refused.
    fn create_reserved(&mut self, create: CreateFile) -> Result<ShardReply, Refusal> {
        let reserve = ReserveFiles {
            dir: InodeId::ROOT,
            count: 1,
        };
        let (file, cookie) = match self.cluster.change(reserve)? {
            ShardReply::Reserved(files) => files[0],
            other => panic!("{other:?}"),
        };
        let made = self.cluster.change(Publish {
            file,
            cookie,
            content: LastContent::Inline(create.content),
            target: PublishTarget::Name {
                dir: create.dir,
                name: create.name,
                replace: create.replace,
            },
            attributes: create.attributes,
            ctime: None,
            quota: QuotaRule::Strict,
        });
        if made.is_err() {
            assert_eq!(self.change(AbortTransient { file, cookie }), Ok(()));
            self.destroy(file);
        }
        made
    }
}
