//! What the kernel refers to by a number, beside open files: names, handles, listings and locks.

pub(crate) mod directory;
pub(crate) mod handles;
pub(crate) mod locks;
pub(crate) mod names;
