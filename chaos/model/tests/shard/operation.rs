//! Random operations on few names, so that they conflict often.

use eggs_model::Mode;
use eggs_proto::shard::{DraftEnding, Replace};
use eggs_proto::{
    InlinePolicy, Name, Policy, PolicyKind, RetentionPolicy, StripePolicy, XattrMode, XattrName,
};

/// Directories and transient files are indexes into the existing ones.
#[derive(Clone, Debug)]
pub enum Operation {
    Start {
        dir: usize,
    },
    StartWithExtent {
        dir: usize,
        kind: u8,
    },
    /// Proves all blocks of a file and publishes it.
    ProveAndPublish {
        file: usize,
        dir: usize,
        name: Name,
        becomes: Becomes,
    },
    /// Changes the content of a published file, mostly to that of a transient one.
    Commit {
        file: usize,
        new: usize,
        dir: usize,
        name: Name,
        how: ContentWay,
    },
    ReserveName {
        file: usize,
        dir: usize,
        name: Name,
    },
    HardLink {
        dir: usize,
        source: Name,
        name: Name,
        over: bool,
    },
    Append {
        file: usize,
        kind: u8,
    },
    /// Copies all extents of a published file into a transient one.
    Share {
        file: usize,
        from: usize,
    },
    Prove {
        file: usize,
    },
    Abort {
        file: usize,
    },
    PublishName {
        file: usize,
        dir: usize,
        name: Name,
        replace: Replace,
    },
    Create {
        dir: usize,
        name: Name,
        replace: Replace,
        bytes: usize,
    },
    Symlink {
        dir: usize,
        name: Name,
    },
    Unlink {
        dir: usize,
        name: Name,
    },
    Rename {
        dir: usize,
        source: Name,
        target: Name,
        replace: Replace,
    },
    MoveFile {
        dirs: (usize, usize),
        source: Name,
        target: Name,
    },
    MakeDirectory {
        dir: usize,
        name: Name,
    },
    RemoveDirectory {
        dir: usize,
        name: Name,
    },
    Collect {
        dir: usize,
        index: usize,
    },
    Undelete {
        dir: usize,
        index: usize,
        name: Name,
        replace: Replace,
    },
    MarkDeleted {
        dir: usize,
        name: Name,
        is_null: bool,
    },
    /// Discards the current file of a name, or one of its old versions, counted from the newest.
    DiscardVersion {
        dir: usize,
        name: Name,
        age: usize,
    },
    SetXattr {
        inode: usize,
        name: XattrName,
        bytes: usize,
        mode: XattrMode,
    },
    RemoveXattr {
        inode: usize,
        name: XattrName,
    },
    SetMode {
        inode: usize,
        mode: Mode,
    },
    SetPolicy {
        dir: usize,
        policy: Policy,
    },
    ClearPolicy {
        dir: usize,
        kind: PolicyKind,
    },
    /// Reports totals one level up. The shard may lose the result.
    Report {
        forgotten: bool,
    },
    /// Stores an extent of a file anew.
    Convert {
        file: usize,
        which: u8,
    },
    /// Rebuilds some blocks of a file.
    Repair {
        file: usize,
        which: u8,
    },
    Snapshot(SnapshotStep),
}

/// An operation on snapshots. `which` is an index into those that it applies to.
#[derive(Clone, Debug)]
pub enum SnapshotStep {
    /// Begins, records and publishes a snapshot.
    Take {
        dir: usize,
        name: Name,
    },
    /// Begins a snapshot, and takes its cut.
    Begin {
        dir: usize,
        name: Name,
    },
    /// Serves some requests of a recorder.
    Record {
        which: usize,
        requests: usize,
    },
    Finish {
        which: usize,
    },
    /// Lets an unfinished snapshot expire, and begins the next one of its tree.
    Overtake {
        which: usize,
        name: Name,
    },
    /// Deletes a snapshot, complete or not.
    Delete {
        which: usize,
    },
    /// Releases a part of a deleted snapshot.
    Release {
        which: usize,
    },
    StoreDigest {
        which: usize,
    },
    /// Copies all extents of a frozen file into a transient one.
    Clone {
        which: usize,
        file: usize,
    },
}

/// The target of a transient file.
#[derive(Clone, Copy, Debug)]
pub enum Becomes {
    File(Replace),
    /// The next version of the current file, or of another inode.
    Version {
        right: bool,
    },
}

/// How content gets into a file.
#[derive(Clone, Copy, Debug)]
pub enum ContentWay {
    Append {
        bytes: usize,
    },
    /// Rewrites the last page and this many before it.
    Extend {
        pages: u64,
    },
    Replace,
    /// Edits the file several times. The number decides how.
    Edit(u64),
    /// Saves, renews and ends a draft.
    Draft {
        replaces: bool,
        ending: DraftEnding,
    },
}

