//! Draws a system call, makes it, and does the same in the model. Each host runs one process.

use std::collections::BTreeSet;
use std::time::Instant;

use eggs_fuse::{Errno, FsResult, ProcessFacts};
use eggs_open_file::{HeldLock, LockRequest};
use eggs_proto::EditPolicy;
use eggs_proto::shard::{LockKind, LockRange, LockSpace};
use libc::{O_APPEND, O_CREAT, O_RDONLY, O_RDWR, O_TRUNC};
use tracing::info;

use super::model::{
    FileChange, HiddenFile, ModelFile, STALE_MAX, describe_bytes, has_allowed_pages,
};
use super::{NAMES, OrderedRun};
use crate::dice;
use crate::kernel::FileDescription;
use crate::verdict::{MountPromise, count_judged, demand, fail};

const DESCRIPTORS_MAX: usize = 7;
const PROCESS: u64 = 1;

pub struct OpenDescriptor {
    open: FileDescription,
    host: usize,
    file: usize,
    /// What it may read since the other host has replaced the file.
    kept: Option<Vec<Vec<u8>>>,
    /// Whether the policy lets it write only at the end, though it has no `O_APPEND`.
    is_restricted: bool,
}

impl OpenDescriptor {
    const fn writes(&self) -> bool {
        self.open.flags != O_RDONLY
    }
}

impl OrderedRun {
    pub async fn make_call(&mut self) {
        let (host, name) = (dice::below(2) as usize, self.draw_name());
        let count = self.descriptors.len();
        if count == 0 || (count < DESCRIPTORS_MAX && dice::percent(22)) {
            return self.open_file(host, name).await;
        }
        let at = dice::below(count as u64) as usize;
        let OpenDescriptor { host, file, .. } = self.descriptors[at];
        let may_lock = self.is_named(file)
            && self.files[file].is_free_for(host)
            && self.descriptors[at].kept.is_none();
        let may_change = may_lock && self.descriptors[at].writes();
        match dice::below(100) {
            0..32 if may_change => self.change_file(at).await,
            32..40 if may_change => self.change_mapped(at).await,
            40..50 if may_change => {
                info!("{} syncs", self.describe(at));
                demand("fsync", self.descriptors[at].open.sync().await);
                self.sync_changes(host, file).await;
            }
            50..55 if may_lock => self.lock_and_unlock(at).await,
            55..67 => self.close_file(at, ProcessFacts::default()).await,
            67..69 => self.kill_process(host).await,
            69..74 => self.move_name(host, name).await,
            74..77 => self.link_name(host, name).await,
            77..83 if may_lock => self.check_holes(at).await,
            _ => self.read_file(at).await,
        }
    }

