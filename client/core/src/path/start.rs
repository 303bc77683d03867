//! Where paths begin: at the root of the file system, or at a root of the client's identity.

use std::collections::BTreeMap;

use eggs_proto::{ClientIdentity, InodeId, Refusal};
use eggs_rpc::Credentials;

use super::walk::{PathStep, PathWalk};
use crate::client::Client;
use crate::error::ClientError;

/// Where paths begin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PathStart {
    Directory(InodeId),
    /// At one of several directories, whose name comes first.
    Named(Vec<(String, InodeId)>),
}

impl PathStart {
    /// The start for these credentials. `root` chooses one of several roots.
    pub(crate) fn new(credentials: &Credentials, root: Option<&str>) -> Result<Self, ClientError> {
        let Some(credential) = credentials.identity() else {
            return match root {
                None => Ok(Self::Directory(InodeId::ROOT)),
                Some(_) => Err(Refusal::NotFound.into()), // only identities have named roots
            };
        };
        let dirs = credential.identity.roots.iter().map(|root| root.dir);
        let mut roots = credential.root_names.iter().cloned().zip(dirs);
        if let Some(wanted) = root {
            let found = roots.find(|(name, _)| name == wanted);
            let (_, dir) = found.ok_or(Refusal::NotFound)?;
            return Ok(Self::Directory(dir));
        }
        let roots: Vec<_> = roots.collect();
        Ok(match roots.as_slice() {
            [(_, only)] => Self::Directory(*only),
            _ => Self::Named(roots),
        })
    }

    /// The paths of the directories at which paths begin.
    pub(crate) fn paths(&self) -> BTreeMap<InodeId, Vec<u8>> {
        match self {
            Self::Directory(dir) => BTreeMap::from([(*dir, b"/".to_vec())]),
            Self::Named(roots) => {
                let path = |name: &String| format!("/{name}").into_bytes();
                roots.iter().map(|(name, dir)| (*dir, path(name))).collect()
            }
        }
    }

    /// Takes the name of the root from the beginning of a path, if there are several roots.
    pub(super) fn enter_root(&self, walk: &mut PathWalk) -> Result<InodeId, ClientError> {
        let roots = match self {
            Self::Directory(dir) => return Ok(*dir),
            Self::Named(roots) => roots,
        };
        while let Some(step) = walk.next_step() {
            if let PathStep::Down(wanted) = step {
                let mut roots = roots.iter();
                let found = roots.find(|(name, _)| name.as_bytes() == wanted.as_bytes());
                return Ok(found.ok_or(Refusal::NotFound)?.1);
            }
        }
        Err(Refusal::NotFound.into())
    }
}

impl Client {
    /// Returns the names of the directories with which paths begin; none if they begin at a
    /// directory.
    pub fn root_names(&self) -> Vec<String> {
        match &self.inner.start {
            PathStart::Directory(_) => Vec::new(),
            PathStart::Named(roots) => roots.iter().map(|(name, _)| name.clone()).collect(),
        }
    }

    /// Returns the identity of a restricted client.
    pub fn identity(&self) -> Option<&ClientIdentity> {
        let credential = self.inner.config.credentials.identity();
        credential.map(|credential| &credential.identity)
    }

    /// Returns the directory at which paths begin. That is the root of the file system, or the root
    /// of the identity of a restricted client.
    ///
    /// # Errors
    /// `NotFound` if the identity has several roots and
    /// [`ClientConfig::root`](crate::ClientConfig::root) chooses none. A retry does not help.
    pub fn root(&self) -> Result<InodeId, ClientError> {
        match &self.inner.start {
            PathStart::Directory(dir) => Ok(*dir),
            PathStart::Named(_) => Err(Refusal::NotFound.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, ShardId};

    use super::*;

    #[test]
    fn the_name_of_a_root_comes_first_if_there_are_several() {
        let dir = |number| InodeId::new(InodeKind::Directory, ShardId(1), number);
        let start = PathStart::Named(vec![("a".into(), dir(1)), ("b".into(), dir(2))]);
        let enter = |path: &str| {
            let mut walk = PathWalk::new(path.as_bytes()).unwrap();
            start
                .enter_root(&mut walk)
                .map(|dir| (dir, walk.peek_names().len()))
        };
        assert_eq!(enter("/b/x/y"), Ok((dir(2), 2)));
        assert_eq!(enter("../a"), Ok((dir(1), 0)));
        for unknown in ["/", "c/x"] {
            assert!(enter(unknown).is_err(), "{unknown}");
        }
    }
}
