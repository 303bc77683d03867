//! Operations on names.

use eggs_generator::values::replace;
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{
    CreateFile, CreateSymlink, HardLink, LastContent, MakeSubdirectory, MoveFile, Publish,
    PublishTarget, RemoveSubdirectory, RenameDentry, Replace, ReserveFiles, ReserveName,
    SetAttributes, ShardChange, ShardReply, UnlinkFile,
};
use eggs_proto::{AttributeChange, DiskId, DiskState, InodeId, Refusal};

use super::{ATTRIBUTES, Act, any_name};
use crate::client::{Failure, Outcome};
use crate::cluster::DISKS;
use crate::random::Random;

/// Directories that a run has at most.
const DIRECTORIES_MAX: usize = 24;

impl Act {
    async fn change(&self, dir: InodeId, change: impl Into<ShardChange>) -> Outcome<()> {
        let shard = dir.shard();
        self.client.change(shard, change, self.deadline_us).await?;
        Ok(())
    }

    /// Lets the shard try an operation alone, as the library does, unless the client is one that
    /// always asks the coordinator.
    async fn transact_nearby(&self, operation: CdcOperation, random: &mut Random) -> Outcome<()> {
        let known = |entry| self.client.sim.with(|world| world.oracle.names.get(&entry));
        let local: Option<(InodeId, ShardChange)> = match operation.clone() {
            CdcOperation::MakeDirectory {
                entry, attributes, ..
            } => Some((
                entry.dir,
                MakeSubdirectory {
                    entry,
                    attributes,
                    reserved: None,
                }
                .into(),
            )),
            CdcOperation::RemoveDirectory { entry, condition } => known(entry.clone()).map(|dir| {
                (
                    entry.dir,
                    RemoveSubdirectory {
                        entry,
                        dir,
                        condition,
                    }
                    .into(),
                )
            }),
            CdcOperation::Rename {
                source,
                target,
                replace,
            } if source.dir.shard() == target.dir.shard() => Some((
                source.dir,
                MoveFile {
                    source,
                    target,
                    replace,
                }
                .into(),
            )),
            _other => None,
        };
        if let Some((dir, change)) = local.filter(|_| random.permille(500)) {
            match self.change(dir, change).await {
                Err(Failure::Refused(Refusal::NeedsCoordinator)) => {}
                decided => return decided,
            }
        }
        self.client
            .transact(operation, self.deadline_us)
            .await
            .map(drop)
    }

    pub(super) async fn create_file(&self, random: &mut Random) -> Outcome<()> {
        let entry = self.any_entry(random);
        let bytes = if random.permille(300) {
            0
        } else {
            random.below(40)
        };
        let content = vec![b'x'; bytes as usize];
        if random.permille(250) {
            return self.create_reserved(entry, content, random).await;
        }
        let change = CreateFile {
            dir: entry.dir,
            name: entry.name,
            replace: replace(random),
            attributes: ATTRIBUTES,
            content,
        };
        self.change(entry.dir, change).await
    }

    /// As a mount does: inodes first, of which some are used and the others expire.
    async fn create_reserved(
        &self,
        entry: EntryName,
        content: Vec<u8>,
        random: &mut Random,
    ) -> Outcome<()> {
        let reserve = ReserveFiles {
            dir: entry.dir,
            count: random.between(1, 4) as u8,
        };
        let shard = entry.dir.shard();
        let reply = self.client.change(shard, reserve, self.deadline_us).await?;
        let ShardReply::Reserved(files) = reply else {
            return Ok(());
        };
        let Some((file, cookie)) = random.pick(&files) else {
            return Ok(());
        };
        if random.permille(400) {
            let change = ReserveName {
                file,
                cookie,
                dir: entry.dir,
                name: entry.name.clone(),
            };
            self.change(entry.dir, change).await?;
        }
        for _ in 0..random.between(1, 3) {
            let name = match random.below(2) {
                0 => entry.name.clone(),
                _ => any_name(random),
            };
            let change = ShardChange::Publish(Publish {
                file,
                cookie,
                content: LastContent::Inline(content.clone()),
                target: PublishTarget::Name {
                    dir: entry.dir,
                    name,
                    replace: replace(random),
                },
                attributes: ATTRIBUTES,
                ctime: None,
                quota: eggs_proto::QuotaRule::Strict,
            });
            self.change(entry.dir, change).await?;
        }
        Ok(())
    }

    pub(super) async fn symlink(&self, random: &mut Random) -> Outcome<()> {
        let entry = self.any_entry(random);
        let change = CreateSymlink {
            dir: entry.dir,
            name: entry.name,
            target: b"anywhere".to_vec(),
            attributes: ATTRIBUTES,
        };
        self.change(entry.dir, change).await
    }