    fn draw_name(&self) -> &'static str {
        dice::pick(&NAMES[..NAMES.len() - usize::from(self.quota_bytes.is_some())])
    }

    fn name_count(&self, file: usize) -> usize {
        self.names.values().filter(|named| **named == file).count()
    }

    fn describe(&self, at: usize) -> String {
        let OpenDescriptor {
            open, host, file, ..
        } = &self.descriptors[at];
        format!(
            "host {}, handle {} of file {file}",
            self.hosts[*host].id, open.opened.handle
        )
    }

    fn is_named(&self, file: usize) -> bool {
        self.name_count(file) > 0
    }

    async fn open_file(&mut self, host: usize, name: &'static str) {
        let known = self.names.get(name).copied();
        let is_write_once = self.policy != EditPolicy::On;
        let mut flags = O_CREAT | O_RDWR | dice::pick(&[0, 0, O_APPEND, O_TRUNC]);
        // The racing programs have several writers of one hidden file.
        let has_writer = self
            .descriptors
            .iter()
            .any(|it| Some(it.file) == known && it.writes());
        let is_contended = known.is_some_and(|file| {
            let file = &self.files[file];
            let may_share = !is_write_once || (flags & O_APPEND != 0 && file.hidden.is_none());
            !file.is_free_for(host) || (has_writer && !may_share)
        });
        if is_contended || dice::percent(30) {
            flags = O_RDONLY;
        }
        let is_plain = is_write_once && flags == O_CREAT | O_RDWR;
        let is_restricted =
            is_plain && known.is_some_and(|file| !self.files[file].bytes.is_empty());
        let expected = match known.map(|file| &self.files[file]) {
            None if flags == O_RDONLY => Err(Errno::NOENT),
            Some(file) if file.is_unknown_to(host) => Err(Errno::NOENT),
            Some(_) | None => Ok(()),
        };
        info!("host {} opens {name} with {flags:#o}", self.hosts[host].id);
        let began = Instant::now();
        let entry = demand("lookup", self.hosts[host].resolve(name).await);
        let open = match (self.hosts[host].open(PROCESS, entry, flags).await, expected) {
            (Err(Errno::DQUOT), _) if known.is_none() => {
                return self.judge_growth(host, began, 1, Err(Errno::DQUOT));
            }
            (Err(errno), Err(expected)) if errno == expected => return,
            (Ok(_), Err(_)) => fail(MountPromise::Whole, "open finds a file"),
            (Err(Errno::NOENT), _) => fail(MountPromise::Whole, "open misses a file"),
            (opened, _) => demand("open", opened),
        };
        let file = *self.names.entry(name).or_insert_with(|| {
            self.files.push(ModelFile::default());
            self.files.len() - 1
        });
        self.descriptors.push(OpenDescriptor {
            open,
            host,
            file,
            kept: None,
            is_restricted,
        });
        info!("{} is open", self.describe(self.descriptors.len() - 1));
        let model = &mut self.files[file];
        model.refresh_host(host);
        if is_write_once && flags & O_APPEND == 0 && (known.is_none() || flags & O_TRUNC != 0) {
            let published = known.map(|_| std::mem::take(&mut model.bytes));
            model.hidden = Some(HiddenFile { host, published });
        } else if flags & O_TRUNC != 0 {
            model.apply_change(host, FileChange::Truncate(0));
            self.sync_changes(host, file).await;
        }
    }

    fn draw_change(&mut self, at: usize) -> FileChange {
        let OpenDescriptor { open, file, .. } = &self.descriptors[at];
        let (size, appends) = (self.files[*file].bytes.len(), open.flags & O_APPEND != 0);
        let is_restricted = self.descriptors[at].is_restricted;
        let anywhere = dice::below(self.scale) as usize;
        let offset = dice::pick(&[
            size,
            size,
            anywhere,
            anywhere,
            anywhere % (size + 1),
            anywhere / 4096 * 4096,
        ]);
        if dice::percent(18) && (self.policy == EditPolicy::On || !(appends || is_restricted)) {
            return FileChange::Truncate(offset);
        }
        self.writes += 1;
        let len = 1 + dice::below(dice::pick(&[20, self.scale / 10, self.scale / 2])) as usize;
        FileChange::Write {
            offset: (!appends).then_some(if is_restricted { size } else { offset }),
            len,
            value: self.writes,
        }
    }

    /// Changes a file through a mapping, if its host is certain to know its content.
    async fn change_mapped(&mut self, at: usize) {
        let OpenDescriptor {
            host,
            file,
            is_restricted,
            ..
        } = self.descriptors[at];
        let (model, size) = (&self.files[file], self.files[file].bytes.len() as u64);
        let may_edit = self.policy == EditPolicy::On || model.hidden.is_some();
        if !may_edit || size == 0 || self.files[file].contents_for(host).len() > 1 {
            return self.try_overwrite(at, is_restricted).await;
        }
        self.writes += 1;
        let (start, value) = (dice::below(size), self.writes);
        let len = 1 + dice::below(size - start);
        let change = FileChange::Write {
            offset: Some(start as usize),
            len: len as usize,
            value,
        };
        info!("{}, through a mapping: {change:?}", self.describe(at));
        let stored = self.descriptors[at]
            .open
            .store_mapped(start..start + len, value);
        demand("a page fault", stored.await);
        self.files[file].apply_change(host, change);
        self.last_change[host] = Instant::now();
        self.check_holes(at).await;
    }

    /// The policy refuses to overwrite the first byte that the file had when it was opened.
    async fn try_overwrite(&self, at: usize, is_restricted: bool) {
        let OpenDescriptor { open, file, .. } = &self.descriptors[at];
        let has_stored_byte = self.files[*file]
            .bytes
            .first()
            .is_some_and(|byte| *byte != 0);
        if is_restricted
            && has_stored_byte
            && open.write(PROCESS, 0, vec![1]).await != Err(Errno::ROFS)
        {
            fail(MountPromise::Policy, "a stored byte is overwritten");
        }
    }

    /// Does what `cp` and `tar` do before they skip holes. For `tar`, a file without blocks is one.
    async fn check_holes(&mut self, at: usize) {
        let OpenDescriptor {
            ref open,
            host,
            file,
            ..
        } = self.descriptors[at];
        let [bytes] = &self.files[file].contents_for(host)[..] else {
            return;
        };
        info!("{} looks for holes", self.describe(at));
        let (allocated, mut offset) = (demand("fstat", open.allocated_bytes().await), 0);
        count_judged();
        if allocated == 0 && bytes.iter().any(|byte| *byte != 0) {
            fail(
                MountPromise::Holes,
                format!("no block holds {}", describe_bytes(bytes)),
            );
        }
        for run in bytes.chunk_by(u8::eq) {
            if run[0] != 0 && open.find_data(offset).await != Ok(offset) {
                fail(
                    MountPromise::Holes,
                    format!("a hole at {offset} of {}", describe_bytes(bytes)),
                );
            }
            offset += run.len() as u64;
        }
    }

    async fn change_file(&mut self, at: usize) {
        let (change, began) = (self.draw_change(at), Instant::now());
        info!("{}: {change:?}", self.describe(at));
        let OpenDescriptor {
            ref open,
            host,
            file,
            ..
        } = self.descriptors[at];
        let result = match change {
            FileChange::Write { offset, len, value } => {
                open.write(PROCESS, offset.unwrap_or(0) as u64, vec![value; len])
                    .await
            }
            FileChange::Truncate(size) => {
                open.write_back().await;
                open.truncate(PROCESS, size as u64).await
            }
        };
        let (model, size) = (&self.files[file], self.files[file].bytes.len());
        let growth = model
            .charged_bytes(change.size_after(size))
            .saturating_sub(model.charged_bytes(size));
        self.judge_growth(host, began, growth, result);
        if result.is_ok() {
            self.last_change[host] = Instant::now();
            self.files[file].has_stale_writer |= began < self.last_change[1 - host] + STALE_MAX;
            self.files[file].apply_change(host, change);
            if matches!(change, FileChange::Truncate(_)) && self.files[file].hidden.is_none() {
                self.sync_changes(host, file).await;
            }
        }
    }

    /// A host knows the use of the quota if the other one has synced all its changes a while ago.
    fn judge_growth(&self, host: usize, began: Instant, growth: usize, result: FsResult<()>) {
        let (Some(limit), Ok(()) | Err(Errno::DQUOT)) = (self.quota_bytes, result) else {
            return demand("a change", result);
        };
        let is_synced = self
            .files
            .iter()
            .all(|file| file.is_free_for(host) && !file.has_stale_writer);
        if !is_synced || began < self.last_change[1 - host] + STALE_MAX {
            return;
        }
        let charge = |file: &usize| self.files[*file].charged_bytes(self.files[*file].bytes.len());
        let used: usize = BTreeSet::from_iter(self.names.values())
            .into_iter()
            .map(charge)
            .sum();
        // A removed file may count until it is closed.
        let unnamed = self.descriptors.iter().filter(|it| !self.is_named(it.file));
        let removed: usize = unnamed.map(|it| charge(&it.file)).sum();
        let fits = |used| growth == 0 || used + growth <= limit;
        count_judged();
        if if result.is_ok() {
            !fits(used)
        } else {
            fits(used + removed)
        } {
            fail(
                MountPromise::Quota,
                format!("{result:?} for {growth} more bytes, with {used} of {limit} in use"),
            );
        }
    }

    /// The other host's readers of a replaced file keep their content, unless that was empty or a
    /// log. The model does not know for certain what a log is, so those readers close the file.
    async fn sync_changes(&mut self, host: usize, file: usize) {
        self.last_change[host] = Instant::now();
        let model = &mut self.files[file];
        let replaced = model
            .hidden
            .as_ref()
            .filter(|it| it.host == host)
            .and_then(|it| it.published.as_ref());
        let is_replaced = replaced.is_some_and(|old| !old.is_empty()) && !model.bytes.is_empty();
        let (may_be_log, old) = (model.may_be_log, model.contents_for(1 - host));
        model.sync_changes(host);
        let is_reader = |it: &OpenDescriptor| {
            is_replaced && it.host != host && it.file == file && it.kept.is_none()
        };
        while let Some(at) = self.descriptors.iter().position(is_reader) {
            self.descriptors[at].kept = Some(old.clone());
            if may_be_log {
                Box::pin(self.close_file(at, ProcessFacts::default())).await;
            }
        }
    }

    async fn read_file(&mut self, at: usize) {
        let OpenDescriptor {
            open,
            host,
            file,
            kept,
            ..
        } = &self.descriptors[at];
        let allowed = kept
            .clone()
            .unwrap_or_else(|| self.files[*file].contents_for(*host));
        let is_whole = dice::percent(60);
        info!("{} reads; to the end: {is_whole}", self.describe(at));
        let read = demand(
            "read",
            if is_whole {
                open.read_all().await
            } else {
                open.read_known().await
            },
        );
        let mut sizes = allowed.iter().map(Vec::len);
        let has_size = sizes.any(|size| size == read.len() || (!is_whole && size > read.len()));
        count_judged();
        if !has_size || !has_allowed_pages(&read, &allowed) {
            let allowed = Vec::from_iter(allowed.iter().map(|it| describe_bytes(it)));
            fail(
                MountPromise::Fresh,
                format!(
                    "a read gets {:?}, not one of {allowed:?}",
                    describe_bytes(&read)
                ),
            );
        }
    }

    async fn lock_and_unlock(&mut self, at: usize) {
        info!("{} locks and unlocks", self.describe(at));
        let OpenDescriptor {
            ref open,
            host,
            file,
            ..
        } = self.descriptors[at];
        let (handle, range) = (
            open.opened.handle,
            LockRange::whole(LockSpace::Flock, LockKind::Exclusive),
        );
        let lock = HeldLock {
            owner: handle,
            handle,
            process: 0,
            range,
        };
        demand("lock", open.set_lock(LockRequest::Take(lock)).await);
        demand(
            "unlock",
            open.set_lock(LockRequest::End(handle, range)).await,
        );
        self.files[file].refresh_host(host);
        self.sync_changes(host, file).await;
    }

    async fn close_file(&mut self, at: usize, facts: ProcessFacts) {
        info!("{} closes; killed: {}", self.describe(at), facts.is_killed);
        let closed = self.descriptors.remove(at);
        demand("close", closed.open.flush(PROCESS, facts).await);
        closed.open.release();
        // A program may lose what it has written to a removed file.
        if !closed.writes() || !self.is_named(closed.file) {
            return;
        }
        let model = &mut self.files[closed.file];
        match model
            .hidden
            .take_if(|_| facts.is_killed)
            .map(|it| it.published)
        {
            Some(Some(published)) => model.bytes = published,
            Some(None) => self.names.retain(|_, file| *file != closed.file),
            None => self.sync_changes(closed.host, closed.file).await,
        }
    }

    async fn kill_process(&mut self, host: usize) {
        let facts = ProcessFacts {
            is_killed: true,
            ..ProcessFacts::default()
        };
        while let Some(at) = self.descriptors.iter().position(|it| it.host == host) {
            self.close_file(at, facts).await;
        }
    }

    /// All names of a file are in one directory.
    async fn link_name(&mut self, host: usize, target: &'static str) {
        let source = self.draw_name();
        let Some(&file) = self
            .names
            .get(source)
            .filter(|_| !self.names.contains_key(target))
        else {
            return;
        };
        let model = &self.files[file];
        let is_plain = model.is_free_for(host) && model.hidden.is_none();
        if !is_plain || is_nested(source) != is_nested(target) || self.quota_bytes.is_some() {
            return;
        }
        info!("host {} links {source} to {target}", self.hosts[host].id);
        demand("link", self.hosts[host].link([source, target]).await);
        self.names.insert(target, file);
    }

    async fn move_name(&mut self, host: usize, target: &'static str) {
        let source = self.draw_name();
        let is_free = |name| {
            self.names
                .get(name)
                .is_none_or(|file| self.files[*file].is_free_for(host))
        };
        let is_replaced = |file: &usize| {
            self.files[*file]
                .hidden
                .as_ref()
                .is_some_and(|it| it.published.is_some())
        };
        if !is_free(source) || !is_free(target) || self.names.get(target).is_some_and(is_replaced) {
            return;
        }
        let Some(&file) = self.names.get(source) else {
            return;
        };
        // Linux does nothing for two names of one file, and the shard keeps them together.
        let is_bound =
            self.names.get(target) == Some(&file) || is_nested(source) != is_nested(target);
        if self.name_count(file) > 1 && source != target && is_bound {
            return;
        }
        self.names.remove(source);
        for descriptor in self.descriptors.iter().filter(|it| it.host == host) {
            descriptor.open.write_back().await;
        }
        let kernel = &self.hosts[host];
        if source == target {
            info!("host {} removes {source}", kernel.id);
            demand("unlink", kernel.unlink(source).await);
        } else {
            info!("host {} renames {source} to {target}", kernel.id);
            demand("rename", kernel.rename([source, target]).await);
            self.names.insert(target, file);
            self.sync_changes(host, file).await;
        }
        self.last_change[host] = Instant::now();
    }
}

fn is_nested(path: &str) -> bool {
    path.contains('/')
}