const KINDS: usize = 30;
/// The two ways to publish, the five ways to commit and the steps of snapshots count separately.
pub const LABELS: usize = KINDS + 5 + 9;
/// These operations are drawn more often: removing a directory rarely succeeds, and there are
/// several ways to publish and commit.
const DRAWS: usize = KINDS + 8;

fn name(number: u8) -> Name {
    Name::new(vec![b'a' + number % 4]).unwrap()
}

fn xattr(number: u8) -> XattrName {
    XattrName::new(vec![b'a' + number % 2]).unwrap()
}

/// A policy. One in four is invalid.
fn policy(number: u8) -> Policy {
    match number % 3 {
        0 => Policy::Retention(RetentionPolicy {
            keep_ms: Some(u64::from(number)),
            keep_versions: None,
            versioned: false,
        }),
        1 => Policy::Stripe(StripePolicy {
            stripe_bytes: 4096 * u32::from(number % 4),
        }),
        _ => Policy::Inline(InlinePolicy {
            inline_bytes_max: 6000 * u32::from(number % 4),
        }),
    }
}

fn replace(number: u8) -> Replace {
    match number % 4 {
        0 => Replace::Never,
        1 | 2 => Replace::Files,
        _ => Replace::Exchange,
    }
}

impl Operation {
    pub fn from_numbers((kind, a, b, c): (u8, u8, u8, u8)) -> Self {
        let (dir, file) = (usize::from(a), usize::from(a));
        let (source, target) = (name(b), name(c));
        match usize::from(kind) % DRAWS {
            0 => Self::Start { dir },
            1 => Self::Append { file, kind: b },
            2 => Self::Prove { file },
            29 => Self::Share {
                file,
                from: usize::from(b),
            },
            3 if b % 2 == 0 => Self::Abort { file },
            3 | 4 => Self::PublishName {
                file,
                dir: usize::from(b),
                name: target,
                replace: replace(a),
            },
            5 => Self::Create {
                dir,
                name: source,
                replace: replace(c),
                bytes: usize::from(c) * usize::from(b) % 9000,
            },
            6 => Self::Symlink { dir, name: source },
            7 => Self::Unlink { dir, name: source },
            8 => Self::Rename {
                dir,
                source,
                target,
                replace: replace(a / 4),
            },
            9 => Self::MoveFile {
                dirs: (dir, usize::from(b / 4)),
                source,
                target,
            },
            10 => Self::MakeDirectory { dir, name: source },
            11 | 25 | 26 => Self::RemoveDirectory { dir, name: source },
            15 => Self::SetXattr {
                inode: dir,
                name: xattr(b),
                bytes: usize::from(c) * 10,
                mode: match b / 4 % 4 {
                    0 => XattrMode::Create,
                    1 => XattrMode::Replace,
                    _ => XattrMode::Set,
                },
            },
            16 => Self::RemoveXattr {
                inode: dir,
                name: xattr(b),
            },
            17 => Self::SetMode {
                inode: dir,
                mode: Mode {
                    mode: u32::from(b) * 17,
                    uid: u32::from(b),
                    gid: u32::from(c),
                },
            },
            18 => Self::SetPolicy {
                dir,
                policy: policy(b),
            },
            19 => Self::ClearPolicy {
                dir,
                kind: policy(b).kind(),
            },
            20 => Self::Report {
                forgotten: b % 3 == 0,
            },
            35 => Self::Convert {
                file: dir,
                which: b,
            },
            21 => Self::Repair {
                file: dir,
                which: b,
            },
            14 => Self::Undelete {
                dir,
                index: usize::from(b),
                name: target,
                replace: replace(a / 4),
            },
            36 => Self::MarkDeleted {
                dir,
                name: source,
                is_null: c.is_multiple_of(2),
            },
            37 => Self::DiscardVersion {
                dir,
                name: source,
                age: usize::from(c % 4 * (c / 4 % 2)),
            },
            12 => Self::StartWithExtent { dir, kind: b },
            13 | 27 | 28 => Self::ProveAndPublish {
                file,
                dir: usize::from(b),
                name: target,
                becomes: match a / 4 % 2 {
                    0 => Becomes::File(replace(a)),
                    _ => Becomes::Version { right: a % 4 > 0 },
                },
            },
            way @ 30..=34 => Self::Commit {
                file: usize::from(b),
                new: file,
                dir: usize::from(c / 4),
                name: target,
                how: match way {
                    30 => ContentWay::Append {
                        bytes: usize::from(a) * usize::from(c) + 1,
                    },
                    31 => ContentWay::Extend {
                        pages: u64::from(c % 3),
                    },
                    32 if c % 2 == 0 => {
                        ContentWay::Edit(u64::from_le_bytes([a, b, c, 1, c, b, a, 2]))
                    }
                    32 => ContentWay::Replace,
                    _ => ContentWay::Draft {
                        replaces: way == 33,
                        ending: [DraftEnding::Show, DraftEnding::SetAside][usize::from(a / 4 % 2)],
                    },
                },
            },
            22 => Self::ReserveName {
                file,
                dir: usize::from(b),
                name: target,
            },
            23 => Self::HardLink {
                dir,
                source,
                name: target,
                over: b.is_multiple_of(2),
            },
            _ => Self::Collect {
                dir,
                index: usize::from(b),
            },
        }
    }

