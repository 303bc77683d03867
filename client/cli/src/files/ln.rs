//! The verb `eggscli ln`.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;

use eggs_client::{Client, ClientError, PathContext as _, own_attributes};

use super::paths::resolve_name;
use crate::context::VerbContext;
use crate::failure::ExitStatus;
use crate::output::VerbResult;

/// Create a hard link, or a symlink with -s.
#[derive(Debug, clap::Args)]
pub(crate) struct LinkArgs {
    /// Create a symlink.
    #[arg(short, long)]
    symbolic: bool,
    /// The existing file, or with -s the path that the symlink points to.
    target: OsString,
    /// The path of the new link.
    path: OsString,
}

pub(super) async fn run(context: &VerbContext, args: LinkArgs) -> VerbResult {
    let created = create_link(&context.client, &args).await;
    created.with_path("create the link", args.path)?;
    Ok(ExitStatus::Fine)
}

async fn create_link(client: &Client, args: &LinkArgs) -> Result<(), ClientError> {
    let new = resolve_name(client, &args.path).await?;
    if args.symbolic {
        let (text, attributes) = (args.target.as_bytes(), own_attributes(0o777));
        client.symlink(new.dir, &new.name, text, attributes).await?;
        return Ok(());
    }
    let source = resolve_name(client, &args.target).await?;
    let file = client.lookup(source.dir, &source.name).await?.inode;
    client.hard_link(source, new, file).await
}
