//! The verb `eggscli mkdir`.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use eggs_client::{Client, ClientError, FollowLast, OptionalResult as _, PathContext as _};
use eggs_proto::Refusal;

use crate::context::{VerbContext, masked_attributes};
use crate::failure::ExitStatus;
use crate::output::VerbResult;

/// Create directories.
#[derive(Debug, clap::Args)]
pub(crate) struct MkdirArgs {
    /// Create missing parent directories, and succeed if a directory already exists.
    #[arg(short, long)]
    parents: bool,
    /// The directories.
    #[arg(required = true)]
    paths: Vec<OsString>,
}

pub(super) async fn run(context: &VerbContext, args: MkdirArgs) -> VerbResult {
    for path in &args.paths {
        if !args.parents {
            let created = create_directory(&context.client, path.as_bytes()).await;
            created.with_path("make directory", path)?;
            continue;
        }
        let ancestors: Vec<&Path> = Path::new(path).ancestors().collect();
        for dir in ancestors.iter().rev().filter(|dir| dir.parent().is_some()) {
            let provided = provide_directory(&context.client, dir.as_os_str().as_bytes()).await;
            provided.with_path("make directory", dir)?;
        }
    }
    Ok(ExitStatus::Fine)
}

async fn create_directory(client: &Client, path: &[u8]) -> Result<(), ClientError> {
    let (place, new) = (client.parent_of(path).await?, masked_attributes(0o777));
    client.make_directory(place.dir, &place.name, new).await?;
    Ok(())
}

async fn provide_directory(client: &Client, path: &[u8]) -> Result<(), ClientError> {
    match client.resolve(path, FollowLast::Yes).await.if_found()? {
        Some(found) if found.inode.is_directory() => Ok(()),
        Some(_) => Err(Refusal::NotDirectory.into()),
        None => match create_directory(client, path).await {
            Err(ClientError::Refused(Refusal::Exists)) => Ok(()), // another client was faster
            created => created,
        },
    }
}
