//! Reads a directory of any size in batches, in the order of its names
//! (`docs/design/performance.md`).
//!
//! Each kind of directory lists in an order of its own. So a copy first sorts the whole listing,
//! in temporary files if it is large. It looks at a local entry only when its batch is due.
//!
//! **Invariant:** no batch exists before the whole directory was listed without an error.

use std::collections::{BTreeMap, HashMap};
use std::{fs, io};

use eggs_client::TREE_SCRATCH;
use eggs_collections::{MergeSort, MergedRuns};
use eggs_proto::Name;
use futures::TryStreamExt as _;
use tokio::sync::Semaphore;

use crate::error::{EntryResult, of_source};
use crate::node::to_name;
use crate::source::{ClusterEntry, descriptor_path, run_blocking};
use crate::target::{is_temporary, partial_name, strip_part_number};
use crate::{DirectoryListing, EntryPair, NodePlace, NodeRef, SyncCause};

/// Most entries that one directory has in a batch, and in the memory of its sort.
pub(crate) const BATCH_ENTRIES: usize = if cfg!(test) { 4 } else { 4096 };
/// The large directories that a copy sorts at once. Each has up to a few dozen open files.
pub(crate) const SORTS_MAX: usize = 4;

/// The entries of a directory that no batch has had yet. A local one has only its name.
pub(crate) struct SortedEntries {
    dir: NodeRef,
    rest: MergedRuns<Name, Option<Box<ClusterEntry>>>,
    /// The entries of a directory in a bucket. They come as one object.
    stored: DirectoryListing,
    /// The names of unfinished work.
    temporaries: Vec<Name>,
}

impl SortedEntries {
    /// Has no entries, whatever `dir` is.
    pub(crate) fn empty(dir: &NodeRef) -> io::Result<Self> {
        Ok(Self {
            dir: dir.clone(),
            rest: MergeSort::new(TREE_SCRATCH, BATCH_ENTRIES).finish()?,
            stored: DirectoryListing::new(),
            temporaries: Vec::new(),
        })
    }

    /// Lists a directory. A large one waits for a permit of `sorts`.
    pub(crate) async fn list(dir: &NodeRef, sorts: &Semaphore) -> Result<Self, SyncCause> {
        let (mut listed, mut permit) = (Self::empty(dir)?, None);
        let (mut sort, mut count) = (MergeSort::new(TREE_SCRATCH, BATCH_ENTRIES), 0);
        let mut add_entry = async |name: Name, entry| {
            count += 1;
            if count == BATCH_ENTRIES {
                permit = sorts.acquire().await.ok();
            }
            (listed.temporaries).extend(is_temporary(&name).then(|| name.clone()));
            sort.push(name, entry)
        };
        match &dir.place {
            NodePlace::Local(place) => {
                let mut rest = Some(fs::read_dir(descriptor_path(&place.pin_inode()?))?);
                while let Some(mut entries) = rest {
                    let read = run_blocking(move || {
                        let names = entries.by_ref().take(BATCH_ENTRIES);
                        let names = names.map(|entry| to_name(&entry?.file_name()));
                        let names = names.collect::<Result<Vec<_>, _>>()?;
                        Ok(((names.len() == BATCH_ENTRIES).then_some(entries), names))
                    });
                    let names;
                    (rest, names) = read.await?;
                    for name in names {
                        add_entry(name, None).await?;
                    }
                }
            }
            NodePlace::Cluster(place) => {
                let mut entries = place.stream_entries();
                while let Some((name, node)) = entries.try_next().await? {
                    add_entry(name, ClusterEntry::of_node(&node)).await?;
                }
            }
            NodePlace::Stored(_) | NodePlace::Unreadable(_) => {
                listed.stored = dir.list_entries().await?;
                for name in listed.stored.keys() {
                    add_entry(name.clone(), None).await?;
                }
            }
        }
        listed.rest = match permit {
            Some(_) => run_blocking(move || Ok(sort.finish_in_one_run()?)).await?,
            None => sort.finish()?,
        };
        Ok(listed)
    }

    pub(crate) fn is_finished(&mut self) -> io::Result<bool> {
        Ok(self.rest.peek_key()?.is_none())
    }

    pub(crate) async fn read_batch(&mut self) -> Result<DirectoryListing, SyncCause> {
        let batch = self.rest.by_ref().take(BATCH_ENTRIES);
        let batch = batch.collect::<io::Result<_>>()?;
        self.describe_entries(batch).await
    }

