//! Writes files and attributes on a local file system.

use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, chown};

use eggs_proto::{AclKind, Name, Xattr};
use futures::TryStreamExt as _;
use rustix::fs::{AtFlags, CWD, FileType, Mode, Timespec, Timestamps, UTIME_OMIT};

use super::NewFile;
use super::partial_file::PartialFile;
use crate::error::{EntryResult, of_source};
use crate::owners::{SET_ID_BITS, WantedFacts, is_acl, narrowed_mode};
use crate::source::{LocalPlace, descriptor_path, read_facts, run_blocking};
use crate::top::SyncRun;
use crate::{ContentReader, CopiedFile, NodePlace, SyncCause};

const NANOS: i64 = 1_000_000_000;

impl SyncRun<'_> {
    pub(super) async fn write_local(
        &self,
        dir: &LocalPlace,
        new: &NewFile<'_>,
        reader: &ContentReader,
    ) -> EntryResult<CopiedFile> {
        let (dir, size) = (dir.pin_inode()?, reader.size);
        let mut file = PartialFile::open(dir, new.name, &reader.version, size)?;
        let resumed_bytes = file.written();
        self.skip_bytes(resumed_bytes);
        let mut chunks = reader.stream_chunks(resumed_bytes..size);
        while let Some(chunk) = chunks.try_next().await.map_err(of_source)? {
            for (offset, bytes) in chunk.runs {
                self.skip_bytes(offset - file.written());
                self.pace_bytes(bytes.len()).await;
                file.write_at(offset, &bytes)?;
            }
        }
        self.skip_bytes(size - file.written());
        let wanted = new.wanted.clone();
        run_blocking(move || file.finish(size, |file| set_facts(file, &wanted, &[]))).await?;
        Ok(CopiedFile {
            size,
            resumed_bytes,
            ..CopiedFile::default()
        })
    }
}

pub(super) fn create_special(
    dir: &LocalPlace,
    name: &Name,
    text: &[u8],
    wanted: &WantedFacts,
) -> Result<(), SyncCause> {
    let kind = wanted.facts.file_type();
    if kind == FileType::Symlink {
        rustix::fs::symlinkat(text, dir.pin_inode()?, name.as_bytes())?;
    } else {
        let device = String::from_utf8_lossy(text)
            .parse()
            .map_err(io::Error::other)?;
        rustix::fs::mknodat(
            dir.pin_inode()?,
            name.as_bytes(),
            kind,
            Mode::empty(),
            device,
        )?;
    }
    let made = dir
        .find_entry(name)?
        .filter(|it| it.facts.file_type() == kind && it.links.is_none());
    let Some(NodePlace::Local(made)) = made.as_ref().map(|it| &it.place) else {
        return Err(SyncCause::Changed);
    };
    set_facts(&made.pin_inode()?, wanted, &[])
}

/// Sets as many attributes as it can, and removes those of `listed` that are not wanted. Then it
/// fails with [`SyncCause::NotKept`] for the others.
pub(super) fn set_facts(
    file: &File,
    wanted: &WantedFacts,
    listed: &[Xattr],
) -> Result<(), SyncCause> {
    let (path, facts, mut lost) = (descriptor_path(file), &wanted.facts, Vec::new());
    let mut note = |what: &str, result: io::Result<()>| {
        lost.extend(result.err().map(|error| format!("{what}: {error}")))
    };
    let set_mode = |mode| match facts.file_type() {
        FileType::Symlink => Ok(()),
        _ => fs::set_permissions(&path, Permissions::from_mode(mode)),
    };
    let (mut now, mut mode) = (read_facts(file)?.1, facts.mode);
    let closed = narrowed_mode(&now, facts);
    if closed != now.mode && set_mode(closed).is_ok() {
        now = read_facts(file)?.1;
    }
    // A change of the owner clears the set-id bits and the capabilities, so it comes first.
    let (uid, gid) = (
        wanted.kept_uid.filter(|it| *it != now.uid),
        wanted.kept_gid.filter(|it| *it != now.gid),
    );
    if uid.or(gid).is_some() {
        // Another group must not get the rights of the wanted one.
        let lost_bits = SET_ID_BITS | gid.map_or(0, |_| 0o070 & !(mode << 3));
        note(
            "its owner",
            chown(&path, uid, gid).inspect_err(|_| mode &= !lost_bits),
        );
        now = read_facts(file)?.1;
    }
    let is_extra = |old: &&Xattr| {
        (listed.contains(old) || (is_acl(old) && !wanted.inherits))
            && facts.xattrs.iter().all(|new| new.name != old.name)
    };
    let extra = now
        .xattrs
        .iter()
        .filter(is_extra)
        .map(|it| (&it.name, None));
    let mut missing = Vec::from_iter(facts.xattrs.iter().filter(|it| !now.xattrs.contains(it)));
    missing.sort_by_key(|it| it.name == AclKind::Access.to_name()); // it opens the file
    for (name, value) in extra.chain(missing.iter().map(|it| (&it.name, Some(&it.value)))) {
        let key = OsStr::from_bytes(name.as_bytes());
        // Even the owner needs the permission to write.
        let changed = set_mode(now.mode | 0o200).and_then(|()| match value {
            Some(value) => xattr::set_deref(&path, key, value),
            None => xattr::remove_deref(&path, key),
        });
        if changed.is_err() && *name == AclKind::Access.to_name() {
            mode &= !0o077; // without its ACL, the mode would grant too much
        }
        note(&format!("the extended attribute {name:?}"), changed);
    }
    note("its mode", set_mode(mode));
    let times = Timestamps {
        last_access: Timespec {
            tv_sec: 0,
            tv_nsec: UTIME_OMIT,
        },
        last_modification: Timespec {
            tv_sec: facts.mtime.0.div_euclid(NANOS),
            tv_nsec: facts.mtime.0.rem_euclid(NANOS),
        },
    };
    note(
        "its time",
        rustix::fs::utimensat(CWD, &path, &times, AtFlags::empty()).map_err(Into::into),
    );
    if lost.is_empty() {
        Ok(())
    } else {
        Err(SyncCause::NotKept(lost.join(", and ")))
    }
}
