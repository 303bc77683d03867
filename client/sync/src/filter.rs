//! The patterns of `--exclude`.

use std::path::Path;
use std::str::FromStr;

use glob::{MatchOptions, Pattern, PatternError};

/// A shell pattern for the last names of a path, as in rsync. A leading `/` anchors it at the top
/// of the copy, and a trailing `/` limits it to directories. Only `**` crosses directories.
#[derive(Clone, Debug)]
pub struct ExcludePattern {
    pattern: Pattern,
    is_for_directories: bool,
}

impl FromStr for ExcludePattern {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, PatternError> {
        let names = text.trim_end_matches('/');
        let pattern = match names.strip_prefix('/') {
            Some(anchored) => Pattern::new(anchored)?,
            None => Pattern::new(&format!("**/{names}"))?,
        };
        Ok(Self {
            pattern,
            is_for_directories: text.ends_with('/'),
        })
    }
}

impl ExcludePattern {
    pub(crate) fn matches(&self, path: &Path, node: &crate::TreeNode) -> bool {
        let options = MatchOptions {
            require_literal_separator: true,
            ..MatchOptions::new()
        };
        (node.is_directory() || !self.is_for_directories)
            && self.pattern.matches_with(&path.to_string_lossy(), options)
    }
}
