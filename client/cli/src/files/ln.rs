//! `ln`: adds names to files, and makes symlinks.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;

use eggs_client::ClientError;
use eggs_proto::NewAttributes;
use eggs_proto::cdc::EntryName;

use crate::context::{VerbContext, attributes, show};
use crate::failure::{ExitStatus, VerbFailure};

pub(crate) async fn run(
    context: &VerbContext,
    target: &OsStr,
    path: &OsStr,
    symbolic: bool,
) -> Result<ExitStatus, VerbFailure> {
    if symbolic {
        let made = symlink(context, target, path).await;
        made.map_err(|error| VerbFailure::remote("make symlink", show(path), &error))?;
    } else {
        let linked = add_name(context, target, path).await;
        linked.map_err(|error| VerbFailure::remote("link", show(path), &error))?;
    }
    Ok(ExitStatus::Fine)
}

async fn symlink(context: &VerbContext, target: &OsStr, path: &OsStr) -> Result<(), ClientError> {
    let place = context.client.parent_of(path.as_bytes()).await?;
    let new = NewAttributes {
        mode: 0o777,
        ..attributes(0)
    };
    let made = context
        .client
        .symlink(place.dir, &place.name, target.as_bytes(), new);
    made.await.map(|_| ())
}

async fn add_name(context: &VerbContext, file: &OsStr, path: &OsStr) -> Result<(), ClientError> {
    let client = &context.client;
    let source = client.parent_of(file.as_bytes()).await?;
    let place = client.parent_of(path.as_bytes()).await?;
    let found = client.lookup(source.dir, &source.name).await?;
    let source = EntryName {
        dir: source.dir,
        name: source.name,
    };
    let target = EntryName {
        dir: place.dir,
        name: place.name,
    };
    client.add_name(source, target, found.inode).await
}
