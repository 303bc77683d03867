//! A disk that leaves its place proves nothing, and its mark tells its states apart.

use std::fs;
use std::path::Path;
use std::process::Command;

use eggs_block_store::{Disk, StoreError};
use eggs_proto::BlockId;

use crate::common::{NOW, OPTIONS, content, may_erase, may_write};

fn write(disk: &Disk, block: u64) -> Result<(), StoreError> {
    let bytes = content(1, 0);
    let order = may_write(disk, BlockId(block), &bytes);
    disk.write(&order, &bytes, NOW).map(drop)
}

fn shell(dir: &Path, line: &str) -> String {
    let mut command = Command::new("sh");
    let output = command
        .args(["-ec", line])
        .current_dir(dir)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn moved_disk_refuses_changes_at_its_old_path() {
    for fault in [
        "mv disk away",
        "mv disk away; mkdir disk",
        "mv disk away; cp -a away disk",
        "rm -r disk/*",
    ] {
        let home = tempfile::tempdir().unwrap();
        let disk = Disk::create(&home.path().join("disk"), &OPTIONS).unwrap();
        write(&disk, 1).unwrap();
        assert!(disk.inspect_presence());
        shell(home.path(), fault);
        let before = shell(home.path(), "find . | sort");
        disk.allow_packs();
        let erase = may_erase(&disk, &may_write(&disk, BlockId(1), &content(1, 0)));
        for result in [
            write(&disk, 2),
            disk.erase(&erase).map(drop),
            disk.check_block(BlockId(3)).map(drop),
        ] {
            assert!(
                matches!(result, Err(StoreError::Missing)),
                "{fault}: {result:?}"
            );
        }
        assert!(!disk.inspect_presence(), "{fault}");
        assert_eq!(shell(home.path(), "find . | sort"), before, "{fault}");
    }
}

#[test]
fn a_disk_is_missing_while_its_files_are_not_its_own() {
    let home = tempfile::tempdir().unwrap();
    let disk = Disk::create(home.path(), &OPTIONS).unwrap();
    for (fault, cure) in [
        ("mv label old", "mv old label"),
        ("mv blocks/00 old", "mv old blocks/00"),
        ("echo 1 2 3 > mark", "rm mark"),
    ] {
        shell(home.path(), fault);
        assert!(
            !disk.inspect_presence() && write(&disk, 1).is_err(),
            "{fault}"
        );
        shell(home.path(), cure);
        assert!(disk.inspect_presence() && write(&disk, 1).is_ok(), "{cure}");
    }
}

#[test]
fn the_mark_advances_after_writes_and_never_loses_the_confirmed_number() {
    let home = tempfile::tempdir().unwrap();
    let disk = Disk::create(&home.path().join("disk"), &OPTIONS).unwrap();
    for block in 1..4 {
        let old = disk.mark();
        write(&disk, block).unwrap();
        assert!(!disk.advance_mark().unwrap(), "it is not confirmed");
        disk.confirm_mark(old);
        assert!(disk.advance_mark().unwrap());
        assert!(disk.mark().confirmed == old.next && disk.mark().next != old.next);
    }
    let mark = disk.mark();
    disk.confirm_mark(mark);
    assert!(!disk.advance_mark().unwrap(), "nothing was written");
    drop(disk);
    shell(home.path(), "cp -a disk copy");
    fs::rename(home.path().join("disk"), home.path().join("moved")).unwrap();
    let mark_of = |name| {
        Disk::open(&home.path().join(name), &OPTIONS)
            .unwrap()
            .mark()
    };
    assert_eq!(mark_of("moved"), mark);
    assert_ne!(mark_of("copy").next, mark.next);
}