    /// Leaves out the local entries that have gone since the listing.
    async fn describe_entries(
        &mut self,
        batch: Vec<(Name, Option<Box<ClusterEntry>>)>,
    ) -> Result<DirectoryListing, SyncCause> {
        let batch = batch.into_iter();
        Ok(match &self.dir.place {
            _any if batch.len() == 0 => DirectoryListing::new(),
            NodePlace::Local(dir) => dir.describe_names(batch.map(|it| it.0).collect()).await?,
            NodePlace::Cluster(dir) => batch
                .filter_map(|(name, entry)| Some((name.clone(), dir.to_child(&name, *entry?))))
                .collect(),
            NodePlace::Stored(_) | NodePlace::Unreadable(_) => batch
                .filter_map(|(name, _)| self.stored.remove_entry(&name))
                .collect(),
        })
    }
}

/// Names to look at, and the entries of the target for them.
#[derive(Default)]
pub(crate) struct EntryBatch {
    pub(crate) pairs: BTreeMap<Name, EntryPair>,
    pub(crate) live: DirectoryListing,
    /// What interrupted copies have left of files of the source. Only the last batch has any.
    pub(crate) leftovers: Vec<Name>,
    pub(crate) rest: Option<Box<JoinedEntries>>,
}

/// The entries of a source and of its target.
pub(crate) struct JoinedEntries {
    source: SortedEntries,
    target: SortedEntries,
    /// For each [`partial_name`] at the target, whether the source has had its file so far.
    resumable: HashMap<String, bool>,
    /// The unfinished work at the target. It waits for the last batch, when that is known.
    unfinished: DirectoryListing,
}

impl JoinedEntries {
    pub(crate) fn new(source: SortedEntries, target: SortedEntries) -> Box<Self> {
        let stems = target.temporaries.iter().map(strip_part_number);
        Box::new(Self {
            resumable: stems.map(|stem| (stem, false)).collect(),
            unfinished: DirectoryListing::new(),
            source,
            target,
        })
    }

    /// Returns the next names that either side has. A name is in one batch for both.
    pub(crate) async fn read_batch(mut self: Box<Self>) -> EntryResult<EntryBatch> {
        let [mut new, mut live] = [Vec::new(), Vec::new()];
        let is_last = loop {
            let in_source = self.source.rest.peek_key().map_err(of_source)?;
            let in_target = self.target.rest.peek_key()?;
            let least = in_source.into_iter().chain(in_target).min();
            if least.is_none() || new.len().max(live.len()) == BATCH_ENTRIES {
                break least.is_none();
            }
            let (is_in_source, is_in_target) = (in_source == least, in_target == least);
            if is_in_source {
                new.extend(self.source.rest.next().transpose().map_err(of_source)?);
            }
            if is_in_target {
                live.extend(self.target.rest.next().transpose()?);
            }
        };
        let listed = Vec::from_iter(new.iter().map(|(name, _)| name.clone()));
        let new = self.source.describe_entries(new).await.map_err(of_source)?;
        // An entry that has gone since the listing keeps its copy: its disk may be unmounted.
        live.retain(|(name, _)| new.contains_key(name) || listed.binary_search(name).is_err());
        let mut batch = EntryBatch {
            live: self.target.describe_entries(live).await?,
            ..EntryBatch::default()
        };
        for (name, node) in new {
            if !self.resumable.is_empty() {
                let stem = self.resumable.entry(partial_name(name.as_bytes()));
                stem.and_modify(|is_resumable| *is_resumable = true);
            }
            batch.pairs.entry(name).or_default().new = Some(node);
        }
        let is_unfinished = |name: &Name| is_temporary(name) && !batch.pairs.contains_key(name);
        (self.unfinished).extend(batch.live.extract_if(.., |name, _| is_unfinished(name)));
        if is_last {
            for (name, node) in self.unfinished {
                match self.resumable.get(&strip_part_number(&name)) {
                    Some(true) => batch.leftovers.push(name),
                    Some(false) | None => drop(batch.live.insert(name, node)),
                }
            }
        } else {
            batch.rest = Some(self);
        }
        for name in batch.live.keys() {
            batch.pairs.entry(name.clone()).or_default();
        }
        Ok(batch)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::path::Path;

    use super::*;
    use crate::{EntryAction, ExtraEntries, SyncEvent, SyncTarget, Synchronizer, TreeNode};

    fn make_tree(paths: impl IntoIterator<Item = String>) -> tempfile::TempDir {
        let top = tempfile::tempdir().unwrap();
        for path in paths {
            let file = top.path().join(&path);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, path).unwrap();
        }
        top
    }

