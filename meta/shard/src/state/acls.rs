//! Keeps the ACLs of an inode and its mode in agreement (ADR 116).

use eggs_machine::Fault;
use eggs_proto::{
    AclKind, EncodedAcl, InodeId, InodeKind, InvalidArgument, NewAttributes, Ownership, PosixAcl,
    SpecialKind, Xattr,
};

use super::{ShardState, StateReader};
use crate::keys;
use crate::records::{CommonAttributes, XattrRecord};
use crate::result::OpResult;

impl StateReader<'_> {
    pub(crate) fn acl(self, id: InodeId, mode: u32, kind: AclKind) -> Result<EncodedAcl, Fault> {
        let stored = kind
            .is_in(mode)
            .then(|| self.xattr(id, &kind.to_name()))
            .transpose()?;
        Ok(EncodedAcl(
            stored.flatten().map(|it| it.0).unwrap_or_default(),
        ))
    }

    /// Owner, group, mode and one ACL of an inode.
    pub(crate) fn ownership(
        self,
        id: InodeId,
        &CommonAttributes { uid, gid, mode, .. }: &CommonAttributes,
        kind: AclKind,
    ) -> Result<Ownership, Fault> {
        let acl = PosixAcl::decode(&self.acl(id, mode, kind)?.0);
        Ok(Ownership {
            uid,
            gid,
            mode,
            acl,
        })
    }
}

impl ShardState<'_> {
    /// The attributes of a new inode in a directory of this shard. Stores the ACLs that it
    /// inherits.
    pub(crate) fn inherit_attributes(
        &mut self,
        id: InodeId,
        chosen: NewAttributes,
        dir: &super::OpenDirectory,
    ) -> OpResult<CommonAttributes> {
        let dir = self
            .read()
            .ownership(dir.id, &dir.record.attributes, AclKind::Default)?;
        self.inherit_from(id, chosen, &dir)
    }

    /// The same, for a directory of any shard with its default ACL.
    pub(crate) fn inherit_from(
        &mut self,
        id: InodeId,
        chosen: NewAttributes,
        dir: &Ownership,
    ) -> OpResult<CommonAttributes> {
        let (mut exact, acls) = chosen.inherit_from(dir, id.kind());
        let special = SpecialKind::of_mode(exact.mode).filter(|_| id.kind() == InodeKind::Symlink);
        let type_bits = special.map_or(0, |_| exact.mode & eggs_proto::SPECIAL_MASK);
        exact.mode &= !type_bits;
        let mut attributes = CommonAttributes::new(&exact, self.now)?;
        attributes.mode |= type_bits;
        for Xattr { name, value } in acls {
            self.check_room(id, &name, &value)?;
            self.store_xattr(id, &mut attributes, &name, Some(value))?;
        }
        Ok(attributes)
    }

    /// Gives `id` the access ACL of the inode `from`, which has that mode, adapted to its own mode.
    pub(crate) fn adapt_acl(
        &mut self,
        id: InodeId,
        own: &mut CommonAttributes,
        (from, mode): (InodeId, u32),
    ) -> OpResult<()> {
        let acl = PosixAcl::decode(&self.read().acl(from, mode, AclKind::Access)?.0);
        match acl.and_then(|it| it.with_mode(own.mode).to_xattr(AclKind::Access)) {
            Some(Xattr { name, value }) => self
                .check_room(id, &name, &value)
                .and_then(|()| self.store_xattr(id, own, &name, Some(value))),
            None => Ok(()),
        }
    }

    /// Sets or removes an extended attribute. The caller writes the inode, whose mode an ACL
    /// changes.
    pub(super) fn store_xattr(
        &mut self,
        id: InodeId,
        own: &mut CommonAttributes,
        name: &eggs_proto::XattrName,
        mut value: Option<Vec<u8>>,
    ) -> OpResult<()> {
        if let Some(kind) = AclKind::of_name(name.as_bytes()) {
            own.mode &= !kind.mode_bit();
            if let Some(bytes) = value {
                let acl = PosixAcl::decode(&bytes).ok_or(InvalidArgument::Acl)?;
                own.mode = match kind {
                    AclKind::Default if id.is_directory() => own.mode | kind.mode_bit(),
                    AclKind::Access
                        if id.kind() != InodeKind::Symlink
                            || SpecialKind::of_mode(own.mode).is_some() =>
                    {
                        acl.apply_to(own.mode)
                    }
                    AclKind::Default | AclKind::Access => return Err(InvalidArgument::Acl.into()),
                };
                value = acl.to_xattr(kind).map(|it| it.value);
            }
        }
        let key = keys::xattr(id, name);
        match value {
            Some(value) => self.put(keys::XATTRS, &key, &XattrRecord(value)),
            None => self.store.delete(keys::XATTRS, &key),
        }
        Ok(())
    }
}
