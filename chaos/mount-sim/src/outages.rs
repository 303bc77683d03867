//! A host is cut off for longer than a shard remembers replies and locks.

use eggs_open_file::{HeldLock, LockRequest, ProcessFacts};
use eggs_proto::REPLY_MS;
use eggs_proto::shard::{LockKind, LockRange, LockSpace};
use libc::{O_APPEND, O_CREAT, O_WRONLY};

use crate::cluster::SimCluster;
use crate::dice::sleep_ms;
use crate::kernel::{HostKind, SimHost};
use crate::shard::place;
use crate::verdict::demand;

const OUTAGE_MS: u64 = 3 * REPLY_MS;

pub async fn run_programs() {
    let cluster = SimCluster::start();
    let near = SimHost::start(&cluster, HostKind::Ordinary).await;
    let far = SimHost::start(&cluster, HostKind::Ordinary).await;
    let flags = O_WRONLY | O_CREAT | O_APPEND;
    // The far host appends `x`. It cannot tell that from an `x` of the near one.
    for (other, content, is_acknowledged) in [("y", "yx", true), ("x", "x", false)] {
        let cut = demand("open", far.open(1, place(other), flags).await);
        let connected = demand("open", near.open(2, place(other), flags).await);
        demand("write", cut.write(1, 0, b"x".into()).await);
        far.link.cut_off(OUTAGE_MS);
        demand("write", connected.write(2, 0, other.into()).await);
        sleep_ms(2 * OUTAGE_MS).await;
        assert_eq!(cut.sync().await.is_ok(), is_acknowledged);
        assert_eq!(near.read_file(place(other)).await, Ok(Some(content.into())));
    }

    let holder = demand("open", far.open(1, place("locked"), flags).await);
    let lock = HeldLock {
        owner: 7,
        handle: holder.opened.handle,
        process: 0,
        range: LockRange::whole(LockSpace::Flock, LockKind::Exclusive),
    };
    demand("lock", holder.set_lock(LockRequest::Take(lock)).await);
    far.link.cut_off(OUTAGE_MS);
    sleep_ms(2 * OUTAGE_MS).await;
    assert!(holder.write(1, 0, b"unguarded".into()).await.is_err());
    assert!(holder.flush(1, ProcessFacts::default()).await.is_err());
}
