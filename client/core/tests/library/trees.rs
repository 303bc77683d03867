//! Copying and removing whole trees.

use std::path::Path;
use std::process::Command;

use eggs_client::{Client, CopyCounts, EntryPath, ExtraEntries, FileCopier, FollowLast};
use eggs_proto::{Attributes, InodeId};
use tempfile::TempDir;

use crate::cluster::{Cluster, NEW, name};

/// A local tree `source`, which is uploaded to `/tree` and downloaded to `copy`.
struct TreeFixture {
    client: Client,
    local: TempDir,
    extra: ExtraEntries,
    _cluster: Cluster,
}

impl TreeFixture {
    async fn new() -> Self {
        let cluster = Cluster::start();
        let new = Self {
            client: cluster.client().await,
            local: tempfile::tempdir().unwrap(),
            extra: ExtraEntries::Keep,
            _cluster: cluster,
        };
        new.run_shell("mkdir -p source/a/b; cd source; echo 1 >f; echo 2 >a/b/g; ln -s a link");
        for counts in new.upload_and_download().await {
            assert_eq!((counts.files, counts.directories, counts.failed), (3, 3, 0));
        }
        new
    }

    fn run_shell(&self, script: &str) {
        let mut shell = Command::new("sh");
        shell.arg("-ec").arg(format!("umask 022; {script}"));
        let status = shell.current_dir(&self.local).status().unwrap();
        assert!(status.success(), "{script}");
    }

    fn copier(&self) -> FileCopier<'_> {
        FileCopier {
            client: &self.client,
            part_bytes: 0,
            extra: self.extra,
            on_progress: &|_| {},
            on_failure: &|error| eprintln!("{error}"),
        }
    }

    async fn stat(&self, path: &str) -> Option<Attributes> {
        let found = self.client.resolve(path, FollowLast::No).await;
        found.ok().map(|found| found.attributes)
    }

    async fn upload_and_download(&self) -> [CopyCounts; 2] {
        let (copier, path) = (self.copier(), Path::new("/tree"));
        let [source, copy] = ["source", "copy"].map(|name| self.local.path().join(name));
        let uploaded = copier.upload_tree(&source, path).await.unwrap();
        let top = self.stat("/tree").await.unwrap();
        let downloaded = copier.download_tree(top, path, &copy).await.unwrap();
        [uploaded, downloaded]
    }
}

#[tokio::test]
async fn repeated_copy_transfers_only_changes() {
    let tree = TreeFixture::new().await;
    tree.run_shell("echo longer >source/f; ln -sfn a/ source/link; mkfifo source/pipe");
    let counts = tree.upload_and_download().await;
    let counts = counts.map(|it| (it.files, it.bytes, it.unchanged, it.failed));
    assert_eq!(counts, [(2, 7, 1, 1), (2, 7, 1, 0)]);
    tree.run_shell("diff -r --no-dereference -x pipe source copy");
}

#[tokio::test]
async fn download_removes_permissions_but_adds_none() {
    let tree = TreeFixture::new().await;
    tree.run_shell("chmod go= source/a source/f; chmod 400 copy/a/b/g");
    tree.upload_and_download().await;
    tree.run_shell("cd copy; test $(stat --printf %a, a f a/b/g) = 700,600,400,");
}

#[tokio::test]
async fn copies_keep_the_modes_of_read_only_and_sticky_directories() {
    let mut tree = TreeFixture::new().await;
    tree.extra = ExtraEntries::Remove;
    let modes = "test $(stat --printf %a, copy/ro copy/ro/in copy/tmp) = 555,500,1777,";
    tree.run_shell("cd source; mkdir -p ro/in tmp; chmod 1777 tmp");
    for file in ["first", "second"] {
        tree.run_shell(&format!("cd source; chmod -R u+w ro; echo 1 >ro/in/{file}"));
        tree.run_shell("cd source; chmod 500 ro/in; chmod 555 ro");
        assert_eq!(tree.upload_and_download().await.map(|it| it.failed), [0, 0]);
        tree.run_shell(&format!("{modes}; test -f copy/ro/in/{file}"));
        assert_eq!(tree.stat("/tree/ro/in").await.unwrap().mode, 0o500);
    }
    tree.run_shell("chmod -R u+w source/ro; rm -r source/ro");
    assert_eq!(tree.upload_and_download().await.map(|it| it.failed), [0, 0]);
    tree.run_shell("test ! -e copy/ro");
}

#[tokio::test]
async fn download_never_writes_through_a_symlink() {
    let mut tree = TreeFixture::new().await;
    tree.run_shell("mkdir out; touch out/f; cd copy; rm -r a f; ln -s ../out a; ln -s ../out/f f");
    for (extra, failed) in [(ExtraEntries::Keep, 1), (ExtraEntries::Remove, 0)] {
        tree.extra = extra;
        assert_eq!(tree.upload_and_download().await[1].failed, failed);
        tree.run_shell("test $(ls out) = f; test ! -s out/f");
    }
    tree.run_shell("diff -r --no-dereference source copy");
}

#[tokio::test]
async fn only_an_exact_copy_removes_entries_and_changes_their_kind() {
    let mut tree = TreeFixture::new().await;
    tree.run_shell("cd source; rm -r a f link; mkdir f; echo 3 >a");
    let [kept, _] = tree.upload_and_download().await;
    assert_eq!((kept.removed, kept.failed), (0, 2));
    tree.run_shell("test -f copy/link/b/g");
    tree.extra = ExtraEntries::Remove;
    for counts in tree.upload_and_download().await {
        assert_eq!((counts.removed, counts.failed), (3, 0));
    }
    tree.run_shell("diff -r --no-dereference source copy");
}

#[tokio::test]
async fn copy_into_itself_skips_the_copy() {
    let tree = TreeFixture::new().await;
    let (copier, top) = (tree.copier(), tree.stat("/tree").await.unwrap());
    let [path, target] = ["/tree", "/tree/a/inner"].map(Path::new);
    let counts = copier.copy_tree(top, path, target).await.unwrap();
    assert_eq!((counts.files, counts.directories, counts.failed), (3, 3, 0));
    assert_eq!(tree.stat("/tree/a/inner/a/b/g").await.unwrap().size, 2);
    let again = copier.copy_tree(top, path, target).await.unwrap();
    assert_eq!(
        (again.unchanged, again.directories, again.failed),
        (3, 0, 0)
    );
}

#[tokio::test]
async fn remove_tree_removes_and_counts_every_entry() {
    let tree = TreeFixture::new().await;
    let inode = tree.stat("/tree").await.unwrap().inode;
    // With this many subdirectories, the listing pauses once.
    let wide = tree.stat("/tree/a").await.unwrap().inode;
    for number in 0..520 {
        let name = name(&number.to_string());
        tree.client.make_directory(wide, &name, NEW).await.unwrap();
    }
    let top = EntryPath {
        dir: InodeId::ROOT,
        name: name("tree"),
        path: "/tree".into(),
    };
    let removal = tree.client.remove_tree(&top, inode, |_, error| Err(error));
    assert_eq!(removal.await.unwrap().removed, 526);
    assert_eq!(tree.stat("/tree").await, None);
}
