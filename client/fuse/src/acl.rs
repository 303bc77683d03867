//! ACLs that are equivalent to permission bits. `tar --acls` and other tools set them when they
//! restore a file. Other ACLs are not supported. See acl(5) for the entries.

const VERSION: u32 = 2;
const ENTRY_BYTES: usize = 8;
/// Tags of the owner, the group and all others.
const TAGS: [u8; 3] = [0x01, 0x04, 0x20];

/// The permission bits that equal an ACL, as the kernel passes it. `None` if it names users or
/// groups.
pub fn permission_bits(acl: &[u8]) -> Option<u32> {
    let entries = acl.strip_prefix(&VERSION.to_le_bytes())?;
    let (entries @ [_, _, _], []) = entries.as_chunks::<ENTRY_BYTES>() else {
        return None;
    };
    std::iter::zip(entries, TAGS).try_fold(0, |mode, (entry, expected)| match *entry {
        [tag, 0, bits @ 0..8, 0, ..] if tag == expected => Some(mode << 3 | u32::from(bits)),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acl(entries: &[(u16, u16)]) -> Vec<u8> {
        let mut acl = VERSION.to_le_bytes().to_vec();
        for (tag, bits) in entries {
            acl.extend(tag.to_le_bytes());
            acl.extend(bits.to_le_bytes());
            acl.extend([0xff; 4]);
        }
        acl
    }

    #[test]
    fn only_an_acl_without_names_is_a_mode() {
        assert_eq!(
            permission_bits(&acl(&[(1, 6), (4, 4), (0x20, 0)])),
            Some(0o640)
        );
        let with_user = acl(&[(1, 6), (2, 7), (4, 4), (0x10, 7), (0x20, 0)]);
        assert_eq!(permission_bits(&with_user), None);
        assert_eq!(permission_bits(&acl(&[(1, 6), (4, 9), (0x20, 0)])), None);
        assert_eq!(permission_bits(&[]), None);
    }
}
