//! Metrics of the registry. A request for metrics updates the gauges.

use std::collections::BTreeMap;

use eggs_admin::format::disk::show_state;
use eggs_admin::reports::status::severity_name;
use eggs_proto::StorageClass;
use eggs_proto::registry::Severity;
use eggs_registry_state::{ClusterTotals, GroupCondition, HEALTH_CODES, JobLag};

use crate::status::{AppliedState, group_state_name};

eggs_obs::metric_table! {
    /// Gauges of the cluster's state.
    pub(crate) struct RegistryMetrics {
        epoch: Gauge = "eggs_registry_map_epoch", "Version of the cluster map";
        age: FloatGauge = "eggs_registry_state_age_seconds", "For how long the applied state has been standing still";
        backup_age: FloatGauge = "eggs_registry_backup_age_seconds", "Time since the last backup of the metadata; without one, for how long the cluster has run";
        mirror_lag: FloatGauge = "eggs_registry_mirror_lag_seconds", "Age of the newest snapshot that a continuous mirror has sent, for the mirror that is furthest behind; 0 without mirrors";
        jobs: GaugeBy = "eggs_registry_scheduled_jobs_count", "Continuous mirrors and schedules of snapshots by state: mirror_current, mirror_late, schedule_current or schedule_late";
        is_leader: Gauge = "eggs_registry_is_leader", "1 if this replica leads";
        severity: Gauge = "eggs_registry_health_severity", "0 ok, 1 degraded, 2 down";
        findings: GaugeBy = "eggs_registry_health_findings", "Findings by severity";
        codes: GaugeBy = "eggs_registry_finding_severity", "Severity of each health code: 0 not found, 1 degraded, 2 down";
        damaged: GaugeBy = "eggs_registry_damaged_files_count", "Files by state: unreadable, endangered, or old_unreadable for old versions";
        scrubbed: Gauge = "eggs_registry_scrub_timestamp_seconds", "All shards were scrubbed at this time or later, seconds since 1970; 0 if never";
        disks: GaugeBy = "eggs_registry_disks_count", "Disks by state";
        slow: Gauge = "eggs_registry_slow_disks_count", "Disks found slow, set aside or not";
        groups: GaugeBy = "eggs_registry_groups_count", "Groups by condition; ok and at_risk have a leader";
        nodes: GaugeBy = "eggs_registry_nodes_count", "Server processes by whether they are heard from";
        capacity: GaugeBy = "eggs_registry_capacity_bytes", "Bytes of disks by class";
        writable: GaugeBy = "eggs_registry_writable_capacity_bytes", "Bytes of disks that take writes by class";
        available: GaugeBy = "eggs_registry_available_bytes", "Bytes that can still be written by class";
        used: GaugeBy = "eggs_registry_used_bytes", "Bytes of blocks by class";
        domains: GaugeBy = "eggs_registry_writable_domains", "Failure domains that take writes by class";
    }
}

impl RegistryMetrics {
    pub(crate) fn update_gauges(&self, seen: &AppliedState) {
        let map = &seen.shared.view.map;
        self.epoch.set(to_gauge(map.epoch.0));
        self.age.set(seen.age.as_secs_f64());
        self.backup_age
            .set(seen.shared.view.backup_age_ms as f64 / 1000.0);
        self.is_leader.set(i64::from(seen.is_leader));
        self.update_health(seen);
        self.update_data(&seen.shared.view.data.status);
        self.update_jobs(&seen.shared.view.jobs);
        self.update_groups(seen);
        let up = seen
            .shared
            .view
            .nodes
            .iter()
            .filter(|node| !node.down)
            .count();
        let by_state = [
            ("up", up),
            ("down", map.current_nodes().count().saturating_sub(up)),
        ];
        for (state, count) in by_state {
            self.nodes
                .get_or_create(&[("state", state)])
                .set(to_gauge(count as u64));
        }
        self.update_totals(&ClusterTotals::from_map(map));
        let disks = seen.shared.view.disks.iter();
        let slow = disks.filter(|condition| condition.latency.found_slow);
        self.slow.set(to_gauge(slow.count() as u64));
    }

