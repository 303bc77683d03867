//! Nodes in a cluster.

use std::rc::Rc;

use eggs_client::snapshot::{DigestDetail, FrozenInode, MerkleDigest, full_mode};
use eggs_client::{Client, ClientError, EntryName, OptionalResult as _};
use eggs_proto::shard::{
    DirectoryDifferences, EntryTarget, FilePlace, InodeImage, ListImages, LookupName,
    NameDifference, StatInode,
};
use eggs_proto::{Attributes, InodeId, Name, Xattr};
use futures::stream::LocalBoxStream;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};

use crate::{FileLinks, NodeFacts, NodePlace, NodeRef, TreeNode};

/// For the inodes of one directory that its listing does not describe.
const INODES_IN_FLIGHT: usize = 32;

type EntryStream<'a, T> = LocalBoxStream<'a, Result<(Name, T), ClientError>>;

pub struct ClusterPlace {
    client: Client,
    pub(crate) attributes: Attributes,
    /// The inode that a frozen one is a copy of, if the listing has told.
    pub(crate) original: Option<InodeId>,
    entry: Option<EntryName>,
}

/// A node of a cluster while it waits in the sort of its directory.
#[derive(Serialize, Deserialize)]
pub(crate) struct ClusterEntry {
    attributes: Attributes,
    xattrs: Vec<Xattr>,
    original: Option<InodeId>,
    digest: Option<MerkleDigest>,
    detail: DigestDetail,
}

impl ClusterEntry {
    pub(crate) fn of_node(node: &TreeNode) -> Option<Box<Self>> {
        let place = node.in_cluster()?;
        Some(Box::new(Self {
            attributes: place.attributes,
            xattrs: node.facts.xattrs.clone(),
            original: place.original,
            digest: node.digest,
            detail: node.detail,
        }))
    }
}

impl TreeNode {
    /// Describes an inode of a cluster, live or frozen.
    pub async fn open_cluster(client: &Client, inode: InodeId) -> Result<NodeRef, ClientError> {
        Box::pin(describe_inode(client, inode, None, None)).await
    }

    /// Describes an inode without its extended attributes.
    pub(crate) fn of_attributes(client: &Client, attributes: Attributes) -> NodeRef {
        ClusterPlace::new(client, attributes, None)
            .into_node(Vec::new())
            .into()
    }
}

/// The listings with extended attributes ignore modes, so not each identity may use them.
fn sees_images(client: &Client) -> bool {
    client.identity().is_none_or(|it| !it.obeys_modes())
}

fn note_entry(client: &Client, inode: InodeId, entry: Option<&EntryName>) {
    if let Some(entry) = entry.filter(|_| !inode.is_directory()) {
        client.note_file_place(inode, FilePlace::Name(entry.clone()));
    }
}

async fn describe_inode(
    client: &Client,
    inode: InodeId,
    known: Option<Attributes>,
    entry: Option<EntryName>,
) -> Result<NodeRef, ClientError> {
    note_entry(client, inode, entry.as_ref());
    if inode.is_frozen() && sees_images(client) {
        return Ok(frozen_node(
            client,
            client.describe_one(inode).await?,
            entry,
        ));
    }
    let stat = async {
        match known {
            Some(known) => Ok(known),
            None => client.shard_query(inode.shard(), StatInode { inode }).await,
        }
    };
    let (attributes, xattrs) = futures::try_join!(stat, client.xattrs(inode))?;
    Ok(ClusterPlace::new(client, attributes, entry)
        .into_node(xattrs)
        .into())
}

fn frozen_node(client: &Client, frozen: FrozenInode, entry: Option<EntryName>) -> NodeRef {
    let mut place = ClusterPlace::new(client, frozen.attributes, entry);
    place.original = Some(frozen.source);
    Rc::new(TreeNode {
        digest: frozen.digest,
        detail: frozen.detail,
        ..place.into_node(frozen.xattrs)
    })
}

impl ClusterPlace {
    fn new(client: &Client, attributes: Attributes, entry: Option<EntryName>) -> Self {
        Self {
            client: client.clone(),
            attributes,
            original: None,
            entry,
        }
    }

    fn into_node(self, xattrs: Vec<Xattr>) -> TreeNode {
        let Attributes {
            inode,
            uid,
            gid,
            mtime,
            size,
            links,
            ..
        } = self.attributes;
        let mode = full_mode(&self.attributes);
        let (file, count) = ((0, inode.get()), links.into());
        TreeNode {
            facts: NodeFacts {
                mode,
                uid,
                gid,
                mtime,
                size,
                xattrs,
            }
            .normalized(),
            digest: None,
            detail: DigestDetail::None,
            links: (count > 1 && !inode.is_directory()).then_some(FileLinks { file, count }),
            place: NodePlace::Cluster(self),
        }
    }

