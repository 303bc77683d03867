//! The age of the last backup of the metadata.

use eggs_proto::registry::Severity;

use super::{HealthFinding, Remedy};
use crate::{BACKUP_AGE_MS_MAX, ClusterView};

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    if view.backup_age_ms <= BACKUP_AGE_MS_MAX {
        return;
    }
    let days = view.backup_age_ms / (24 * 3600 * 1000);
    let what = match view.last_backup {
        Some(_) => format!("the last backup of the metadata is {days} days old"),
        None => format!("the cluster has run for {days} days without a backup of its metadata"),
    };
    findings.push(HealthFinding {
        code: "BACKUP_OLD".into(),
        severity: Severity::Degraded,
        what,
        affects: "everything works; losing all metadata replicas would lose every \
                  file that no backup contains"
            .into(),
        remedy: Remedy::OperatorCommand("meta backup ~/eggsfs-backup".into()),
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_is_old_after_two_days() {
        let codes = |backup_age_ms| {
            let view = ClusterView {
                backup_age_ms,
                ..ClusterView::default()
            };
            let mut findings = Vec::new();
            check(&view, &mut findings);
            findings.len()
        };
        let ages = [0, BACKUP_AGE_MS_MAX, BACKUP_AGE_MS_MAX + 1];
        assert_eq!(ages.map(codes), [0, 0, 1]);
    }
}
