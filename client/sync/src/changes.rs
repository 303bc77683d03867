//! What differs between two states of a tree.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;

use eggs_client::fold_tree;
use eggs_client::snapshot::{DigestDetail, MerkleDigest, TreeFingerprint};
use eggs_proto::{DEPTH_MAX, InodeKind, Name};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::OnceCell;

use crate::{DirectoryListing, NodeRef, SyncCause, TreeNode, join_name};

/// So many lookups run at once. Together they take about as long as a page of a listing.
const LOOKUPS_PARALLEL: usize = 32;
/// Most entries that [`FormerContent`] remembers.
const FORMER_ENTRIES_MAX: usize = 1 << 20;
/// It is cheaper to send a smaller file again than to search for it, in bytes.
const FORMER_BYTES_MIN: u64 = 1024;

/// What a name refers to in two states of a directory.
#[derive(Default)]
pub struct EntryPair {
    /// In the earlier state.
    pub old: Option<NodeRef>,
    /// In the later state.
    pub new: Option<NodeRef>,
}

/// Returns true if two nodes are known to have equal content, and no hard links. A copy has to
/// meet all names of a file, because any of them may have got another one.
fn has_equal_content(old: &TreeNode, new: &TreeNode) -> bool {
    if new.is_directory() {
        return new.fingerprint().is_some_and(|tree| tree.links == 0) && old.detail == new.detail;
    }
    new.digest.is_some() && old.digest == new.digest && old.links.or(new.links).is_none()
}

/// Returns at least those of these names that a directory has.
pub(crate) async fn find_entries<'a>(
    dir: &TreeNode,
    names: impl ExactSizeIterator<Item = &'a Name>,
) -> Result<DirectoryListing, SyncCause> {
    let entries = dir.in_cluster().map_or(0, |it| it.attributes.size) as usize;
    // A lookup costs as much as so many listed entries.
    let weight = if names.len() > LOOKUPS_PARALLEL {
        32
    } else {
        4
    };
    if names.len() * weight > entries {
        return dir.list_entries().await;
    }
    let find = async |name: &Name| {
        Ok::<_, SyncCause>(dir.find_entry(name).await?.map(|it| (name.clone(), it)))
    };
    let found = stream::iter(names)
        .map(find)
        .buffer_unordered(LOOKUPS_PARALLEL);
    found
        .try_filter_map(async |entry| Ok(entry))
        .try_collect()
        .await
}

/// Lists the names that may differ between two directories. A missing one counts as empty.
pub async fn list_changes(
    old: Option<&TreeNode>,
    new: Option<&TreeNode>,
) -> Result<BTreeMap<Name, EntryPair>, SyncCause> {
    let list = async |dir: Option<&TreeNode>| match dir {
        Some(dir) => dir.list_entries().await,
        None => Ok(DirectoryListing::new()),
    };
    let mut pairs = BTreeMap::<Name, EntryPair>::new();
    if old
        .zip(new)
        .is_some_and(|(old, new)| has_equal_content(old, new))
    {
        return Ok(pairs);
    }
    if let Some((old, new)) = old.zip(new)
        && let Some(found) = Box::pin(compare_on_shard(old, new)).await?
    {
        pairs = found;
    } else {
        let (before, after) = futures::try_join!(list(old), list(new))?;
        for (name, node) in before {
            pairs.entry(name).or_default().old = Some(node);
        }
        for (name, node) in after {
            pairs.entry(name).or_default().new = Some(node);
        }
    }
    pairs.retain(|_, pair| match (&pair.old, &pair.new) {
        (Some(old), Some(new)) => old.facts != new.facts || !has_equal_content(old, new),
        (old, new) => old.is_some() || new.is_some(),
    });
    Ok(pairs)
}

