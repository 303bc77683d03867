//! All metadata of one path: attributes, extents, the disks of the blocks, and policies.

use std::fmt::{self, Display};

use eggs_client::{Client, ClientError, Resolved};
use eggs_proto::{BlockState, ClusterMap, DiskId, Extent, ExtentBlock, ExtentBody, InodeKind};
use serde::Serialize;

use super::listing::InodeReport;
use super::policy::PolicyReport;
use crate::format::disk::show_state;
use crate::format::size::show_size;
use crate::format::table::TextTable;
use crate::format::time::show_day;

/// The result of `eggscli stat`.
#[derive(Serialize)]
pub struct FileReport {
    path: String,
    #[serde(flatten)]
    inode: InodeReport,
    shard: u8,
    parent: String,
    /// The day of its last use, if a policy keeps that.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_used: Option<String>,
    /// The number of old versions in a directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    versions: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    extents: Option<Vec<ExtentReport>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    policies: Option<PolicyReport>,
}

#[derive(Serialize)]
struct ExtentReport {
    offset: u64,
    size: u64,
    #[serde(flatten)]
    storage: ExtentStorage,
}

#[derive(Serialize)]
#[serde(tag = "kept", rename_all = "snake_case")]
enum ExtentStorage {
    Inline,
    Hole,
    Blocks(BlockLayout),
}

#[derive(Serialize)]
struct BlockLayout {
    class: String,
    /// True while some blocks are still on disks of another class.
    #[serde(skip)]
    is_moving: bool,
    scheme: String,
    stripes: u64,
    cell_bytes: u64,
    block_bytes: u64,
    blocks: Vec<BlockReport>,
}

#[derive(Serialize)]
struct BlockReport {
    block: String,
    state: &'static str,
    #[serde(flatten)]
    disk: DiskLocation,
}

/// A disk that holds blocks.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct DiskLocation {
    disk_id: String,
    node: String,
    failure_domain: String,
    /// The state of the disk; `unknown` if the cluster map lacks it.
    pub disk_state: &'static str,
}

impl DiskLocation {
    /// Looks a disk up in the cluster map.
    pub fn new(disk_id: DiskId, map: &ClusterMap) -> Self {
        let info = map.disk(disk_id);
        Self {
            disk_id: disk_id.to_string(),
            node: info.map_or("?".into(), |info| info.node.to_string()),
            failure_domain: info.map_or("?".into(), |info| info.domain.to_string()),
            disk_state: info.map_or("unknown", |info| show_state(info.state)),
        }
    }
}

impl FileReport {
    /// Describes the inode that `path` has resolved to.
    pub async fn fetch(client: &Client, path: &str, found: &Resolved) -> Result<Self, ClientError> {
        let (mut versions, mut extents, mut policies) = (None, None, None);
        let mut last_used = None;
        match found.inode.kind() {
            InodeKind::File => {
                if let Some(name) = &found.name {
                    // It needs all replicas, and the other facts need only a majority.
                    let impatient = client.with_timeout(std::time::Duration::from_secs(2));
                    last_used = match impatient.last_used(found.parent, name).await {
                        Ok(date) => date.map(show_day),
                        Err(error) => Some(format!("unknown: {error}")),
                    };
                }
                let (all, map) = (client.extents(found.inode).await?, client.map());
                extents = Some(all.iter().map(|one| ExtentReport::new(one, &map)).collect());
                policies = Some(PolicyReport::fetch(client, found.parent).await?);
            }
            InodeKind::Directory => {
                versions = Some(client.directory_info(found.inode).await?.versions);
                policies = Some(PolicyReport::fetch(client, found.inode).await?);
            }
            InodeKind::Symlink => {}
        }
        Ok(Self {
            path: path.to_owned(),
            inode: InodeReport::fetch(client, found.attributes).await?,
            shard: found.inode.shard().0,
            parent: found.parent.to_string(),
            last_used,
            versions,
            extents,
            policies,
        })
    }
}

impl ExtentReport {
    fn new(extent: &Extent, map: &ClusterMap) -> Self {
        let describe = |block: &ExtentBlock| BlockReport {
            block: block.block.to_string(),
            state: match block.state {
                BlockState::Pending => "pending",
                BlockState::Stored => "stored",
                BlockState::Missing => "missing",
                BlockState::Damaged => "damaged",
            },
            disk: DiskLocation::new(block.disk_id, map),
        };
        let storage = match &extent.body {
            ExtentBody::Inline(_) => ExtentStorage::Inline,
            ExtentBody::Hole => ExtentStorage::Hole,
            ExtentBody::Blocks {
                class,
                layout,
                blocks,
            } => ExtentStorage::Blocks(BlockLayout {
                class: class.to_string(),
                is_moving: blocks
                    .iter()
                    .filter_map(|block| map.disk(block.location()))
                    .any(|disk| disk.class != *class),
                scheme: layout.scheme.to_string(),
                stripes: layout.stripes.into(),
                cell_bytes: layout.cell_bytes.into(),
                block_bytes: layout.block_bytes(),
                blocks: blocks.iter().map(describe).collect(),
            }),
        };
        Self {
            offset: extent.offset,
            size: extent.size,
            storage,
        }
    }
}

impl Display for FileReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut facts = TextTable::new("|");
        facts.add_row(&[&"path", &self.path]);
        self.inode.add_facts(&mut facts);
        if let Some(day) = &self.last_used {
            facts.add_row(&[&"last used", day]);
        }
        if let Some(versions) = self.versions {
            facts.add_row(&[&"parent", &self.parent]);
            facts.add_row(&[&"versions", &versions]);
        }
        facts.fmt(f)?;
        for extent in self.extents.iter().flatten() {
            let ExtentReport { offset, size, .. } = extent;
            write!(f, "extent {offset}..{}  ", offset + size)?;
            match &extent.storage {
                ExtentStorage::Inline => writeln!(f, "inline, {size} bytes in the metadata")?,
                ExtentStorage::Hole => writeln!(f, "hole")?,
                ExtentStorage::Blocks(layout) => layout.fmt(f)?,
            }
        }
        if let Some(policies) = &self.policies {
            writeln!(f, "policies")?;
            for line in policies.to_string().lines() {
                writeln!(f, "  {line}")?;
            }
        }
        Ok(())
    }
}

impl Display for BlockLayout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let on = if self.is_moving { "moving to" } else { "on" };
        let cell = show_size(self.cell_bytes);
        write!(f, "{} {on} {}, ", self.scheme, self.class)?;
        writeln!(f, "{} stripes of cells of {cell}", self.stripes)?;
        // The empty first column indents the table.
        let mut table = TextTable::new("|>|||||");
        for (at, BlockReport { block, state, disk }) in self.blocks.iter().enumerate() {
            let id = format!("disk {}", disk.disk_id);
            let host = format!("{} {}", disk.node, disk.failure_domain);
            match *state {
                "missing" => table.add_row(&[&"", &at, block, state]),
                _ => table.add_row(&[&"", &at, block, state, &id, &host, &disk.disk_state]),
            }
        }
        table.fmt(f)
    }
}
