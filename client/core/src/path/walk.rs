//! Remaining components of a path. Symlinks insert more of them.
//!
//! Pure.

use std::collections::VecDeque;

use eggs_proto::{BadName, Name, WALK_NAMES_MAX};

/// Maximum number of symlinks per walk, as in Linux.
pub(super) const SYMLINKS_MAX: u32 = 40;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PathStep {
    Up,
    Down(Name),
}

/// Remaining components of a path.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PathWalk {
    steps: VecDeque<PathStep>,
    /// True if the path ends with `/` and must therefore name a directory.
    pub(super) directory: bool,
}

impl PathWalk {
    /// Splits a path. Drops empty components and `.`.
    pub(super) fn new(path: &[u8]) -> Result<Self, BadName> {
        let mut steps = VecDeque::new();
        for part in path.split(|byte| *byte == b'/') {
            match part {
                b"" | b"." => {}
                b".." => steps.push_back(PathStep::Up),
                name => steps.push_back(PathStep::Down(Name::new(name)?)),
            }
        }
        let directory = matches!(path, [.., b'/'] | [.., b'/', b'.'] | b".");
        Ok(Self { steps, directory })
    }

    pub(super) fn next_step(&mut self) -> Option<PathStep> {
        self.steps.pop_front()
    }

    /// Returns the names up to the next `..` without removing them; at most as many as fit a
    /// request.
    pub(super) fn peek_names(&self) -> Vec<Name> {
        let down = self.steps.iter().map_while(|step| match step {
            PathStep::Down(name) => Some(name.clone()),
            PathStep::Up => None,
        });
        down.take(WALK_NAMES_MAX).collect()
    }

    /// Returns true if no component remains.
    pub(super) fn is_last(&self) -> bool {
        self.steps.is_empty()
    }

    /// Inserts the target of a symlink before the remaining components.
    pub(super) fn insert(&mut self, target: Self) {
        if self.steps.is_empty() {
            self.directory |= target.directory;
        }
        for step in target.steps.into_iter().rev() {
            self.steps.push_front(step);
        }
    }

    /// Removes and returns the last name; `None` if the path is empty or ends with `..`.
    pub(super) fn split_last(&mut self) -> Option<Name> {
        match self.steps.pop_back()? {
            PathStep::Down(name) => Some(name),
            PathStep::Up => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn down(name: &str) -> PathStep {
        PathStep::Down(Name::new(name).unwrap())
    }

    fn all(mut walk: PathWalk) -> Vec<PathStep> {
        std::iter::from_fn(|| walk.next_step()).collect()
    }

    #[test]
    fn components_are_split() {
        let walk = PathWalk::new(b"//a/./b/../c/").unwrap();
        assert!(walk.directory);
        assert_eq!(all(walk), [down("a"), down("b"), PathStep::Up, down("c")]);
        assert!(all(PathWalk::new(b"/").unwrap()).is_empty());
        assert!(!PathWalk::new(b"/a").unwrap().directory);
        assert!(PathWalk::new(&[b'x'; 256]).is_err());
        let names = PathWalk::new(b"a/b/../c").unwrap().peek_names();
        assert_eq!(names, [Name::new("a").unwrap(), Name::new("b").unwrap()]);
    }

    #[test]
    fn symlink_target_precedes_the_remaining_path() {
        let mut walk = PathWalk::new(b"link/rest").unwrap();
        assert_eq!(walk.next_step(), Some(down("link")));
        walk.insert(PathWalk::new(b"x/y").unwrap());
        assert_eq!(all(walk), [down("x"), down("y"), down("rest")]);
    }

    #[test]
    fn split_last_accepts_only_a_plain_name() {
        assert_eq!(
            PathWalk::new(b"/a/b").unwrap().split_last(),
            Some(Name::new("b").unwrap())
        );
        assert_eq!(PathWalk::new(b"/").unwrap().split_last(), None);
        assert_eq!(PathWalk::new(b"/a/..").unwrap().split_last(), None);
    }
}
