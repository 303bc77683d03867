//! Searches a tree for outdated extents.

use eggs_proto::conversion::ConversionScope;
use eggs_proto::{Attributes, Extent, InodeId, InodeKind, Refusal, Time};
use futures::stream::{self, StreamExt as _};
use serde::{Deserialize, Serialize};

use super::target::OutdatedExtent;
use crate::client::Client;
use crate::error::ClientError;
use crate::metadata::ExtentSource;
use crate::tree::WalkPosition;

/// Files that are visited at the same time.
const FILES_PARALLEL: usize = 16;

/// A walk through the files of a scope. Unlike [`TreeWalk`](crate::TreeWalk), it can be stored and
/// continued by another process. It may miss files that are moved meanwhile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConversionWalk {
    position: WalkPosition,
    /// The only file of the scope.
    file: Option<InodeId>,
}

/// Some files of one directory.
pub struct ConversionBatch {
    dir: InodeId,
    /// Files of other shards come without attributes.
    files: Vec<(InodeId, Option<Attributes>)>,
}

/// Some outdated extents of a file. A large file is visited several times.
pub struct OutdatedFile {
    /// The directory whose policies count.
    pub dir: InodeId,
    /// The file.
    pub attributes: Attributes,
    /// At least one.
    pub extents: Vec<OutdatedExtent>,
    /// True for the first visit of the file.
    pub is_first: bool,
}

impl ConversionWalk {
    /// Starts a walk.
    pub fn new(scope: ConversionScope) -> Self {
        Self {
            position: WalkPosition::at_start(scope.dir),
            file: scope.file,
        }
    }

    /// Returns the next files, or `None` at the end. After an error, the walk goes on with the next
    /// directory.
    pub async fn next_batch(
        &mut self,
        client: &Client,
    ) -> Option<Result<ConversionBatch, ClientError>> {
        let dir = self.position.0.last()?.dir;
        let mut files = Vec::from_iter(self.file.map(|file| (file, None)));
        if self.file.is_some() {
            self.position.0.clear();
        }
        match self.position.list_pages(client, 1).await {
            Ok(listed) => {
                let all = listed.into_iter().map(|it| it.entry.dentry);
                files.extend(
                    all.filter(|it| it.inode.kind() == InodeKind::File)
                        .map(|it| (it.inode, it.attributes)),
                );
            }
            Err(error) => {
                self.position.0.pop();
                if !error.is_not_found() {
                    return Some(Err(error));
                }
            }
        }
        Some(Ok(ConversionBatch { dir, files }))
    }
}

impl ConversionBatch {
    /// The number of files.
    pub fn files(&self) -> usize {
        self.files.len()
    }

    /// Leaves out the files that are not wanted.
    pub fn retain(&mut self, is_wanted: impl Fn(InodeId) -> bool) {
        self.files.retain(|(file, _)| is_wanted(*file));
    }

    /// Keeps only the first `most` files that are known to have more than so many bytes.
    pub fn retain_larger(&mut self, bytes: u64, most: usize) {
        self.files
            .retain(|(_, it)| it.is_some_and(|it| it.size > bytes));
        self.files.truncate(most);
    }

    /// Calls `visit` with all outdated extents, for several files at the same time. Returns the
    /// files that could not be examined.
    pub async fn visit_outdated(
        &self,
        client: &Client,
        visit: impl AsyncFn(OutdatedFile),
    ) -> Vec<(InodeId, ClientError)> {
        if self.files.is_empty() {
            return Vec::new();
        }
        let (map, visit) = (client.map(), &visit);
        // A collector may have fetched its map long ago, but it knows the date.
        let now = eggs_rpc::clock::agreed_date().unwrap_or(map.time);
        let results = stream::iter(&self.files).map(|(file, attributes)| async move {
            match self
                .visit_file(client, *file, *attributes, now, visit)
                .await
            {
                // The file was removed or replaced after it was listed.
                Ok(()) | Err(ClientError::Refused(Refusal::NotFound | Refusal::NoVersion)) => None,
                Err(error) => Some((*file, error)),
            }
        });
        let results: Vec<_> = results.buffer_unordered(FILES_PARALLEL).collect().await;
        results.into_iter().flatten().collect()
    }

    async fn visit_file(
        &self,
        client: &Client,
        file: InodeId,
        attributes: Option<Attributes>,
        now: Time,
        visit: &impl AsyncFn(OutdatedFile),
    ) -> Result<(), ClientError> {
        let attributes = match attributes {
            Some(attributes) => attributes,
            None => client.stat(file).await?,
        };
        let (source, mut distinct) = (
            ExtentSource::current(file),
            eggs_proto::DistinctBlocks::default(),
        );
        let (mut next, mut is_first) = ((attributes.physical_bytes > 0).then_some(0), true);
        while let Some(offset) = next {
            let page = client
                .inner
                .metadata
                .fetch_extents(source, offset, client.deadline())
                .await?;
            next = page.extents.last().map(Extent::end).filter(|_| page.more);
            let policies = client.policies(self.dir).await?;
            let known = client.inner.cluster.known_cluster();
            let cluster = (&*known.map, known.topology());
            let judge =
                |extent| OutdatedExtent::detect(extent, &attributes, now, &policies, cluster);
            let mut extents: Vec<_> = page
                .extents
                .into_iter()
                .filter(|it| distinct.is_first(it))
                .filter_map(judge)
                .collect();
            if attributes.links > 1 && extents.iter().any(OutdatedExtent::loses_parity) {
                let owners = client.maintenance().fetch_owners(file).await?;
                for dir in owners.into_iter().flat_map(|owners| owners.dirs) {
                    match client.policies(dir).await {
                        Ok(other) => extents.retain(|extent| extent.is_safe_for(&other)),
                        Err(error) if error.is_not_found() => {}
                        Err(error) => return Err(error),
                    }
                }
            }
            if !extents.is_empty() {
                let outdated = OutdatedFile {
                    dir: self.dir,
                    attributes,
                    extents,
                    is_first,
                };
                visit(outdated).await;
                is_first = false;
            }
        }
        Ok(())
    }
}