/// Lets the shard leave out the unchanged files, if it has both directories.
async fn compare_on_shard(
    old: &TreeNode,
    new: &TreeNode,
) -> Result<Option<BTreeMap<Name, EntryPair>>, SyncCause> {
    let both = old.in_cluster().zip(new.in_cluster());
    let Some((before, after)) = both.filter(|(a, b)| a.client().is_clone_of(b.client())) else {
        return Ok(None);
    };
    if before.original == Some(after.attributes.inode) {
        let changed: BTreeMap<_, _> = after.stream_images(old.inode()).try_collect().await?;
        let mut former = find_entries(old, changed.keys()).await?;
        let pair = |(name, new)| {
            let old = former.remove(&name);
            (name, EntryPair { old, new })
        };
        return Ok(Some(changed.into_iter().map(pair).collect()));
    }
    if [old, new]
        .iter()
        .any(|dir| dir.fingerprint().is_none_or(|it| it.links != 0))
    {
        return Ok(None);
    }
    let pairs = after
        .client()
        .pair_frozen(Some(before.attributes), after.attributes)
        .await?;
    let pairs = pairs.into_iter().map(|(name, [old, new])| {
        let old = old.map(|it| before.frozen_child(&name, it));
        let new = new.map(|it| after.frozen_child(&name, it));
        (name, EntryPair { old, new })
    });
    Ok(Some(pairs.collect()))
}

/// Finds content that was renamed or appended to, among the entries that a tree has lost.
pub struct FormerContent {
    pub(crate) old: NodeRef,
    new: NodeRef,
    /// The first search fills it.
    index: OnceCell<HashMap<ContentKey, FormerEntry>>,
}

/// An entry of the earlier state.
#[derive(Clone)]
pub struct FormerEntry {
    /// Its path below the top.
    pub path: PathBuf,
    /// The file or directory.
    pub node: NodeRef,
}

#[derive(PartialEq, Eq, Hash)]
enum ContentKey {
    File(MerkleDigest),
    Head(u64),
    Tree(TreeFingerprint),
}

/// The better one comes first.
fn content_keys(node: &TreeNode) -> impl Iterator<Item = ContentKey> + use<> {
    let is_worth_it = node.facts.kind() == InodeKind::File && node.facts.size >= FORMER_BYTES_MIN;
    let further = match node.detail {
        DigestDetail::None => None,
        DigestDetail::Prefix(prefix) => Some(ContentKey::Head(prefix.head)),
        DigestDetail::Tree(tree) => Some(ContentKey::Tree(tree)),
    };
    let whole = node.digest.filter(|_| is_worth_it).map(ContentKey::File);
    whole.into_iter().chain(node.digest.and(further))
}

impl FormerContent {
    /// Takes the top directories of both states. Sends no request.
    pub fn new(old: NodeRef, new: NodeRef) -> Self {
        Self {
            old,
            new,
            index: OnceCell::new(),
        }
    }

    /// Returns an entry with the content of `wanted`, or else a shorter file with its first chunk.
    pub async fn find_similar(&self, wanted: &TreeNode) -> Result<Option<&FormerEntry>, SyncCause> {
        for key in content_keys(wanted) {
            let index = self
                .index
                .get_or_try_init(|| Box::pin(self.build_index()))
                .await?;
            if let Some(found) = index.get(&key)
                && (found.node.digest == wanted.digest || found.node.facts.size < wanted.facts.size)
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    async fn build_index(&self) -> Result<HashMap<ContentKey, FormerEntry>, SyncCause> {
        let index = RefCell::new(HashMap::new());
        let enter = async |(dir, new): (FormerEntry, Option<NodeRef>)| {
            let mut below = Vec::new();
            if index.borrow().len() >= FORMER_ENTRIES_MAX || dir.path.iter().count() > DEPTH_MAX {
                return Ok(((), below));
            }
            let changes = match list_changes(Some(&dir.node), new.as_deref()).await {
                Err(cause) if cause.is_outage() => return Err(cause),
                listed => listed.unwrap_or_default(), // the content is sent again
            };
            for (name, EntryPair { old, new }) in changes {
                let Some(node) = old else { continue };
                let entry = FormerEntry {
                    path: join_name(&dir.path, &name),
                    node,
                };
                index
                    .borrow_mut()
                    .extend(content_keys(&entry.node).map(|key| (key, entry.clone())));
                if entry.node.is_directory() {
                    below.push((entry, new.filter(|it| it.is_directory())));
                }
            }
            Ok(((), below))
        };
        let top = FormerEntry {
            path: PathBuf::new(),
            node: self.old.clone(),
        };
        fold_tree((top, Some(self.new.clone())), enter, async |(), _| Ok(())).await?;
        Ok(index.into_inner())
    }
}
