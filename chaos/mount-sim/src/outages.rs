//! A host is cut off for longer than a shard remembers replies and locks.

use eggs_open_file::{HeldLock, LockRequest, ProcessFacts};
use eggs_proto::shard::{LockKind, LockRange, LockSpace};
use eggs_proto::{EditPolicy, Policy, REPLY_MS};
use libc::{O_APPEND, O_CREAT, O_RDONLY, O_TRUNC, O_WRONLY};

use crate::cluster::SimCluster;
use crate::dice::sleep_ms;
use crate::kernel::{HostKind, SimHost};
use crate::shard::place;
use crate::verdict::demand;

const OUTAGE_MS: u64 = 3 * REPLY_MS;

pub async fn run_programs() {
    let cluster = SimCluster::start();
    let near = SimHost::start(&cluster, HostKind::Ordinary).await;
    // After a failure, a mount stores each write at once. So each case needs a new one.
    let start_far = || SimHost::start(&cluster, HostKind::Ordinary);
    let flags = O_WRONLY | O_CREAT | O_APPEND;
    // The far host appends `x`. It cannot tell that from an `x` of the near one.
    for (other, content, is_acknowledged) in [("y", "yx", true), ("x", "x", false)] {
        let far = start_far().await;
        let cut = demand("open", far.open(1, place(other), flags).await);
        let connected = demand("open", near.open(2, place(other), flags).await);
        demand("write", cut.write(1, 0, b"x".into()).await);
        far.link.cut_off(OUTAGE_MS);
        demand("write", connected.write(2, 0, other.into()).await);
        sleep_ms(2 * OUTAGE_MS).await;
        assert_eq!(cut.sync().await.is_ok(), is_acknowledged);
        assert_eq!(near.read_file(place(other)).await, Ok(Some(content.into())));
        cut.release();
        connected.release();
    }

    // The far host cannot tell whether its `x` was in the content that the near one has replaced.
    let far = start_far().await;
    let cut = demand("open", far.open(1, place("x"), flags).await);
    demand("write", cut.write(1, 0, b"x".into()).await);
    far.link.cut_off(OUTAGE_MS);
    let connected = demand("open", near.open(2, place("x"), O_WRONLY | O_TRUNC).await);
    demand("write", connected.write(2, 0, b"new".into()).await);
    demand("close", connected.flush(2, ProcessFacts::default()).await);
    connected.release();
    sleep_ms(2 * OUTAGE_MS).await;
    assert!(cut.sync().await.is_err());
    assert_eq!(near.read_file(place("x")).await, Ok(Some(b"new".into())));
    cut.release();

    // A hidden replacement and an edit are both unsaved when their lock expires.
    for (policy, flags, unlocks_early, is_rewritten) in [
        (EditPolicy::Append, O_TRUNC, false, false),
        (EditPolicy::On, 0, false, false),
        (EditPolicy::On, 0, true, false),
        (EditPolicy::Append, O_TRUNC, false, true),
    ] {
        cluster.set_policy(Policy::Edit(policy));
        sleep_ms(OUTAGE_MS).await;
        let far = start_far().await;
        let holder = demand("open", far.open(1, place("y"), O_WRONLY | flags).await);
        let (handle, range) = (
            holder.opened.handle,
            LockRange::whole(LockSpace::Flock, LockKind::Exclusive),
        );
        let lock = HeldLock {
            owner: 7,
            handle,
            process: 0,
            range,
        };
        demand("lock", holder.set_lock(LockRequest::Take(lock)).await);
        demand("write", holder.write(1, 0, b"half".into()).await);
        far.link.cut_off(OUTAGE_MS);
        sleep_ms(OUTAGE_MS / 2).await;
        let next = demand("open", near.open(2, place("y"), O_RDONLY).await);
        let handle = next.opened.handle;
        demand(
            "lock",
            next.set_lock(LockRequest::Take(HeldLock { handle, ..lock }))
                .await,
        );
        next.release();
        if unlocks_early {
            assert!(holder.set_lock(LockRequest::End(7, range)).await.is_err());
        }
        // Otherwise this call waits for the end of the outage, and races with the next renewal.
        sleep_ms(OUTAGE_MS / 2 - 5_000).await;
        assert!(holder.sync().await.is_err());
        sleep_ms(OUTAGE_MS).await;
        assert!(holder.write(1, 4, b"rest".into()).await.is_err());
        assert!(holder.set_lock(LockRequest::End(7, range)).await.is_err());
        assert_eq!(near.read_file(place("y")).await, Ok(Some(b"yx".into())));

        // The late close of the holder decides nothing about the content of a later writer.
        let mut expected = b"yx";
        if is_rewritten {
            expected = b"zz";
            let later = demand("open", far.open(3, place("y"), O_WRONLY | O_TRUNC).await);
            demand("write", later.write(3, 0, expected.into()).await);
            demand("close", later.flush(3, ProcessFacts::default()).await);
            later.release();
        }
        assert!(holder.flush(1, ProcessFacts::default()).await.is_err());
        holder.release();
        sleep_ms(OUTAGE_MS).await;
        assert_eq!(near.read_file(place("y")).await, Ok(Some(expected.into())));
    }
}