    pub(super) async fn unlink(&self, random: &mut Random) -> Outcome<()> {
        let is_contested = random.permille(300);
        let busy = self.client.sim.with(|world| {
            let mut all = world.oracle.names.all().filter(|_| is_contested);
            let busy = all.find(|(inode, at)| !inode.is_directory() && world.oracle.is_busy(at));
            busy.map(|(_, at)| at.clone())
        });
        let entry = busy.unwrap_or_else(|| self.known_entry(random, |inode| !inode.is_directory()));
        let known = self.client.sim.with(|world| world.oracle.names.get(&entry));
        let change = UnlinkFile {
            dir: entry.dir,
            name: entry.name,
            expected: known.filter(|_| random.permille(300)).map(Into::into),
        };
        self.change(entry.dir, change).await
    }

    /// Asks for the file that the name stands for at that moment.
    async fn hard_link(&self, entry: EntryName, random: &mut Random) -> Outcome<()> {
        let known = |entry: &EntryName| self.client.sim.with(|world| world.oracle.names.get(entry));
        let file = known(&entry).unwrap_or(entry.dir);
        if random.permille(600) {
            let operation = CdcOperation::Link {
                file,
                source: entry,
                target: self.any_entry(random),
            };
            self.client.transact(operation, self.deadline_us).await?;
            return Ok(());
        }
        let target = EntryName::new(entry.dir, any_name(random));
        let over = known(&target).filter(|_| random.permille(300));
        let change = HardLink {
            dir: entry.dir,
            file,
            source: entry.name.clone(),
            name: target.name.clone(),
            over,
        };
        self.change(entry.dir, change).await?;
        // Only one of both names caches the attributes. A rename moves them to its new name.
        let change = RenameDentry {
            dir: entry.dir,
            source: random
                .pick(&[entry.name, target.name])
                .unwrap_or_else(|| any_name(random)),
            target: any_name(random),
            replace: Replace::Files,
        };
        self.change(entry.dir, change).await
    }

    pub(super) async fn rename_here(&self, random: &mut Random) -> Outcome<()> {
        let entry = self.known_entry(random, |_| true);
        if random.permille(300) {
            return self.hard_link(entry, random).await;
        }
        let change = RenameDentry {
            dir: entry.dir,
            source: entry.name,
            target: any_name(random),
            replace: replace(random),
        };
        self.change(entry.dir, change).await
    }

    pub(super) async fn make_directory(&self, random: &mut Random) -> Outcome<()> {
        let live = self.client.sim.with(|world| {
            let all = world.oracle.names.directories.values();
            all.filter(|directory| !directory.removed).count()
        });
        if live > DIRECTORIES_MAX {
            return self.remove_directory(random).await;
        }
        let operation = CdcOperation::MakeDirectory {
            entry: self.any_entry(random),
            attributes: ATTRIBUTES,
            shard: None,
            default_acl: Default::default(),
        };
        self.transact_nearby(operation, random).await
    }

    pub(super) async fn remove_directory(&self, random: &mut Random) -> Outcome<()> {
        let entry = self.known_entry(random, InodeId::is_directory);
        let operation = CdcOperation::RemoveDirectory {
            entry,
            condition: None,
        };
        self.transact_nearby(operation, random).await
    }

    pub(super) async fn move_anything(&self, random: &mut Random) -> Outcome<()> {
        let source = self.known_entry(random, |_| true);
        let target = match random.below(3) {
            0 => self.known_entry(random, |_| true),
            _ => self.any_entry(random),
        };
        let operation = CdcOperation::Rename {
            source,
            target,
            replace: replace(random),
        };
        self.transact_nearby(operation, random).await
    }

    pub(super) async fn set_attributes(&self, random: &mut Random) -> Outcome<()> {
        let entry = self.known_entry(random, |_| true);
        let known = self.client.sim.with(|world| world.oracle.names.get(&entry));
        let inode = known.unwrap_or(entry.dir);
        let change = AttributeChange {
            mode: Some(random.below(0o1000) as u32),
            ..AttributeChange::default()
        };
        let change = SetAttributes { inode, change };
        self.change(inode, change).await
    }

    pub(super) async fn set_disk(&self, random: &mut Random) -> Outcome<()> {
        let disk_id = DiskId(random.between(1, u64::from(DISKS) + 1));
        let state = random.pick(&[
            DiskState::Active,
            DiskState::Active,
            DiskState::NoWrite,
            DiskState::NoRead,
        ]);
        let state = state.unwrap_or(DiskState::Active);
        let deadline_us = self.deadline_us;
        self.client.set_disk(disk_id, state, deadline_us).await?;
        Ok(())
    }
}
