//! EggsFS as an object store: a key is a path below one directory, an object is a file.
//!
//! [`EggsStore`] implements [`object_store::ObjectStore`] for programs that read and write through
//! that trait, without a mount. Below it [`ObjectTree`] has the same operations in terms of EggsFS;
//! the S3 server is another skin of it.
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
//! | prefix without objects | empty directory: it is not shown, and an object may take its name |
//! | ETag and version | inode and size: only an empty inode can get other content |
//! | attributes | extended attributes, see [`ObjectTree::properties`] |
//! | old versions | snapshots, kept as the directory's policy says |
//!
//! Symlinks and special files are no objects, and no key leads through a symlink: a program cannot
//! leave its tree.
//!
//! **Invariant:** an object becomes visible whole, under its key, or not at all.
//!
//! **Invariant:** of all clients that create a key, or replace the same version of it, one wins.

mod copy;
mod directories;
mod find;
mod key;
mod key_walk;
mod object_error;
mod object_tree;
mod object_version;
mod object_writer;
mod ordered_names;
mod properties;
mod remove;
mod store;
mod subtrees;
mod uploads;
mod versions;

pub use copy::CopyProperties;
pub use find::FoundObject;
pub use key::{BadKey, KEY_BYTES_MAX, ObjectKey, RESERVED_NAME};
pub use key_walk::{KeyEntry, KeyListing, KeyWalk, PrefixMode};
pub use object_error::ObjectError;
pub use object_tree::{ObjectOwner, ObjectTree};
pub use object_version::ObjectVersion;
pub use object_writer::{ObjectWriter, PutCondition};
pub use store::EggsStore;
pub use uploads::{OpenUpload, PART_NUMBER_MAX, PartWriter, UploadId, UploadedPart};
pub use versions::ObjectHistory;
