//! Writes files for programs without an async runtime.

use std::io::{self, Write};

use eggs_proto::shard::{PublishTarget, Replace};
use eggs_proto::{
    AclKind, AttributeChange, Attributes, InodeId, InodeKind, Name, NewAttributes, Refusal, Xattr,
};

use super::client::BlockingClient;
use super::error::BlockingError;
use super::process_bound::ProcessBound;
use crate::client::Client;
use crate::error::{ClientError, ClosedReason};
use crate::own_attributes;
use crate::path::FollowLast;
use crate::tree::OptionalResult as _;
use crate::write::{FileWriter, Publication};

/// A writer appends when it has this many bytes.
const APPEND_BYTES: usize = 16 << 20;

/// What to do with an existing file of the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Replace it. The new file keeps owner and permissions. The old one becomes an old version.
    Replace,
    /// Fail with `Exists`, at once or when the new file is published.
    New,
    /// Append to it, beside other writers. It keeps its inode. The bytes arrive in one piece when
    /// the writer is published, or after each 16 MiB. Those of one call are never split.
    /// Fails with `Changed` if the file was replaced or removed meanwhile.
    Append,
}

/// A file that is being written. [`BlockingWriter::publish`] makes it visible. Dropping it earlier
/// discards it.
pub struct BlockingWriter {
    /// Must be dropped before the client, because it uses the client's runtime. `None` after an
    /// error, because the file may contain a part of the data.
    writer: Option<ProcessBound<WrittenFile>>,
    client: BlockingClient,
}

/// Where the bytes go.
enum WrittenFile {
    New(Box<FileWriter>, Publication),
    Growing(GrowingFile),
}

struct GrowingFile {
    client: Client,
    /// `old` is the file as it was last seen.
    place: Place,
    attributes: NewAttributes,
    unsent: Vec<u8>,
}

impl GrowingFile {
    /// Appends the unsent bytes. Creates the file first, or joins that of another client.
    async fn send_unsent(&mut self) -> Result<InodeId, ClientError> {
        let (client, Place { dir, name, old }) = (&self.client, &mut self.place);
        let file = match old {
            // The shard would append to the old version, where no reader looks for the bytes.
            Some(old) => {
                check_named(client, *dir, name, client.stat(old.inode).await?)
                    .await?
                    .inode
            }
            None => {
                let mut empty = client.create(*dir, self.attributes, "");
                match empty
                    .publish_as(name, Replace::Never, AttributeChange::default())
                    .await
                {
                    Err(ClientError::Refused(Refusal::Exists)) => {
                        client.lookup(*dir, name).await?.inode
                    }
                    published => published?.inode,
                }
            }
        };
        if !self.unsent.is_empty() {
            let grown = client
                .append(*dir, file, &std::mem::take(&mut self.unsent))
                .await?;
            *old = Some(check_named(client, *dir, name, grown).await?);
        }
        Ok(file)
    }
}

/// Fails with `Changed` if a file was replaced or removed. Another shard than that of its name
/// learns of that only later.
async fn check_named(
    client: &Client,
    dir: InodeId,
    name: &Name,
    file: Attributes,
) -> Result<Attributes, ClientError> {
    let is_local = file.inode.shard() == dir.shard();
    match Box::pin(client.lookup(dir, name)).await.if_found()? {
        Some(found) if found.inode == file.inode => Ok(file),
        None if is_local && file.links > 0 => Ok(file), // it was renamed
        Some(_) | None => Err(Refusal::Changed.into()),
    }
}

impl WrittenFile {
    fn len(&self) -> u64 {
        match self {
            Self::New(writer, _) => writer.len(),
            Self::Growing(file) => {
                file.place.old.map_or(0, |old| old.size) + file.unsent.len() as u64
            }
        }
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), ClientError> {
        match self {
            Self::New(writer, _) => writer.write(bytes).await,
            Self::Growing(file) => {
                file.unsent.extend_from_slice(bytes);
                if file.unsent.len() >= APPEND_BYTES {
                    file.send_unsent().await?;
                }
                Ok(())
            }
        }
    }