    fn update_data(&self, data: &eggs_proto::damage::DataStatus) {
        for (state, count) in [
            ("unreadable", data.unreadable),
            ("endangered", data.endangered),
            ("old_unreadable", data.old_unreadable),
        ] {
            let gauge = self.damaged.get_or_create(&[("state", state)]);
            gauge.set(to_gauge(count));
        }
        let scrubbed = data.scrubbed.map_or(0, |time| time.0 / 1000);
        self.scrubbed.set(to_gauge(scrubbed));
    }

    fn update_jobs(&self, jobs: &[JobLag]) {
        let (schedules, mirrors): (Vec<&JobLag>, Vec<_>) =
            jobs.iter().partition(|job| !job.is_mirror);
        let lag_ms = mirrors.iter().map(|status| status.lag_ms).max();
        self.mirror_lag.set(lag_ms.unwrap_or(0) as f64 / 1000.0);
        for (all, current_state, late_state) in [
            (mirrors, "mirror_current", "mirror_late"),
            (schedules, "schedule_current", "schedule_late"),
        ] {
            let late = all.iter().filter(|job| job.is_late).count();
            for (state, count) in [(current_state, all.len() - late), (late_state, late)] {
                let gauge = self.jobs.get_or_create(&[("state", state)]);
                gauge.set(to_gauge(count as u64));
            }
        }
    }

    fn update_health(&self, seen: &AppliedState) {
        let health = seen.health();
        for severity in [Severity::Ok, Severity::Degraded, Severity::Down] {
            let those = health.findings.iter().filter(|f| f.severity == severity);
            let label = [("severity", severity_name(severity))];
            self.findings
                .get_or_create(&label)
                .set(to_gauge(those.count() as u64));
        }
        self.severity.set(severity_number(health.severity));
        for code in HEALTH_CODES {
            let findings = health.findings.iter().filter(|f| f.code == code);
            let worst = findings.map(|f| f.severity).max();
            self.codes
                .get_or_create(&[("code", code)])
                .set(severity_number(worst.unwrap_or(Severity::Ok)));
        }
    }

    fn update_groups(&self, seen: &AppliedState) {
        let mut counts: BTreeMap<GroupCondition, u64> = [
            GroupCondition::Healthy,
            GroupCondition::AtRisk,
            GroupCondition::NoLeader,
            GroupCondition::NoQuorum,
            GroupCondition::Missing,
        ]
        .map(|condition| (condition, 0))
        .into();
        for info in &seen.shared.view.map.groups {
            *counts
                .entry(GroupCondition::classify(&seen.shared.view, info))
                .or_default() += 1;
        }
        for (condition, count) in counts {
            let label = [("state", group_state_name(condition))];
            self.groups.get_or_create(&label).set(to_gauge(count));
        }
    }

    fn update_totals(&self, totals: &ClusterTotals) {
        self.disks.clear();
        for (state, count) in &totals.states {
            let label = [("state", show_state(*state))];
            self.disks
                .get_or_create(&label)
                .set(to_gauge(*count as u64));
        }
        for (class, of_class) in &totals.classes {
            let label = [("class", class_label(*class))];
            let set = |family: &eggs_obs::GaugeBy, value| {
                family.get_or_create(&label).set(to_gauge(value));
            };
            set(&self.capacity, of_class.capacity_bytes);
            set(&self.writable, of_class.writable_capacity_bytes);
            set(&self.available, of_class.available_bytes);
            set(&self.used, of_class.used_bytes);
            set(&self.domains, of_class.domains_writable as u64);
        }
    }
}

const fn severity_number(severity: Severity) -> i64 {
    match severity {
        Severity::Ok => 0,
        Severity::Degraded => 1,
        Severity::Down => 2,
    }
}

const fn class_label(class: StorageClass) -> &'static str {
    match class {
        StorageClass::Hdd => "hdd",
        StorageClass::Flash => "flash",
    }
}

fn to_gauge(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
