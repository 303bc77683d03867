//! Restarts of the mount's daemon that outlast its locks, or find no cluster.

#[test]
fn long_restarts_lose_no_content_and_report_lost_locks() -> anyhow::Result<()> {
    crate::mount_restarts::run_checks("outages")
}
