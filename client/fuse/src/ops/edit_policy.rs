//! What the policy `edit` allows a program that opens a file, and how the mount refuses the rest.

use std::time::{Duration, Instant};

use eggs_client::{ClientError, SeekTarget};
use eggs_open_file::{WriteAccess, WriteMode};
use eggs_proto::{EditPolicy, InodeId, Refusal};

use crate::bugs::{MountBug, planted};
use crate::file_system::FileSystem;
use crate::files::node::FileState;
use crate::kernel::errno::{Errno, FsResult};

/// The mount logs at most one refusal in this time.
const LOG_PAUSE: Duration = Duration::from_secs(1);
/// A ZIP archive ends with a record that has this signature and length, and then with a comment.
/// See section 4.3.16 of PKWARE's APPNOTE.TXT.
const ZIP_END_SIGNATURE: &[u8] = b"PK\x05\x06";
const ZIP_END_BYTES: u64 = 22;
const ZIP_COMMENT_BYTES_MAX: u64 = 0xffff;
/// Formats whose programs overwrite a header with each change, by the offset and the bytes of their
/// signatures. They open a file for reading if they cannot write it, but a refused `write` may
/// leave a journal that blocks all readers. See the specification of each format.
const IN_PLACE_FORMATS: [(usize, &[u8]); 4] = [
    (0, b"SQLite format 3\0"),
    (0, &3_007_000_u32.to_ne_bytes()), // the index of SQLite's write-ahead log
    (0, b"\x89HDF\r\n\x1a\n"),
    (8, b"DUCK"),
];
const SIGNATURE_BYTES_MAX: u64 = 16;

impl FileSystem {
    /// The policy `edit` of a directory, and whether it is below a retention lock. Such a lock lets
    /// only the first commit of a file pass, so new files stay hidden until they are complete.
    pub(super) async fn write_policy(&self, dir: InodeId) -> FsResult<(EditPolicy, bool)> {
        let asked = async {
            let is_locked = self.mount.client.is_retention_locked(dir).await?;
            Ok((self.mount.client.policies(dir).await?.edit, is_locked))
        };
        let (policy, is_locked) = match asked.await {
            Err(ClientError::Refused(Refusal::NotFound)) => (EditPolicy::Append, false),
            answer => answer?,
        };
        if self.mount.settings.gateway {
            self.check_exported_write(dir, policy)?;
        }
        Ok(match policy {
            EditPolicy::On if is_locked && !self.mount.settings.gateway => {
                (EditPolicy::Append, true)
            }
            policy => (policy, is_locked),
        })
    }

    /// The rights of a handle that does not truncate the file. Fails with `EROFS` if it has none.
    pub(super) async fn access_by_policy(
        &self,
        file: &mut FileState,
        policy: EditPolicy,
        mode: WriteMode,
    ) -> FsResult<WriteAccess> {
        let (size, unrestricted) = (file.core.size(), WriteAccess::unrestricted(policy, mode));
        let is_hidden = file.core.is_replacement() || file.core.is_nameless();
        if size == 0 || is_hidden || planted(MountBug::PolicyIgnored) {
            return Ok(unrestricted);
        }
        let access = WriteAccess::by_policy(policy, mode, size);
        let is_decided =
            access.is_some_and(|access| access.fixed_bytes == 0 || mode == WriteMode::Append);
        if !is_decided && (file.content.seek(&file.core, 0, SeekTarget::Data).await?).is_none() {
            return Ok(unrestricted);
        }
        match access {
            Some(_)
                if !is_decided
                    && mode == WriteMode::ReadWrite
                    && is_edited_in_place(file).await? =>
            {
                Err(self.refuse_edit(file.place.dir))
            }
            Some(access) => Ok(access),
            // If Python's `zipfile` cannot open an archive to add a member, it truncates it. So it
            // gets the error in `write`.
            None if mode == WriteMode::ReadWrite && is_zip_archive(file).await? => {
                Ok(WriteAccess {
                    mode,
                    policy,
                    fixed_bytes: u64::MAX,
                })
            }
            None => Err(self.refuse_edit(file.place.dir)),
        }
    }

    /// Returns the error for a change that the policy of a directory forbids, and logs the remedy.
    pub(super) fn refuse_edit(&self, dir: InodeId) -> Errno {
        let mut logged = self.last_refusal.lock();
        if logged.is_none_or(|at| at.elapsed() >= LOG_PAUSE) {
            *logged = Some(Instant::now());
            let path = self.mount.path_of(dir);
            let path = if path.is_empty() { "/" } else { &path };
            tracing::warn!(
                "the policy `edit` has refused a change of a file in {path}: \
                 `eggscli policy set {path} edit on` allows it"
            );
        }
        Errno::ROFS
    }
}

async fn is_edited_in_place(file: &mut FileState) -> FsResult<bool> {
    let end = SIGNATURE_BYTES_MAX.min(file.core.size());
    let start = file.content.read(&file.core, 0..end).await?;
    let is_at = |(offset, signature): &(usize, &[u8])| {
        start
            .get(*offset..)
            .is_some_and(|rest| rest.starts_with(signature))
    };
    Ok(IN_PLACE_FORMATS.iter().any(is_at))
}

async fn is_zip_archive(file: &mut FileState) -> FsResult<bool> {
    let size = file.core.size();
    let start = size.saturating_sub(ZIP_END_BYTES + ZIP_COMMENT_BYTES_MAX);
    let end = file.content.read(&file.core, start..size).await?;
    let mut records = end.windows(ZIP_END_BYTES as usize);
    Ok(records.any(|record| record.starts_with(ZIP_END_SIGNATURE)))
}