    fn list_tree(dir: &Path) -> BTreeMap<String, String> {
        let describe = |entry: io::Result<fs::DirEntry>| {
            let entry = entry.unwrap();
            let content = fs::read_to_string(entry.path());
            let content = content.unwrap_or_else(|_| format!("{:?}", list_tree(&entry.path())));
            (entry.file_name().into_string().unwrap(), content)
        };
        fs::read_dir(dir).unwrap().map(describe).collect()
    }

    async fn join_trees(source: &Path, target: &Path) -> Box<JoinedEntries> {
        let list = async |top: &Path| {
            let dir = TreeNode::open_local(top).unwrap();
            SortedEntries::list(&dir, &Semaphore::new(1)).await.unwrap()
        };
        JoinedEntries::new(list(source).await, list(target).await)
    }

    #[tokio::test]
    async fn batches_are_small_and_have_each_name_once() {
        let multiples = |of| (0..100).step_by(of).map(|it| format!("{it:02}"));
        let (resumable, orphan) = (partial_name(b"98"), partial_name(b"99"));
        let source = make_tree(multiples(2));
        let target = make_tree(multiples(3).chain([resumable.clone(), orphan.clone()]));
        let joined = join_trees(source.path(), target.path()).await;
        let (mut rest, mut seen, mut leftovers) = (Some(joined), Vec::new(), Vec::new());
        while let Some(joined) = rest {
            let batch = joined.read_batch().await.ok().unwrap();
            assert!(batch.pairs.len() <= 2 * BATCH_ENTRIES);
            for (name, pair) in &batch.pairs {
                seen.push((
                    name.to_string(),
                    pair.new.is_some(),
                    batch.live.contains_key(name),
                ));
            }
            leftovers.extend(batch.leftovers.iter().map(Name::to_string));
            rest = batch.rest;
        }
        seen.sort();
        let numbers = (0..100).map(|it| (format!("{it:02}"), it % 2 == 0, it % 3 == 0));
        let expected = [(orphan, false, true)].into_iter().chain(numbers);
        assert_eq!(seen, Vec::from_iter(expected.filter(|it| it.1 || it.2)));
        assert_eq!(leftovers, [resumable]);
    }

    #[tokio::test]
    async fn entry_that_vanishes_after_the_listing_is_not_extra() {
        let [source, target] = [(); 2].map(|()| make_tree(["a".to_owned()]));
        let joined = join_trees(source.path(), target.path()).await;
        fs::remove_file(source.path().join("a")).unwrap();
        assert!(joined.read_batch().await.ok().unwrap().pairs.is_empty());
    }

    #[tokio::test]
    async fn copy_in_batches_makes_large_directories_equal() {
        let source = make_tree((0..120).map(|it| format!("{}/{it}", it % 10)));
        let extra = (0..30).flat_map(|it| [format!("gone/{it}"), format!("held/{it}")]);
        let target = make_tree(extra.chain(["3/extra", "held/0.keep"].map(String::from)));
        let removed = RefCell::new(0);
        let options = Synchronizer {
            extra: ExtraEntries::Remove,
            exclude: &[crate::ExcludePattern::parse(b"*.keep").unwrap()],
            on_event: &|event| {
                if let SyncEvent::Entry(EntryAction::Remove, _) = event {
                    *removed.borrow_mut() += 1;
                }
            },
            ..Synchronizer::default()
        };
        let top = TreeNode::open_local(source.path()).unwrap();
        let into = SyncTarget::open_local(target.path()).unwrap();
        let counts = options.sync_tree(top, into, [Path::new(""); 2]).await;
        assert_eq!((counts.unwrap().files, removed.take()), (120, 1 + 30 + 1));
        let mut copied = list_tree(target.path());
        assert_eq!(
            copied.remove("held").unwrap(),
            r#"{"0.keep": "held/0.keep"}"#
        );
        assert_eq!(copied, list_tree(source.path()));
    }
}
