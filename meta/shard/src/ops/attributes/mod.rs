//! Changing the mode, owner, times, extended attributes and policies of one inode.

mod clear_policy;
mod remove_xattr;
mod set_attributes;
mod set_policy;
mod set_xattr;
