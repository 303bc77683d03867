//! Follows a key through directories and symlinks, without leaving its tree (ADR 137).
//!
//! **Invariant:** a route never has a directory outside of its tree. A symlink leads nowhere if its
//! target is absolute, goes above the tree, or is missing.
//!
//! **Invariant:** no symlink leads a key to a directory that it has passed, so each listing ends.

use eggs_client::{ClientError, Dentry, FileTime, InodeId, InodeKind, Name, Refusal};
use futures::future::BoxFuture;

use crate::object_error::is_missing_path;
use crate::{ObjectTree, RESERVED_NAME};

/// Most symlinks that one key follows, as in Linux.
const LINKS_MAX: u32 = 40;

/// The directory or file to which some names lead, and how they get there.
#[derive(Clone, Debug)]
pub(crate) struct KeyRoute {
    top: InodeId,
    /// The directories between the top and the end of the route. `..` removes the last one.
    below: Vec<InodeId>,
    /// The directories that the key had passed when it followed a symlink.
    left: Vec<InodeId>,
    /// The file in the last directory, if the route ends with one. It has its attributes.
    pub(crate) file: Option<Dentry>,
    /// The latest time at which a name on the route has got its inode.
    pub(crate) named: FileTime,
    links: u32,
}

/// What the last name of a key is, and where it leads.
pub(crate) struct KeyEnd {
    pub(crate) route: KeyRoute,
    /// The symlink that has the name, if one does.
    pub(crate) link: Option<InodeId>,
}

impl KeyRoute {
    /// The last directory.
    pub(crate) fn dir(&self) -> InodeId {
        self.below.last().copied().unwrap_or(self.top)
    }

    /// Returns true if the route has followed a symlink.
    pub(crate) const fn is_linked(&self) -> bool {
        self.links > 0
    }

    /// The directories that the route is in, and that another one is not in.
    pub(crate) fn directories_beyond(&self, other: &Self) -> impl Iterator<Item = InodeId> {
        let below = self.below.iter().copied();
        below.filter(|dir| !other.below.contains(dir))
    }

    /// Goes on to an entry of the last directory, which is no symlink.
    pub(crate) fn push_entry(mut self, dentry: Dentry) -> Self {
        self.named = self.named.max(dentry.created.into());
        match dentry.inode.is_directory() {
            true => self.below.push(dentry.inode),
            false => self.file = Some(dentry),
        }
        self
    }

    fn has_passed(&self, dir: InodeId) -> bool {
        dir == self.top || self.below.contains(&dir) || self.left.contains(&dir)
    }
}

/// Whose names a route follows.
#[derive(Clone, Copy)]
enum NameSource {
    Key,
    /// The target of a symlink may pass a directory again.
    Target,
}

impl ObjectTree {
    /// The route of no names.
    pub(crate) const fn top_route(&self) -> KeyRoute {
        KeyRoute {
            top: self.root,
            below: Vec::new(),
            left: Vec::new(),
            file: None,
            named: self.named,
            links: 0,
        }
    }

    /// Follows names from the top of the tree. Returns `None` if they lead nowhere.
    pub(crate) async fn follow_key(&self, names: &[Name]) -> Result<Option<KeyEnd>, ClientError> {
        (self.follow_names(self.top_route(), names, NameSource::Key)).await
    }

    /// The same for names that have to lead to a directory.
    pub(crate) async fn follow_to_directory(
        &self,
        names: &[Name],
    ) -> Result<Option<KeyRoute>, ClientError> {
        let end = self.follow_key(names).await?;
        Ok(end.map(|it| it.route).filter(|it| it.file.is_none()))
    }

    /// Follows a symlink that is a name of a key, in the last directory of a route.
    pub(crate) async fn follow_link(
        &self,
        from: &KeyRoute,
        link: Dentry,
    ) -> Result<Option<KeyRoute>, ClientError> {
        let found = self.follow_target(from.clone(), link).await?;
        let found = found.filter(|to| to.file.is_some() || !from.has_passed(to.dir()));
        Ok(found.map(|mut to| {
            to.left.extend(&from.below);
            to
        }))
    }

