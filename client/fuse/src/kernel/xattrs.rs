//! Extended attributes as Linux sees them.
//!
//! `user.*`, `trusted.*` and ACLs are kept. All others are answered here without a request, because
//! the kernel asks for `security.capability` before writes.
//!
//! Those of a new file are held here until it is first saved.

use std::collections::BTreeMap;

use eggs_client::{ClientError, FileWriter};
use eggs_proto::{AclKind, XATTR_VALUE_BYTES_MAX, Xattr, XattrMode, XattrName, xattrs_fit};

use crate::kernel::errno::{Errno, FsResult};

pub type Xattrs = BTreeMap<XattrName, Vec<u8>>;

fn is_in_namespace(name: &[u8], prefix: &[u8]) -> bool {
    name.starts_with(prefix) && name.len() > prefix.len()
}

/// Checks a name for `getxattr`.
pub fn readable_name(name: &[u8]) -> FsResult<XattrName> {
    if is_in_namespace(name, b"security.") {
        return Err(Errno::NODATA);
    }
    writable_name(name)
}

/// Checks a name for `setxattr` or `removexattr`.
pub fn writable_name(name: &[u8]) -> FsResult<XattrName> {
    if !is_in_namespace(name, b"user.") && !is_in_namespace(name, b"trusted.") {
        return Err(Errno::OPNOTSUPP);
    }
    XattrName::new(name).map_err(|_| Errno::RANGE)
}

/// What the flags of `setxattr` mean.
pub fn parse_mode(flags: i32) -> FsResult<XattrMode> {
    match flags {
        0 => Ok(XattrMode::Set),
        libc::XATTR_CREATE => Ok(XattrMode::Create),
        libc::XATTR_REPLACE => Ok(XattrMode::Replace),
        _ => Err(Errno::INVAL),
    }
}

/// What `listxattr` returns: names that end with NUL. The kernel does not hide `trusted.*` here.
pub fn encode_list<'a>(names: impl Iterator<Item = &'a XattrName>, uid: u32) -> Vec<u8> {
    let shown = names.map(XattrName::as_bytes).filter(|name| {
        is_in_namespace(name, b"user.")
            || AclKind::of_name(name).is_some()
            || (uid == 0 && is_in_namespace(name, b"trusted."))
    });
    shown.flat_map(|name| [name, b"\0"].concat()).collect()
}

/// Gives the attributes of a new file to its transient file.
pub async fn copy_xattrs(all: &Xattrs, to: &mut FileWriter) -> Result<(), ClientError> {
    for (name, value) in all.clone() {
        to.set_xattr(Xattr { name, value }).await?;
    }
    Ok(())
}

/// Sets an attribute of a new file in memory, with the same checks as a shard.
pub fn set_local(all: &mut Xattrs, xattr: Xattr, mode: XattrMode) -> FsResult<()> {
    let Xattr { name, value } = xattr;
    if value.len() > XATTR_VALUE_BYTES_MAX {
        return Err(Errno::RANGE);
    }
    match (mode, all.contains_key(&name)) {
        (XattrMode::Create, true) => return Err(Errno::EXIST),
        (XattrMode::Replace, false) => return Err(Errno::NODATA),
        (XattrMode::Set | XattrMode::Create | XattrMode::Replace, _) => {}
    }
    let others = all.iter().filter(|(other, _)| **other != name);
    let others = others.map(|(name, value)| (name, value.as_slice()));
    if !xattrs_fit(others.chain([(&name, value.as_slice())])) {
        return Err(Errno::NOSPC);
    }
    all.insert(name, value);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> XattrName {
        XattrName::new(text).unwrap()
    }

    #[test]
    fn only_two_namespaces_are_kept() {
        assert_eq!(readable_name(b"user.a"), Ok(name("user.a")));
        assert_eq!(writable_name(b"trusted.a"), Ok(name("trusted.a")));
        assert_eq!(readable_name(b"security.capability"), Err(Errno::NODATA));
        let set = writable_name(b"security.capability");
        assert_eq!(set, Err(Errno::OPNOTSUPP));
        for other in [&b"system.posix_acl_access"[..], b"user.", b"a", b""] {
            assert_eq!(readable_name(other), Err(Errno::OPNOTSUPP));
        }
        let long = [b"user.".as_slice(), &[b'x'; 255]].concat();
        assert_eq!(readable_name(&long), Err(Errno::RANGE));
    }

    #[test]
    fn list_terminates_names_with_nul_and_hides_trusted_names() {
        let names = ["trusted.t", "user.a", "user.b"].map(name);
        assert_eq!(encode_list(names.iter(), 0), b"trusted.t\0user.a\0user.b\0");
        assert_eq!(encode_list(names.iter(), 5), b"user.a\0user.b\0");
    }

    #[test]
    fn flags_and_limits_are_those_of_the_servers() {
        let (mut all, large) = (Xattrs::new(), XATTR_VALUE_BYTES_MAX);
        for (text, len, flags, expected) in [
            ("user.a", 1, libc::XATTR_REPLACE, Err(Errno::NODATA)),
            ("user.a", 1, libc::XATTR_CREATE, Ok(())),
            ("user.a", 1, libc::XATTR_CREATE, Err(Errno::EXIST)),
            ("user.a", 2, libc::XATTR_REPLACE, Ok(())),
            ("user.a", 2, 3, Err(Errno::INVAL)),
            ("user.b", large + 1, 0, Err(Errno::RANGE)),
            ("user.a", large, 0, Ok(())),
            ("user.b", large, 0, Ok(())),
            ("user.c", large, 0, Ok(())),
            ("user.d", large, 0, Err(Errno::NOSPC)),
        ] {
            let (name, value) = (name(text), vec![1; len]);
            let set = |mode| set_local(&mut all, Xattr { name, value }, mode);
            assert_eq!(parse_mode(flags).and_then(set), expected, "{text}, {len}");
        }
        assert_eq!(all.len(), 3);
    }
}
