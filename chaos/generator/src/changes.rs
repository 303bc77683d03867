//! Random changes that a client completes with one request, and without a transient file.
//!
//! To add one, write its function and list it in [`SIMPLE_CHANGES`].

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    ClearPolicy, CreateFile, CreateSymlink, DiscardVersion, HardLink, MarkDeleted, MarkerKind,
    RemoveXattr, RenameDentry, SetAttributes, SetPolicy, SetXattr, ShardChange, UnlinkFile,
};
use eggs_proto::{ExpectedFile, InodeId, NewAttributes, Time, XattrName};

use crate::random::Random;
use crate::values;

/// What a test knows about its shard. The test decides how often it draws what does not exist.
pub trait ShardView {
    fn draw_directory(&self, random: &mut Random) -> InodeId;

    /// A directory, file or symlink.
    fn draw_inode(&self, random: &mut Random) -> InodeId;

    /// An old version: its name, its inode, and a time that is not after its creation.
    fn draw_version(&self, random: &mut Random) -> (EntryName, InodeId, Time);

    /// The attributes of a new inode.
    fn draw_attributes(&self, random: &mut Random) -> NewAttributes;

    fn find_inode(&self, entry: &EntryName) -> Option<InodeId>;

    fn draw_entry(&self, random: &mut Random) -> EntryName {
        EntryName::new(self.draw_directory(random), values::name(random))
    }

    /// The inode that a name refers to, or sometimes another one.
    fn guess_inode(&self, entry: &EntryName, random: &mut Random) -> InodeId {
        let found = self.find_inode(entry).filter(|_| random.permille(900));
        found.unwrap_or_else(|| self.draw_inode(random))
    }
}

pub type ChangeDraw = fn(&dyn ShardView, &mut Random) -> ShardChange;

/// One draw for each kind of change.
pub const SIMPLE_CHANGES: &[ChangeDraw] = &[
    create_file,
    create_symlink,
    unlink_file,
    rename_dentry,
    link_file,
    mark_deleted,
    discard_version,
    set_attributes,
    set_xattr,
    remove_xattr,
    set_policy,
    clear_policy,
];

pub fn draw_simple_change(view: &dyn ShardView, random: &mut Random) -> ShardChange {
    random.choose(SIMPLE_CHANGES)(view, random)
}

pub fn create_file(view: &dyn ShardView, random: &mut Random) -> ShardChange {
    let EntryName { dir, name } = view.draw_entry(random);
    ShardChange::from(CreateFile {
        dir,
        name,
        replace: values::replace(random),
        attributes: view.draw_attributes(random),
        content: values::content(random),
    })
}

fn create_symlink(view: &dyn ShardView, random: &mut Random) -> ShardChange {
    let EntryName { dir, name } = view.draw_entry(random);
    ShardChange::from(CreateSymlink {
        dir,
        name,
        target: match random.below(2) {
            0 => values::content(random),
            _ => b"target".to_vec(),
        },
        attributes: view.draw_attributes(random),
    })
}

pub fn unlink_file(view: &dyn ShardView, random: &mut Random) -> ShardChange {
    let entry = view.draw_entry(random);
    ShardChange::from(UnlinkFile {
        expected: draw_expected(view, &entry, random),
        dir: entry.dir,
        name: entry.name,
    })
}

fn rename_dentry(view: &dyn ShardView, random: &mut Random) -> ShardChange {
    let source = draw_source(view, random);
    ShardChange::from(RenameDentry {
        dir: source.dir,
        source: source.name,
        target: values::name(random),
        replace: values::replace(random),
    })
}

fn link_file(view: &dyn ShardView, random: &mut Random) -> ShardChange {
    let source = draw_source(view, random);
    let target = EntryName::new(source.dir, values::name(random));
    ShardChange::from(HardLink {
        file: view.guess_inode(&source, random),
        over: random
            .permille(400)
            .then(|| view.guess_inode(&target, random)),
        dir: source.dir,
        source: source.name,
        name: target.name,
    })
}

fn mark_deleted(view: &dyn ShardView, random: &mut Random) -> ShardChange {
    let entry = match random.below(2) {
        0 => view.draw_version(random).0,
        _ => view.draw_entry(random),
    };
    ShardChange::from(MarkDeleted {
        expected: draw_expected(view, &entry, random),
        dir: entry.dir,
        name: entry.name,
        kind: random.choose(&[MarkerKind::Numbered, MarkerKind::Null]),
    })
}

fn discard_version(view: &dyn ShardView, random: &mut Random) -> ShardChange {
    let (entry, old, created) = view.draw_version(random);
    let current = view.guess_inode(&entry, random);
    ShardChange::from(DiscardVersion {
        dir: entry.dir,
        name: entry.name,
        inode: random.choose(&[current, old]),
        since: random.choose(&[Time(0), created]),
    })
}

fn set_attributes(view: &dyn ShardView, random: &mut Random) -> ShardChange {
    ShardChange::from(SetAttributes {
        inode: view.draw_inode(random),
        change: values::attribute_change(random),
    })
}

fn set_xattr(view: &dyn ShardView, random: &mut Random) -> ShardChange {
    let (inode, name) = draw_xattr(view, random);
    ShardChange::from(SetXattr {
        inode,
        name,
        value: match random.below(2) {
            0 => values::xattr_value(random),
            _ => vec![1; random.below(70_000) as usize],
        },
        mode: values::xattr_mode(random),
    })
}

fn remove_xattr(view: &dyn ShardView, random: &mut Random) -> ShardChange {
    let (inode, name) = draw_xattr(view, random);
    ShardChange::from(RemoveXattr { inode, name })
}

fn set_policy(view: &dyn ShardView, random: &mut Random) -> ShardChange {
    ShardChange::from(SetPolicy {
        dir: view.draw_directory(random),
        policy: values::policy(random),
    })
}

fn clear_policy(view: &dyn ShardView, random: &mut Random) -> ShardChange {
    ShardChange::from(ClearPolicy {
        dir: view.draw_directory(random),
        kind: values::policy(random).kind(),
    })
}

/// Prefers a name that exists.
fn draw_source(view: &dyn ShardView, random: &mut Random) -> EntryName {
    let first = view.draw_entry(random);
    match view.find_inode(&first) {
        Some(_) => first,
        None => view.draw_entry(random),
    }
}

fn draw_expected(
    view: &dyn ShardView,
    entry: &EntryName,
    random: &mut Random,
) -> Option<ExpectedFile> {
    random
        .permille(300)
        .then(|| view.guess_inode(entry, random).into())
}

/// Mostly the first name, because otherwise a change would seldom meet an existing attribute.
fn draw_xattr(view: &dyn ShardView, random: &mut Random) -> (InodeId, XattrName) {
    let name = match random.permille(700) {
        true => XattrName::new(values::XATTR_NAMES[0]).expect("the list holds good names"),
        false => values::xattr_name(random),
    };
    (view.draw_inode(random), name)
}
