//! Remembers the troubles that processes and clients report.
//!
//! Each witness repeats its report to every replica, so the reports need no replication.
//!
//! **Invariant:** the memory is bounded, and clients cannot displace the reports of processes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use eggs_proto::trouble::{REPORTED_TROUBLES_MAX, TROUBLE_REPORT_MS, Trouble, Witness};
use parking_lot::Mutex;

/// How long a report counts. One may get lost.
const LIFETIME: Duration = Duration::from_millis(TROUBLE_REPORT_MS * 5 / 2);
/// While so many witnesses have troubles, further clients are ignored.
const WITNESSES_MAX: usize = 1024;

/// When each witness last reported each of its troubles.
#[derive(Debug, Default)]
pub(crate) struct TroubleReports(Mutex<BTreeMap<Witness, BTreeMap<Trouble, Instant>>>);

impl TroubleReports {
    pub(crate) fn store_report(&self, witness: Witness, troubles: &[Trouble], now: Instant) {
        let mut reports = self.0.lock();
        let is_client = matches!(witness, Witness::Client(_));
        if is_client && reports.len() >= WITNESSES_MAX && !reports.contains_key(&witness) {
            return;
        }
        let own = reports.entry(witness).or_default();
        own.retain(|_, at| now < *at + LIFETIME);
        for trouble in troubles {
            let may_know = !is_client || matches!(trouble, Trouble::Path { .. });
            if may_know && (own.len() < REPORTED_TROUBLES_MAX || own.contains_key(trouble)) {
                own.insert(*trouble, now);
            }
        }
    }

    /// The troubles that were reported lately, ordered by witness.
    pub(crate) fn current(&self, now: Instant) -> Vec<(Witness, Trouble)> {
        let mut reports = self.0.lock();
        reports.retain(|_, own| {
            own.retain(|_, at| now < *at + LIFETIME);
            !own.is_empty()
        });
        let all = reports.iter();
        all.flat_map(|(witness, own)| own.keys().map(|trouble| (*witness, *trouble)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::trouble::PathFault;
    use eggs_proto::{NodeId, ProcessRole};

    use super::*;

    #[test]
    fn clients_report_only_paths_and_only_so_many() {
        let (reports, now) = (TroubleReports::default(), Instant::now());
        let node = |index| NodeId::new(ProcessRole::Shard, index);
        let cut = |index| Trouble::Path {
            to: node(index),
            fault: PathFault::Cut,
        };
        let many = Vec::from_iter(
            [Trouble::MetadataDiskStalls]
                .into_iter()
                .chain((0..100).map(cut)),
        );
        for host in 0..2000 {
            reports.store_report(
                Witness::Client(std::net::Ipv4Addr::from_bits(host).into()),
                &many,
                now,
            );
        }
        let own = (Witness::Process(node(0)), Trouble::MetadataDiskStalls);
        reports.store_report(own.0, &[own.1], now);
        let kept = reports.current(now);
        assert_eq!(
            (kept[0], kept.len()),
            (own, 1 + WITNESSES_MAX * REPORTED_TROUBLES_MAX)
        );
        assert!(
            kept[1..]
                .iter()
                .all(|(_, it)| matches!(it, Trouble::Path { .. }))
        );
        assert_eq!(reports.current(now + LIFETIME), []);
    }
}
