//! Model of a directory tree with renames. Each directory has one parent, and all paths lead to the
//! root.

use super::linear::ObjectModel;

/// State: the parent of each directory. Empty before the tree exists. Directory 0 is the root.
pub(super) struct TreeModel;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum TreeAction {
    Plant(Vec<u8>),
    Graft {
        dir: u8,
        from: u8,
        to: u8,
    },
    /// A rename was refused because the target is below the source.
    WouldLoop {
        dir: u8,
        from: u8,
        to: u8,
    },
    /// A lookup found the directory or not, or a refused rename revealed it.
    Seen {
        dir: u8,
        at: u8,
        found: bool,
    },
    Surveyed(Vec<Option<u8>>),
}

impl ObjectModel for TreeModel {
    type State = Vec<u8>;
    type Action = TreeAction;

    fn step(&self, parents: &Vec<u8>, action: &TreeAction) -> Option<Vec<u8>> {
        let parent = |dir: u8| parents.get(usize::from(dir)).copied();
        let same = || parents.clone();
        match action {
            TreeAction::Plant(new) => parents.is_empty().then(|| new.clone()),
            TreeAction::Graft { dir, from, to } => {
                let possible = parent(*dir) == Some(*from) && !is_inside(parents, *to, *dir);
                possible.then(|| {
                    let mut moved = same();
                    if let Some(parent) = moved.get_mut(usize::from(*dir)) {
                        *parent = *to;
                    }
                    moved
                })
            }
            TreeAction::WouldLoop { dir, from, to } => {
                (parent(*dir) == Some(*from) && is_inside(parents, *to, *dir)).then(same)
            }
            TreeAction::Seen { dir, at, found } => {
                ((parent(*dir) == Some(*at)) == *found).then(same)
            }
            TreeAction::Surveyed(seen) => {
                let agrees = parents
                    .iter()
                    .zip(seen)
                    .all(|(kept, seen)| Some(*kept) == *seen);
                (agrees && parents.len() == seen.len()).then(same)
            }
        }
    }

    fn only_reads(&self, action: &TreeAction) -> bool {
        match action {
            TreeAction::WouldLoop { .. } | TreeAction::Seen { .. } | TreeAction::Surveyed(_) => {
                true
            }
            TreeAction::Plant(_) | TreeAction::Graft { .. } => false,
        }
    }
}

/// Whether `inner` is `outer` or below it.
fn is_inside(parents: &[u8], inner: u8, outer: u8) -> bool {
    let mut at = inner;
    for _ in 0..=parents.len() {
        if at == outer {
            return true;
        }
        match parents.get(usize::from(at)) {
            Some(parent) if *parent != at => at = *parent,
            Some(_) | None => return false,
        }
    }
    true // in circles: nothing is outside
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_cannot_go_below_itself() {
        // 0 <- 1 <- 2, 0 <- 3
        let tree = vec![0, 0, 1, 0];
        let graft = |dir, from, to| TreeModel.step(&tree, &TreeAction::Graft { dir, from, to });
        assert_eq!(graft(1, 0, 3), Some(vec![0, 3, 1, 0]));
        assert_eq!(graft(1, 0, 2), None);
        assert_eq!(graft(1, 0, 1), None);
        assert_eq!(graft(1, 3, 3), None);
        let would_loop =
            |dir, from, to| TreeModel.step(&tree, &TreeAction::WouldLoop { dir, from, to });
        assert!(would_loop(1, 0, 2).is_some());
        assert!(would_loop(1, 0, 3).is_none());
    }
}
