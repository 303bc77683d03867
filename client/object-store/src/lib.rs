//! EggsFS as an object store: a key is a path below one directory, an object is a file.
//!
//! [`EggsStore`] implements [`object_store::ObjectStore`] for programs that read and write through
//! that trait, without a mount. It is built on [`ObjectTree`], which offers the same operations
//! with the types of EggsFS. The S3 server is built on [`ObjectTree`], too.
//!
//! ```no_run
//! # async fn begin(client: eggs_client::Client) -> Result<(), Box<dyn std::error::Error>> {
//! use eggs_object_store::{EggsStore, ObjectTree};
//! use object_store::path::Path;
//! use object_store::{ObjectStore, ObjectStoreExt, PutMode};
//!
//! let store = EggsStore::new(ObjectTree::open(client, "/datasets").await?);
//! let path = Path::from("2026/prices.parquet");
//! store.put_opts(&path, "bytes".into(), PutMode::Create.into()).await?;
//! let head = store.get_range(&path, 0..4).await?;
//! # drop(head);
//! # Ok(())
//! # }
//! ```
//!
//! # What maps to what
//!
//! | object store | EggsFS |
//! |---|---|
//! | key `a/b/c` | file `c` in the directory `a/b`; missing directories are made |
//! | key `a/b/`, which only S3 has | the directory `a/b` |
//! | prefix | directory; if it was made only to hold a key, it is removed with its last entry |
//! | ETag and version | inode and size, because only an empty inode can get other content |
//! | attributes | extended attributes, see [`ObjectProperties`] |
//! | old versions | those of the name, kept as the directory's policy says |
//!
//! If the target of a symlink is within the tree, reads and listings return that target. A write or
//! a deletion acts on the symlink itself. Other symlinks and special files are not objects, so a
//! program cannot leave its tree.
//!
//! **Invariant:** an object becomes visible whole, under its key, or not at all.
//!
//! **Invariant:** if several clients try to create the same key, or to replace the same version of
//! it, only one succeeds.
//!
//! # Errors
//!
//! Each call lists its own variants of [`ObjectError`]. Any call that sends a request can return
//! `Failed`, with one of the [common errors](eggs_client#errors) of the client. That section also
//! explains retries. Calls that write or delete a key have four more:
//!
//! - `InTheWay`: `a` and `a/b` cannot both be objects. Delete the other one first.
//! - `Linked`: the key leads through a symlink. Change the key of the target instead.
//! - `Contended`: other clients keep changing the key or its directory. Retry later.
//! - `NoTree`: the directory of the tree was removed. Open the tree again.
//!
//! Read `object_tree.rs` first.

#![warn(clippy::missing_errors_doc)]

mod copy;
mod description;
mod directories;
mod directory_pages;
mod empty_directories;
mod find;
mod history;
mod kept_rights;
mod key;
mod key_walk;
mod object_error;
mod object_tree;
mod object_version;
mod object_writer;
mod properties;
mod record;
mod remove;
mod route;
mod store;
mod subtrees;
mod uploads;
mod versioning;

pub use find::FoundObject;
pub use history::{HistoryEntry, KeyHistory, KeyVersion};
pub use key::{BadKey, KEY_BYTES_MAX, ObjectKey, RESERVED_NAME};
pub use key_walk::{KeyEntry, KeyListing, KeyWalk, common_prefix};
pub use object_error::ObjectError;
pub use object_tree::{ObjectOwner, ObjectTree};
pub use object_version::{BadVersion, ObjectVersion};
pub use object_writer::{ObjectWriter, PutCondition};
pub use properties::{ObjectProperties, ObjectTags};
pub use record::{
    ChecksumKind, ChecksumMethod, ObjectChecksum, ObjectDigest, ObjectRecord, PartSummary,
};
pub use store::EggsStore;
pub use uploads::{BadUploadId, ListedUpload, OpenUpload, PART_NUMBER_MAX, PartWriter, UploadId};
pub use versioning::{VersionId, Versioning, VersioningChange};
