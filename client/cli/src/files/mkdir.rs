//! `mkdir`: makes directories.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use eggs_client::{ClientError, FollowLast};
use eggs_proto::Refusal;

use crate::context::{VerbContext, attributes, show};
use crate::failure::{ExitStatus, VerbFailure};

/// Whether to make missing parents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MissingParents {
    Make,
    MustExist,
}

impl From<bool> for MissingParents {
    fn from(flag: bool) -> Self {
        if flag { Self::Make } else { Self::MustExist }
    }
}

pub(crate) async fn run(
    context: &VerbContext,
    paths: &[OsString],
    parents: MissingParents,
) -> Result<ExitStatus, VerbFailure> {
    for path in paths {
        match parents {
            MissingParents::MustExist => make(context, path)
                .await
                .map_err(|error| VerbFailure::remote("make directory", show(path), &error))?,
            MissingParents::Make => make_all(context, path).await?,
        }
    }
    Ok(ExitStatus::Fine)
}

async fn make(context: &VerbContext, path: &OsStr) -> Result<(), ClientError> {
    let place = context.client.parent_of(path.as_bytes()).await?;
    let made = context
        .client
        .make_directory(place.dir, &place.name, attributes(0o777));
    made.await.map(|_| ())
}

/// Makes missing directories, from the top.
async fn make_all(context: &VerbContext, path: &OsStr) -> Result<(), VerbFailure> {
    let ancestors: Vec<&Path> = Path::new(path).ancestors().collect();
    for ancestor in ancestors.into_iter().rev() {
        let part = ancestor.as_os_str();
        if part.is_empty() || part == "/" {
            continue;
        }
        let failed = |error| VerbFailure::remote("make directory", show(part), &error);
        match context
            .client
            .resolve(part.as_bytes(), FollowLast::Yes)
            .await
        {
            Ok(found) if found.inode.is_directory() => continue,
            Ok(_) => return Err(failed(Refusal::NotDirectory.into())),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(failed(error)),
        }
        match make(context, part).await {
            Ok(()) | Err(ClientError::Refused(Refusal::Exists)) => {} // somebody else was faster
            Err(error) => return Err(failed(error)),
        }
    }
    Ok(())
}