    /// Draws operations on snapshots among the others, and more that make and collect files.
    pub fn with_snapshots((kind, a, b, c): (u8, u8, u8, u8)) -> Self {
        let (which, name) = (usize::from(a), name(b));
        let dir = if c.is_multiple_of(2) { 0 } else { which };
        Self::Snapshot(
            match kind.checked_sub(4 * DRAWS as u8).map(|rest| rest % 26) {
                None => return Self::from_numbers((kind, a, b, c)),
                Some(0..=2) => SnapshotStep::Take { dir, name },
                Some(3 | 4) => SnapshotStep::Begin { dir, name },
                Some(5..=7) => SnapshotStep::Record {
                    which,
                    requests: usize::from(b % 3) + 1,
                },
                Some(8) => SnapshotStep::Finish { which },
                Some(9) => SnapshotStep::Overtake { which, name },
                Some(10 | 11) => SnapshotStep::Delete { which },
                Some(12..=14) => SnapshotStep::Release { which },
                Some(15) => SnapshotStep::StoreDigest { which },
                Some(16) => SnapshotStep::Clone {
                    which,
                    file: usize::from(b),
                },
                Some(rest) => {
                    // Create, unlink, start with an extent, publish, collect, append and replace.
                    let kind = [5, 7, 12, 12, 13, 24, 24, 30, 32][usize::from(rest - 17)];
                    return Self::from_numbers((kind, a, b, c));
                }
            },
        )
    }

    pub fn label(&self) -> &'static str {
        match self {
            Self::Start { .. } => "start",
            Self::StartWithExtent { .. } => "start with extent",
            Self::ProveAndPublish { becomes, .. } => match becomes {
                Becomes::File(_) => "prove and publish",
                Becomes::Version { .. } => "publish a version",
            },
            Self::Commit { how, .. } => match how {
                ContentWay::Append { .. } => "commit an append",
                ContentWay::Extend { .. } => "extend",
                ContentWay::Replace => "replace",
                ContentWay::Edit(_) => "edit",
                ContentWay::Draft { .. } => "draft",
            },
            Self::ReserveName { .. } => "reserve name",
            Self::HardLink { .. } => "add name",
            Self::Append { .. } => "append",
            Self::Share { .. } => "share",
            Self::Prove { .. } => "prove",
            Self::Abort { .. } => "abort",
            Self::PublishName { .. } => "publish name",
            Self::Create { .. } => "create",
            Self::Symlink { .. } => "symlink",
            Self::Unlink { .. } => "unlink",
            Self::Rename { .. } => "rename",
            Self::MoveFile { .. } => "move",
            Self::MakeDirectory { .. } => "mkdir",
            Self::RemoveDirectory { .. } => "rmdir",
            Self::Collect { .. } => "collect",
            Self::Undelete { .. } => "undelete",
            Self::MarkDeleted { .. } => "mark deleted",
            Self::DiscardVersion { .. } => "discard version",
            Self::SetXattr { .. } => "set xattr",
            Self::RemoveXattr { .. } => "remove xattr",
            Self::SetMode { .. } => "chmod",
            Self::SetPolicy { .. } => "set policy",
            Self::ClearPolicy { .. } => "clear policy",
            Self::Report { .. } => "report",
            Self::Repair { .. } => "repair",
            Self::Convert { .. } => "convert",
            Self::Snapshot(step) => match step {
                SnapshotStep::Take { .. } => "take snapshot",
                SnapshotStep::Begin { .. } => "begin snapshot",
                SnapshotStep::Record { .. } => "record snapshot",
                SnapshotStep::Finish { .. } => "finish snapshot",
                SnapshotStep::Overtake { .. } => "overtake snapshot",
                SnapshotStep::Delete { .. } => "delete snapshot",
                SnapshotStep::Release { .. } => "release snapshot",
                SnapshotStep::StoreDigest { .. } => "store digest",
                SnapshotStep::Clone { .. } => "clone frozen file",
            },
        }
    }
}