    /// A client for this inode. A restricted one may have forgotten its name since the listing.
    pub(crate) fn client(&self) -> &Client {
        note_entry(&self.client, self.attributes.inode, self.entry.as_ref());
        &self.client
    }

    pub(crate) fn entry_name(&self, name: &Name) -> EntryName {
        EntryName::new(self.attributes.inode, name.clone())
    }

    fn entry_if_restricted(&self, name: &Name) -> Option<EntryName> {
        self.client.identity().map(|_| self.entry_name(name))
    }

    pub(crate) fn frozen_child(&self, name: &Name, frozen: FrozenInode) -> NodeRef {
        frozen_node(&self.client, frozen, self.entry_if_restricted(name))
    }

    pub(crate) fn to_child(&self, name: &Name, listed: ClusterEntry) -> NodeRef {
        let mut place = Self::new(
            &self.client,
            listed.attributes,
            self.entry_if_restricted(name),
        );
        place.original = listed.original;
        Rc::new(TreeNode {
            digest: listed.digest,
            detail: listed.detail,
            ..place.into_node(listed.xattrs)
        })
    }

    async fn describe_child(
        &self,
        name: &Name,
        inode: InodeId,
        known: Option<Attributes>,
    ) -> Result<Option<NodeRef>, ClientError> {
        let node = Box::pin(describe_inode(
            &self.client,
            inode,
            known,
            self.entry_if_restricted(name),
        ))
        .await;
        // No entry of a snapshot vanishes by itself.
        if inode.is_frozen() {
            node.map(Some)
        } else {
            node.if_found()
        }
    }

    /// Asks for no lease, which the next change would have to recall.
    pub(crate) async fn find_entry(&self, name: &Name) -> Result<Option<NodeRef>, ClientError> {
        let dir = self.attributes.inode;
        let query = LookupName {
            dir,
            name: name.clone(),
        };
        match self
            .client
            .shard_query(dir.shard(), query)
            .await
            .if_found()?
        {
            Some(found) => {
                self.describe_child(name, found.inode, found.attributes)
                    .await
            }
            None => Ok(None),
        }
    }

    /// Lists a directory page by page, in no particular order.
    pub(crate) fn stream_entries(&self) -> EntryStream<'_, NodeRef> {
        let (client, dir) = (&self.client, self.attributes.inode);
        let entries = if !sees_images(client) || dir.catalog_owner().is_some() {
            let described = client.stream_entries(dir).map_ok(move |entry| async move {
                let node = self
                    .describe_child(&entry.name, entry.dentry.inode, entry.dentry.attributes)
                    .await?;
                Ok((entry.name, node))
            });
            described
                .try_buffer_unordered(INODES_IN_FLIGHT)
                .boxed_local()
        } else if dir.is_frozen() {
            let describe = |(name, it): (Name, _)| (name.clone(), self.frozen_child(&name, it));
            return client
                .stream_frozen(self.attributes)
                .map_ok(describe)
                .boxed_local();
        } else {
            self.stream_images(None)
        };
        let existing = entries.try_filter_map(async |(name, node)| Ok(node.map(|it| (name, it))));
        existing.boxed_local()
    }

    /// Lists a live directory, or what may differ from its frozen copy. A removed name has `None`.
    pub(crate) fn stream_images(
        &self,
        unless: Option<InodeId>,
    ) -> EntryStream<'_, Option<NodeRef>> {
        let dir = self.attributes.inode;
        let pages = stream::try_unfold(Some(None), move |next| async move {
            let Some(after) = next else {
                return Ok::<_, ClientError>(None);
            };
            let query = ListImages { dir, unless, after };
            let page: DirectoryDifferences = self.client.shard_query(dir.shard(), query).await?;
            let nodes = stream::iter(page.entries).map(move |it| self.describe_difference(it));
            Ok(Some((
                nodes.buffer_unordered(INODES_IN_FLIGHT),
                page.next.map(Some),
            )))
        });
        pages.try_flatten().boxed_local()
    }

    async fn describe_difference(
        &self,
        NameDifference { name, target, .. }: NameDifference,
    ) -> Result<(Name, Option<NodeRef>), ClientError> {
        let node = match target {
            EntryTarget::Gone => None,
            EntryTarget::Inode(inode) => self.describe_child(&name, inode, None).await?,
            EntryTarget::File(image) => {
                let InodeImage { attributes, xattrs } = *image;
                let place = Self::new(&self.client, attributes, self.entry_if_restricted(&name));
                Some(place.into_node(xattrs).into())
            }
        };
        Ok((name, node))
    }
}
