//! Volumes in use, while the pods of the driver come and go.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::mem::replace;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use eggs_csi::spec::volume_capability::access_mode::Mode;
use rustix::process::{Signal, kill_process};
use rustix::thread::UnshareFlags;

use crate::fixture::{TestController, until};
use crate::fixture_node::TestNode;

/// Starts a thread with a table of descriptors of its own. Otherwise each new process of the test
/// would close the thread's files, and wait for a daemon to do so.
#[allow(unsafe_code)]
fn spawn_program<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    thread::spawn(move || {
        // SAFETY: the threads exchange no descriptors.
        unsafe { rustix::thread::unshare_unsafe(UnshareFlags::FILES) }.unwrap();
        work()
    })
}

/// Writes numbered lines to one open file.
struct BusyWriter {
    lines: Arc<AtomicU64>,
    is_stopped: Arc<AtomicBool>,
    thread: JoinHandle<io::Result<()>>,
}

impl BusyWriter {
    fn start(path: &Path) -> Self {
        let (lines, is_stopped) = (Arc::<AtomicU64>::default(), Arc::<AtomicBool>::default());
        let (path, count, stop) = (path.to_owned(), lines.clone(), is_stopped.clone());
        let thread = spawn_program(move || {
            let mut file = File::create(path)?;
            while !stop.load(SeqCst) {
                file.write_all(format!("{}\n", count.load(SeqCst)).as_bytes())?;
                count.fetch_add(1, SeqCst);
                thread::sleep(Duration::from_millis(2));
            }
            file.sync_all()
        });
        Self {
            lines,
            is_stopped,
            thread,
        }
    }

    async fn await_progress(&self) {
        let goal = self.lines.load(SeqCst) + 3;
        let has_written = async || {
            assert!(!self.thread.is_finished(), "a write has failed");
            (self.lines.load(SeqCst) >= goal).then_some(())
        };
        until("the writer goes on", has_written).await;
    }

    /// Returns what the file must contain.
    fn finish(self) -> String {
        self.is_stopped.store(true, SeqCst);
        self.thread.join().unwrap().unwrap();
        (0..self.lines.load(SeqCst))
            .map(|it| format!("{it}\n"))
            .collect()
    }
}

pub async fn writers_outlive_new_pods(driver: &TestController<'_>, node: &mut TestNode) {
    let volume = node.provide_volume(driver, "u").await;
    let writer = BusyWriter::start(&volume.join("f"));
    writer.await_progress().await;
    let first = node.daemon_pids();

    // The driver's pod is deleted. The daemon does not notice it.
    node.node.process.send_signal(Signal::TERM);
    node.node.process.await_success().await;
    writer.await_progress().await;
    node.node = node.template.start_pod("node").await;
    assert_eq!(node.daemon_pids(), first);

    // The mount daemon is upgraded: the new pod comes first.
    let mut old = replace(&mut node.mounts, node.template.start_pod("mounts").await);
    assert_eq!(node.daemon_pids(), first);
    old.process.send_signal(Signal::TERM);
    old.process.await_success().await;
    writer.await_progress().await;
    assert_ne!(node.daemon_pids(), first);

    // Both pods are deleted before their successors exist.
    for pod in [&node.mounts, &node.node] {
        pod.process.send_signal(Signal::TERM);
    }
    writer.await_progress().await;
    let mut old = replace(&mut node.node, node.template.start_pod("node").await);
    old.process.await_success().await;
    let mut old = replace(&mut node.mounts, node.template.start_pod("mounts").await);
    old.process.await_success().await;
    writer.await_progress().await;

    // Without `maxSurge`, the next pod comes after the old one has ended.
    node.template.options = vec!["--linger=0s"];
    let mut old = replace(&mut node.mounts, node.template.start_pod("mounts").await);
    node.template.options.clear();
    old.process.send_signal(Signal::TERM);
    old.process.await_success().await;
    writer.await_progress().await;
    node.mounts.process.send_signal(Signal::TERM);
    node.mounts.process.await_success().await;
    node.mounts = node.template.start_pod("mounts").await;
    writer.await_progress().await;

    let expected = writer.finish();
    node.remove_volume("u", &["u"]).await;
    assert!(driver.read_file("volumes/u/f").await == Some(expected));
}

/// Reads a byte that the page cache does not have.
fn read_uncached(file: &File) -> io::Result<u8> {
    rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed)?;
    let mut byte = [0];
    file.read_exact_at(&mut byte, 0).map(|()| byte[0])
}