    async fn publish(&mut self) -> Result<InodeId, ClientError> {
        match self {
            Self::New(writer, publication) => Ok(writer.publish(publication.clone()).await?.inode),
            Self::Growing(file) => file.send_unsent().await,
        }
    }
}

impl BlockingClient {
    /// Starts a file. A new name gets the owner of this process and the permissions `mode`.
    /// With `None`, it gets those of the default ACL, or else 644.
    ///
    /// # Errors
    /// `IsDirectory`, `Exists` with [`OpenMode::New`], `ReadOnly` in a snapshot. Also the
    /// [common errors](crate::blocking#errors). A retry is safe.
    pub fn create(
        &self,
        path: impl AsRef<[u8]>,
        open: OpenMode,
        mode: impl Into<Option<u32>>,
    ) -> Result<BlockingWriter, BlockingError> {
        let path = path.as_ref();
        let writer = self.wait(async |client| {
            let place = place_of(client, path).await?;
            let attributes = place.attributes(usual_attributes(mode.into(), 0o666));
            let replace = match (open, place.old) {
                (OpenMode::New, Some(_)) => return Err(Refusal::Exists.into()),
                (OpenMode::New, None) => Replace::Never,
                (OpenMode::Replace, _) => Replace::Files,
                (OpenMode::Append, _) => {
                    return Ok(WrittenFile::Growing(GrowingFile {
                        client: client.clone(),
                        place,
                        attributes,
                        unsent: Vec::new(),
                    }));
                }
            };
            let writer = place
                .begin_file(client, attributes, &String::from_utf8_lossy(path))
                .await?;
            Ok(WrittenFile::New(
                Box::new(writer),
                place.publication(replace, attributes),
            ))
        })?;
        Ok(BlockingWriter {
            writer: Some(ProcessBound::new(writer)),
            client: self.clone(),
        })
    }

    /// Copies a file within the cluster. The copy follows the policies of its directory. It shares
    /// large extents that do so already, where both files are on one shard.
    ///
    /// # Errors
    /// As [`BlockingClient::open`] and [`FileWriter::publish_as`]. A retry is safe.
    pub fn copy(
        &self,
        source: impl AsRef<[u8]>,
        target: impl AsRef<[u8]>,
    ) -> Result<(), BlockingError> {
        self.wait(async |client| {
            let from = client.resolve(source, FollowLast::Yes).await?;
            let place = place_of(client, target.as_ref()).await?;
            let attributes = place.attributes(own_attributes(from.attributes.mode_without_acl()));
            let mut writer = place
                .begin_file(client, attributes, &place.name.to_string())
                .await?;
            let from = client.open(from.inode).await?;
            writer.append_from(&from, 0..from.size()).await?;
            writer
                .publish(place.publication(Replace::Files, attributes))
                .await?;
            Ok(())
        })
    }
}

/// The parent and name of a new file, with the current inode of this name.
struct Place {
    dir: InodeId,
    name: Name,
    old: Option<Attributes>,
}

impl Place {
    /// The new file keeps the owner and the permissions of the old one, if there is one.
    const fn attributes(&self, mut new: NewAttributes) -> NewAttributes {
        if let Some(old) = self.old {
            (new.mode, new.uid, new.gid, new.umask) = (old.mode, old.uid, old.gid, None);
        }
        new
    }

    /// Begins the new file, with the ACL of the old one.
    async fn begin_file(
        &self,
        client: &Client,
        attributes: NewAttributes,
        note: &str,
    ) -> Result<FileWriter, ClientError> {
        let mut writer = client.create(self.dir, attributes, note);
        if let Some(old) = &self.old
            && let value = client.fetch_acl(old, AclKind::Access).await?.0
            && !value.is_empty()
        {
            let name = AclKind::Access.to_name();
            Box::pin(writer.set_xattr(Xattr { name, value })).await?;
        }
        Ok(writer)
    }

    fn publication(self, replace: Replace, attributes: NewAttributes) -> Publication {
        let Self { dir, name, .. } = self;
        Publication {
            target: PublishTarget::Name { dir, name, replace },
            attributes,
            ctime: None,
        }
    }
}

