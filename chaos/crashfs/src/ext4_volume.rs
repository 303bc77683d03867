//! A real ext4 in a file, which can lose power or get bad sectors.
//!
//! Shutting ext4 down without flushing its journal loses unsynced data, like a power cut.
//! Truncating its file makes the kernel return EIO, like bad sectors.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::{Advice, fadvise};

/// Step of the search for content. The content of a file starts at a multiple of it.
const STEP_BYTES: usize = 4096;

/// An ext4 file system in a file. Unmounted when dropped.
#[derive(Debug)]
pub struct Ext4Volume {
    image: PathBuf,
    mounted: PathBuf,
}

fn run(program: &str, args: &[&dyn AsRef<OsStr>]) -> bool {
    let output = Command::new(program)
        .args(args.iter().map(|arg| arg.as_ref()))
        .output();
    output.is_ok_and(|out| out.status.success())
}

impl Ext4Volume {
    /// Makes and mounts a volume of this size. Returns `None`, with a message on standard error, if
    /// this process may not mount: that needs root, loop devices and `mkfs.ext4`.
    pub fn new(image: PathBuf, mounted: PathBuf, bytes: u64) -> io::Result<Option<Self>> {
        std::fs::create_dir_all(&mounted)?;
        File::create(&image)?.set_len(bytes)?;
        let volume = Self { image, mounted };
        let made = run("mkfs.ext4", &[&"-q", &"-F", &"-b", &"4096", &volume.image]);
        if made && volume.mount() {
            return Ok(Some(volume));
        }
        eprintln!("skipped: loop mounts need root and mkfs.ext4");
        Ok(None)
    }

    pub fn path(&self) -> &Path {
        &self.mounted
    }

    /// Mounts the volume again. Returns false if this fails.
    pub fn mount(&self) -> bool {
        // A mount namespace that another process has made meanwhile still holds the old mount.
        // `mount` would reuse its loop device, and get the file system that is shut down.
        let copy = self.image.with_extension("copy");
        run("cp", &[&"--sparse=always", &self.image, &copy])
            && std::fs::rename(&copy, &self.image).is_ok()
            && run("mount", &[&"-o", &"loop", &self.image, &self.mounted])
    }

    /// Unmounts the volume, unless it is in use. Returns whether that worked.
    pub fn unmount(&self) -> bool {
        run("umount", &[&self.mounted])
    }

    /// Shuts the file system down. It writes nothing more, and all accesses fail until the next
    /// mount.
    #[allow(unsafe_code)]
    pub fn cut_power(&self) -> io::Result<()> {
        use rustix::ioctl::{Setter, ioctl, opcode};
        const SHUTDOWN: rustix::ioctl::Opcode = opcode::read::<u32>(b'X', 125);
        const WITHOUT_FLUSHING_THE_LOG: u32 = 2;
        let root = File::open(&self.mounted)?;
        // SAFETY: FS_IOC_SHUTDOWN reads one u32 from its argument, whatever its direction bits say.
        let cut = unsafe {
            ioctl(
                &root,
                Setter::<SHUTDOWN, u32>::new(WITHOUT_FLUSHING_THE_LOG),
            )
        };
        Ok(cut?)
    }

    /// Finds the offset of `bytes` on the device. The data must have been synced.
    pub fn find(&self, bytes: &[u8]) -> io::Result<Option<u64>> {
        let image = File::open(&self.image)?;
        let len = image.metadata()?.len();
        let head = &bytes[..bytes.len().min(STEP_BYTES)];
        let mut found = vec![0; head.len()];
        for at in (0..len).step_by(STEP_BYTES) {
            if len - at < head.len() as u64 {
                break;
            }
            image.read_exact_at(&mut found, at)?;
            if found == head {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }

    /// Makes all reads fail from this offset on. The page cache may still serve data: see
    /// [`forget`].
    pub fn fail_from(&self, offset: u64) -> io::Result<()> {
        File::options()
            .write(true)
            .open(&self.image)?
            .set_len(offset)
    }
}

/// Syncs a file, and drops its pages from the cache, so that the next read needs the disk.
pub fn forget(file: &Path) -> io::Result<()> {
    let file = File::open(file)?;
    file.sync_all()?;
    Ok(fadvise(&file, 0, None, Advice::DontNeed)?)
}

impl Drop for Ext4Volume {
    fn drop(&mut self) {
        if !self.unmount() {
            run("umount", &[&"-l", &self.mounted]);
        }
    }
}