pub async fn readers_outlive_kills(driver: &TestController<'_>, node: &mut TestNode) {
    let volume = node.provide_volume(driver, "k").await;
    driver.write_file("volumes/k", "f", "x").await;
    let ((ask, questions), (answer, answers)) = (mpsc::channel(), mpsc::channel());
    let path = volume.join("f");
    let reader = spawn_program(move || {
        let file = File::open(path).unwrap();
        for () in questions {
            answer.send(read_uncached(&file)).unwrap();
        }
    });
    let read_again = move || {
        ask.send(()).unwrap();
        assert_eq!(answers.recv().unwrap().unwrap(), b'x');
    };
    read_again();

    let first = node.daemon_pids()[0];
    kill_process(first, Signal::KILL).unwrap();
    let next = async || node.daemon_pids().into_iter().find(|pid| *pid != first);
    until("another daemon runs", next).await;
    read_again();
    let metrics = node.mounts.fetch_page("/metrics").unwrap();
    assert!(
        metrics.contains("eggs_csi_daemon_exits_total 1\n"),
        "{metrics}"
    );

    // Each pod is killed in turn, so the descriptors pass through both.
    node.node.process.kill_now();
    node.node = node.template.start_pod("node").await;
    node.mounts.process.kill_now();
    let is_gone = async || node.daemon_pids().is_empty().then_some(());
    until("the daemon has died with its pod", is_gone).await;
    // A pod starts while its volume has no daemon.
    let request = node.publish_request("k", "late", Mode::MultiNodeMultiWriter);
    let late = node.publish(request).await.unwrap();
    node.mounts = node.template.start_pod("mounts").await;
    read_again();

    // Both pods are deleted, and the grace period of one ends before a successor comes.
    for pod in [&node.mounts, &node.node] {
        pod.process.send_signal(Signal::TERM);
        let is_stopping = async || pod.fetch_page("/health/ready").is_none().then_some(());
        until("a pod is stopping", is_stopping).await;
    }
    node.measure("k", "k").await.unwrap();
    node.mounts.process.kill_now();
    node.mounts = node.template.start_pod("mounts").await;
    node.node.process.await_success().await;
    node.node = node.template.start_pod("node").await;
    read_again();
    fs::write(late.join("g"), "y").unwrap();
    assert_eq!(fs::read(volume.join("g")).unwrap(), b"y");
    drop(read_again);
    reader.join().unwrap();
    node.remove_volume("k", &["k", "late"]).await;
}

pub async fn dead_volumes_are_mounted_afresh(driver: &TestController<'_>, node: &mut TestNode) {
    let volume = node.provide_volume(driver, "d").await;
    driver.write_file("volumes/d", "f", "x").await;
    node.node.process.kill_now();
    node.mounts.process.kill_now();
    node.node = node.template.start_pod("node").await;
    node.mounts = node.template.start_pod("mounts").await;
    let mode = Mode::MultiNodeMultiWriter;
    node.stage(node.stage_request("d", mode)).await.unwrap();
    let stats = node.measure("d", "d").await.unwrap();
    assert!(stats.volume_condition.unwrap().abnormal);
    node.publish(node.publish_request("d", "d", mode))
        .await
        .unwrap();
    assert_eq!(fs::read(volume.join("f")).unwrap(), b"x");
    node.remove_volume("d", &["d"]).await;
}

pub async fn calls_fail_after_an_outage(driver: &TestController<'_>, node: &mut TestNode) {
    let volume = node.provide_volume(driver, "o").await;
    node.node.process.kill_now();
    node.template.options = vec!["--outage=0"];
    node.node = node.template.start_pod("node").await;
    node.template.options.clear();
    node.mounts.process.kill_now();
    let is_gone = async || node.daemon_pids().is_empty().then_some(());
    until("the daemon has died with its pod", is_gone).await;
    let reader = thread::spawn(move || fs::read(volume.join("f")));
    until("the call ends", async || reader.is_finished().then_some(())).await;
    let kind = reader.join().unwrap().unwrap_err().kind();
    assert!(
        matches!(kind, ErrorKind::NotConnected | ErrorKind::ConnectionAborted),
        "{kind}"
    );
    node.mounts = node.template.start_pod("mounts").await;
    node.remove_volume("o", &["o"]).await;
}

pub async fn uninstall_stores_and_unmounts(driver: &TestController<'_>, node: &mut TestNode) {
    node.mounts.process.kill_now();
    node.template.options = vec!["--linger=1s"];
    node.mounts = node.template.start_pod("mounts").await;
    let volume = node.provide_volume(driver, "e").await;
    let mut file = File::options()
        .create(true)
        .append(true)
        .open(volume.join("f"))
        .unwrap();
    file.write_all(b"unsynced").unwrap();
    for pod in [&node.node, &node.mounts] {
        pod.process.send_signal(Signal::TERM);
    }
    node.mounts.process.await_success().await;
    node.node.process.await_success().await;
    assert_eq!(driver.read_file("volumes/e/f").await.unwrap(), "unsynced");
    // The target stays. Without it, a container that restarts would write to the node's disk.
    assert_eq!(node.mount_points(), [node.target_path("e")]);
    assert_eq!(node.daemon_pids(), []);
}