/// Follows symlinks to a file, as open(2) does.
async fn place_of(client: &Client, path: &[u8]) -> Result<Place, ClientError> {
    let new = match client.parent_of(path).await {
        Ok(new) if !new.must_be_directory => new,
        Ok(_) | Err(ClientError::Refused(Refusal::Exists)) => {
            return Err(Refusal::IsDirectory.into()); // its name ends with `/`, or it is root
        }
        Err(error) => return Err(error),
    };
    let (dir, name) = (new.dir, new.name);
    let place = match client.lookup(dir, &name).await {
        Ok(dentry) if dentry.inode.kind() == InodeKind::Symlink => {
            let found = client.resolve(path, FollowLast::Yes).await?;
            Place {
                dir: found.parent,
                name: found.name.ok_or(Refusal::IsDirectory)?,
                old: Some(found.attributes),
            }
        }
        Ok(dentry) => {
            let old = dentry.attributes;
            Place { dir, name, old }
        }
        Err(error) if error.is_not_found() => {
            let old = None;
            Place { dir, name, old }
        }
        Err(error) => return Err(error),
    };
    if place.old.is_some_and(|old| old.inode.is_directory()) {
        return Err(Refusal::IsDirectory.into());
    }
    if place.dir.is_read_only() {
        return Err(Refusal::ReadOnly.into()); // the shard would refuse only the finished file
    }
    Ok(place)
}

impl BlockingWriter {
    /// Number of bytes so far. 0 after an error.
    pub fn len(&self) -> u64 {
        let writer = self.writer.as_ref().and_then(ProcessBound::get);
        writer.map_or(0, WrittenFile::len)
    }

    /// Whether there are no bytes so far.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Appends bytes.
    ///
    /// # Errors
    /// As [`FileWriter::write`] or [`Client::append`], and [`BlockingError::Forked`]. Any error
    /// aborts the writer. To retry, create a new one.
    pub fn append(&mut self, bytes: &[u8]) -> Result<(), BlockingError> {
        let connection = self.client.connection()?;
        let appended = connection.block_on(open_writer(&mut self.writer)?.write(bytes));
        if appended.is_err() {
            self.writer = None;
        }
        appended
    }

    /// Reads back what was appended. Returns the number of bytes, which is less than requested only
    /// at the end.
    ///
    /// # Errors
    /// As [`FileWriter::read_at`], and `Unsupported` for [`OpenMode::Append`]. A retry is safe.
    pub fn read_at(&mut self, offset: u64, into: &mut [u8]) -> Result<usize, BlockingError> {
        let connection = self.client.connection()?;
        let bytes = match open_writer(&mut self.writer)? {
            WrittenFile::New(writer, _) => {
                connection.block_on(writer.read_at(offset, into.len()))?
            }
            WrittenFile::Growing(_) => return Err(ClientError::from(Refusal::Unsupported).into()),
        };
        into[..bytes.len()].copy_from_slice(&bytes);
        Ok(bytes.len())
    }

    /// Uploads the rest, and makes the complete file visible to all clients.
    ///
    /// # Errors
    /// As [`FileWriter::publish_as`] or [`Client::append`], and [`BlockingError::Forked`]. Writing
    /// the file again is safe, except that [`OpenMode::Append`] may add the bytes twice.
    pub fn publish(mut self) -> Result<InodeId, BlockingError> {
        let connection = self.client.connection()?;
        let writer = open_writer(&mut self.writer)?;
        connection.block_on(writer.publish())
    }
}

fn open_writer(
    writer: &mut Option<ProcessBound<WrittenFile>>,
) -> Result<&mut WrittenFile, BlockingError> {
    let aborted = ClientError::Closed(ClosedReason::Aborted);
    let writer = writer.as_mut().ok_or(aborted)?;
    writer.get_mut().ok_or(BlockingError::Forked)
}

impl Write for BlockingWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.append(bytes)?;
        Ok(bytes.len())
    }

    /// Has no effect: a file becomes durable when it is published.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Without a given mode, a new inode gets `widest` with the usual umask.
pub(super) fn usual_attributes(given: Option<u32>, widest: u32) -> NewAttributes {
    given.map_or(
        NewAttributes {
            umask: Some(0o022),
            ..own_attributes(widest)
        },
        own_attributes,
    )
}