    fn follow_names<'a>(
        &'a self,
        mut route: KeyRoute,
        mut names: &'a [Name],
        source: NameSource,
    ) -> BoxFuture<'a, Result<Option<KeyEnd>, ClientError>> {
        Box::pin(async move {
            let mut link = None;
            while !names.is_empty() {
                if route.file.is_some() {
                    return Ok(None);
                }
                let found = match self.client.lookup_each(route.dir(), names).await {
                    Err(error) if is_missing_path(&error) => return Ok(None),
                    found => found?,
                };
                for (mut dentry, name) in found.into_iter().zip(names) {
                    names = &names[1..];
                    if dentry.inode.kind() == InodeKind::File && dentry.attributes.is_none() {
                        match self.client.lookup(route.dir(), name).await {
                            Err(error) if is_missing_path(&error) => return Ok(None),
                            again => dentry = again?,
                        }
                    }
                    link = (dentry.inode.kind() == InodeKind::Symlink).then_some(dentry.inode);
                    let next = match (link, source) {
                        (None, _) => Some(route.push_entry(dentry)),
                        (Some(_), NameSource::Key) => self.follow_link(&route, dentry).await?,
                        (Some(_), NameSource::Target) => self.follow_target(route, dentry).await?,
                    };
                    let Some(next) = next else {
                        return Ok(None);
                    };
                    route = next;
                }
            }
            Ok(Some(KeyEnd { route, link }))
        })
    }

    async fn follow_target(
        &self,
        mut route: KeyRoute,
        link: Dentry,
    ) -> Result<Option<KeyRoute>, ClientError> {
        route.links += 1;
        route.named = route.named.max(link.created.into());
        if route.links > LINKS_MAX {
            return Ok(None);
        }
        let target = match self.client.read_link(link.inode).await {
            // A special file has the kind of a symlink, but no target.
            Err(ClientError::Refused(Refusal::NotFound | Refusal::Invalid(_))) => return Ok(None),
            target => target?,
        };
        let Some(LinkTarget { runs, is_directory }) = LinkTarget::parse(&target) else {
            return Ok(None);
        };
        for (at, names) in runs.iter().enumerate() {
            if at > 0 && (route.file.is_some() || route.below.pop().is_none()) {
                return Ok(None);
            }
            match self.follow_names(route, names, NameSource::Target).await? {
                Some(end) => route = end.route,
                None => return Ok(None),
            }
        }
        Ok(Some(route).filter(|it| !is_directory || it.file.is_none()))
    }
}

/// The target of a symlink that a key may follow.
#[derive(Debug, PartialEq, Eq)]
struct LinkTarget {
    /// Its names. A `..` stands between two runs.
    runs: Vec<Vec<Name>>,
    /// True if it ends with `/` or `/.`.
    is_directory: bool,
}

impl LinkTarget {
    /// Returns `None` for an absolute target, whose meaning depends on where a host has mounted the
    /// cluster, and for one that leads to unfinished uploads.
    fn parse(target: &[u8]) -> Option<Self> {
        if target.starts_with(b"/") {
            return None;
        }
        let mut runs = vec![Vec::new()];
        for part in target.split(|byte| *byte == b'/') {
            match part {
                b"" | b"." => {}
                b".." => runs.push(Vec::new()),
                name if name == RESERVED_NAME.as_bytes() => return None,
                name => runs.last_mut()?.push(Name::new(name).ok()?),
            }
        }
        let is_directory = target.ends_with(b"/") || target.ends_with(b"/.");
        Some(Self { runs, is_directory })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_splits_at_each_step_up() {
        let name = |text: &str| Name::new(text).unwrap();
        let runs = vec![vec![], vec![name("a"), name("b")], vec![name("c")]];
        let is_directory = true;
        let parsed = LinkTarget::parse(b"../a/./b/..//c/");
        assert_eq!(parsed, Some(LinkTarget { runs, is_directory }));
        for refused in ["/a", "a/.eggs-uploads/b", &"x".repeat(256)] {
            assert_eq!(LinkTarget::parse(refused.as_bytes()), None, "{refused}");
        }
    }
}
