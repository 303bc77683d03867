//! New content takes the privileges from a program: its set-id bits and its capabilities (ADR 121).
//!
//! The shard decides by the attributes that the file has at the commit, because the writer may not
//! know them yet. The old version keeps its privileges.

use eggs_proto::{CLEARED_PRIVILEGES, InodeId, Ownership, XattrName};

use super::ShardState;
use crate::keys;
use crate::records::CommonAttributes;
use crate::result::OpResult;

/// The extended attribute of capabilities(7).
const CAPABILITIES: &str = "security.capability";

impl ShardState<'_> {
    /// Clears the set-id bits of a file that gets new content. They stay if the content comes from
    /// a draft to which its writer has given the same bits, owner and group.
    pub(crate) fn clear_set_ids(
        &self,
        file: &mut CommonAttributes,
        draft: Option<&CommonAttributes>,
    ) {
        let rights = |of: &CommonAttributes| (Ownership::privileged_bits(of.mode), of.uid, of.gid);
        if self.level.permits(&CLEARED_PRIVILEGES) && draft.map(rights) != Some(rights(file)) {
            file.mode &= !Ownership::privileged_bits(file.mode);
        }
    }

    /// Removes the capabilities of a file that has got new content.
    pub(crate) fn remove_capabilities(&mut self, id: InodeId) -> OpResult<()> {
        let name = XattrName::new(CAPABILITIES).expect("it is a valid name");
        if self.level.permits(&CLEARED_PRIVILEGES) && self.read().xattr(id, &name)?.is_some() {
            self.store.delete(keys::XATTRS, &keys::xattr(id, &name));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        ContentChange, DraftEnding, GetXattr, KeepOld, SetAttributes, SetXattr, ShardQuery,
    };
    use eggs_proto::{AttributeChange, DRAFT_MS, FeatureLevel, XattrMode};

    use super::*;
    use crate::testing::{Bench, ROOT, place, replace, terms};

    fn set_owner_and_mode(bench: &mut Bench, inode: InodeId, uid: u32, mode: u32) {
        let change = AttributeChange {
            uid: Some(uid),
            mode: Some(mode),
            ..AttributeChange::default()
        };
        bench.change(SetAttributes { inode, change }).unwrap();
    }

    /// A program of root with these set-id bits and a capability.
    fn create_program(bench: &mut Bench, mode: u32) -> InodeId {
        let inode = bench.create_file("program");
        bench.append(inode, b"old").unwrap();
        set_owner_and_mode(bench, inode, 0, mode);
        let (name, value) = (XattrName::new(CAPABILITIES).unwrap(), vec![1]);
        let mode = XattrMode::Set;
        bench
            .change(SetXattr {
                inode,
                name,
                value,
                mode,
            })
            .unwrap();
        inode
    }

    fn privileges(bench: &Bench, inode: InodeId) -> (u32, bool) {
        let name = XattrName::new(CAPABILITIES).unwrap();
        let capability = bench.query(&ShardQuery::GetXattr(GetXattr { inode, name }));
        (bench.stat(inode).unwrap().mode, capability.is_ok())
    }

    #[test]
    fn append_clears_only_the_bits_that_grant_rights() {
        for (before, after) in [(0o6755, 0o755), (0o7644, 0o3644)] {
            let mut bench = Bench::new();
            let file = create_program(&mut bench, before);
            assert_eq!(bench.append(file, b"!").unwrap().attributes.mode, after);
            assert_eq!(privileges(&bench, file), (after, false));
        }
    }

    #[test]
    fn replace_leaves_the_privileges_with_the_old_version() {
        let mut bench = Bench::new();
        let file = create_program(&mut bench, 0o4755);
        let content = bench.inline_content(b"new");
        let change = replace(content, place("program"), KeepOld::Always);
        bench.commit(file, change).unwrap();
        assert_eq!(privileges(&bench, file), (0o755, false));
        let old = bench.versions(ROOT)[0].inode;
        assert_eq!(privileges(&bench, old), (0o4755, true));
    }

    #[test]
    fn draft_keeps_only_the_bits_that_its_writer_has_set_for_that_owner() {
        for (uid, mode, expected) in [(0, 0o4755, 0o4755), (0, 0o755, 0o755), (7, 0o4755, 0o755)] {
            for is_abandoned in [false, true] {
                let mut bench = Bench::new();
                let file = create_program(&mut bench, 0o4755);
                let draft = bench.inline_content(b"new");
                let terms = terms(place("program"), Some(file));
                bench.save(&draft, terms).unwrap();
                set_owner_and_mode(&mut bench, draft.file, uid, mode);
                if is_abandoned {
                    bench.wait_ms(DRAFT_MS);
                    bench.destroy(draft.file).unwrap();
                } else {
                    bench.end(&draft, DraftEnding::Show, None).unwrap();
                }
                assert_eq!(bench.read(file, None).unwrap(), b"new");
                assert_eq!(privileges(&bench, file), (expected, false));
            }
        }
    }

    /// Replicas of 0.3.0 apply the same commands.
    #[test]
    fn privileges_stay_until_the_upgrade_is_finished() {
        let mut bench = Bench::new();
        bench.map.level = FeatureLevel::FIRST;
        let file = create_program(&mut bench, 0o4755);
        let append = ContentChange::Append(b"!".to_vec());
        bench.commit(file, append).unwrap();
        assert_eq!(privileges(&bench, file), (0o4755, true));
    }
}
