//! The policies that apply to a directory, and all policies that are set in the cluster.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use eggs_client::{Client, ClientError, FollowLast, OptionalResult as _};
use eggs_proto::last_use::TrackedTree;
use eggs_proto::redundancy::{RedundancyPolicy, SmallFiles};
use eggs_proto::shard::{VisitCatalogs, VisitDirectories};
use eggs_proto::{DurabilityPolicy, EditPolicy, InodeId, Policy, PolicyKind, ShardId};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde::{Serialize, Serializer};
use serde_json::{Value, to_value};

use super::rows::{ReportRow, TableReport};
use super::snapshot::ScheduleReport;
use super::unused::{EXPIRY_POLICY, LAST_USE_POLICY, show_expiry};
use crate::format::show_printable;
use crate::format::size::show_size;
use crate::format::table::TextTable;
use crate::format::time::{show_day, show_span};
use crate::requests::list_inodes;

/// Most shards that are scanned concurrently.
const SHARDS_IN_FLIGHT: usize = 32;

/// The name under which the schedule of snapshots appears among the policies.
pub const SCHEDULE_POLICY: &str = "snapshots";

/// The effective policies of a directory. As JSON, it is an object with one key for each kind.
pub struct PolicyReport(Vec<EffectivePolicy>);

#[derive(Serialize)]
struct EffectivePolicy {
    #[serde(skip)]
    name: &'static str,
    text: String,
    origin: &'static str,
    /// The inode from which the policy is inherited.
    directory: Option<String>,
    /// The path of that inode, if it is known.
    path: Option<String>,
    value: Value,
    /// The form in which the dashboard sets a policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    policy: Option<Policy>,
}

impl EffectivePolicy {
    fn new(policy: Policy, dir: InodeId, set_on: Option<InodeId>) -> Self {
        let (name, text) = show_policy(&policy);
        let value = match &policy {
            Policy::Retention(policy) => to_value(policy),
            Policy::Extent(policy) => to_value(&policy.rows),
            Policy::Redundancy(policy) => to_value(policy),
            Policy::Class(policy) => to_value(policy),
            Policy::Stripe(policy) => to_value(policy),
            Policy::Age(policy) => to_value(policy),
            Policy::Edit(_) | Policy::Durability(_) => to_value(&text),
            Policy::Inline(policy) => to_value(policy),
        };
        Self {
            name,
            text,
            origin: match set_on {
                Some(at) if at == dir => "set here",
                Some(_) => "inherited",
                None => "default",
            },
            directory: set_on.filter(|at| *at != dir).map(|at| at.to_string()),
            path: None,
            value: value.expect("policies have no maps"),
            policy: Some(policy),
        }
    }
}

impl PolicyReport {
    /// Finds the policies of a directory, and the directories that set them.
    pub async fn fetch(client: &Client, dir: InodeId) -> Result<Self, ClientError> {
        let set = client.policies(dir).await?;
        let origins = client.policy_origins(dir).await?;
        let mut report = Vec::new();
        for policy in set.all() {
            let set_on = origins.get(&policy.kind()).copied();
            if policy.kind() != PolicyKind::Extent {
                report.push(EffectivePolicy::new(policy, dir, set_on));
                continue;
            }
            // One of these two is set, and the other follows from it.
            let redundancy = set.redundancy.clone().unwrap_or(RedundancyPolicy::Survive {
                losses: Some(set.promise()),
                small_files: SmallFiles::Compact,
            });
            let mut pair = [
                Policy::Redundancy(redundancy),
                Policy::Extent(set.extent.clone()),
            ]
            .map(|policy| EffectivePolicy::new(policy, dir, set_on));
            pair[0].text = set.describe_redundancy();
            let (derived, origin) = match set.redundancy {
                Some(RedundancyPolicy::Survive { .. }) => (1, "chosen by EggsFS"),
                Some(RedundancyPolicy::Listed { .. }) | None => (0, "follows from extent"),
            };
            (pair[derived].origin, pair[derived].directory) = (origin, None);
            report.extend(pair);
        }
        if let Some(tree) = client.tracking_of(dir).await? {
            let (is_own, rows) = (tree.dir == dir, show_tracking(tree));
            report.extend(rows.map(|(name, text)| EffectivePolicy {
                name,
                text,
                origin: if is_own { "set here" } else { "inherited" },
                directory: (!is_own).then(|| tree.dir.to_string()),
                path: None,
                value: to_value(tree.policy).expect("a policy has no maps"),
                policy: None,
            }));
        }
        Ok(Self(report))
    }

    /// Adds the schedule of snapshots, if the directory has one. It is never inherited.
    pub async fn add_schedule(&mut self, client: &Client, dir: InodeId) -> Result<(), ClientError> {
        if dir.is_read_only() {
            return Ok(());
        }
        let schedule = ScheduleReport::fetch(client, dir).await?;
        self.0.extend(schedule.map(|schedule| EffectivePolicy {
            name: SCHEDULE_POLICY,
            text: schedule.to_string(),
            origin: "set here",
            directory: None,
            path: None,
            value: to_value(schedule).expect("a schedule has no maps"),
            policy: None,
        }));
        Ok(())
    }

    /// Adds the paths of the origins that are ancestors of `path`. Others keep only their inode.
    pub async fn name_origins(&mut self, client: &Client, path: &Path) {
        for above in path.ancestors().skip(1).filter(|above| !above.is_empty()) {
            let found = client.resolve(above.as_os_str().as_bytes(), FollowLast::Yes);
            let inode = found.await.ok().map(|found| found.inode.to_string());
            for policy in &mut self.0 {
                if inode.is_some() && policy.directory == inode {
                    policy.path = Some(above.display().to_string());
                }
            }
        }
    }
}

impl Serialize for PolicyReport {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|policy| (policy.name, policy)))
    }
}

impl Display for PolicyReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = TextTable::new("||");
        for policy in &self.0 {
            let above = policy.path.as_ref().or(policy.directory.as_ref());
            let origin = above.map_or(policy.origin.into(), |above| format!("set on {above}"));
            table.add_row(&[&policy.name, &policy.text, &origin]);
        }
        table.fmt(f)
    }
}

/// A policy that is set on a directory.
#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct AssignedPolicy {
    path: String,
    kind: &'static str,
    text: String,
}

impl ReportRow for AssignedPolicy {
    const TITLES: &str = "||";

    fn add_to(&self, table: &mut TextTable) {
        table.add_row(&[&self.path, &self.kind, &self.text]);
    }
}

/// Reads every directory of the cluster, and lists its policies. Calls `on_shard` after each shard.
pub async fn list_policies(
    client: &Client,
    on_shard: impl Fn(),
) -> Result<TableReport<AssignedPolicy>, ClientError> {
    let shards = stream::iter(ShardId::all()).map(|shard| scan_shard(client, shard));
    let shards = shards.buffer_unordered(SHARDS_IN_FLIGHT);
    let mut all = shards.inspect(|_| on_shard()).try_concat().await?;
    for tree in client.tracked_trees().await? {
        all.entry(tree.dir).or_default().extend(show_tracking(tree));
    }
    let dirs: Vec<InodeId> = all.keys().copied().collect();
    let mut rows = Vec::new();
    for (dir, path) in client.directory_paths(&dirs).await? {
        for (kind, text) in all[&dir].iter().cloned() {
            let path = show_printable(&path);
            rows.push(AssignedPolicy { path, kind, text });
        }
    }
    rows.sort();
    Ok(TableReport(rows))
}

/// The names and values of the policies of each directory.
type OwnPolicies = BTreeMap<InodeId, Vec<(&'static str, String)>>;

async fn scan_shard(client: &Client, shard: ShardId) -> Result<OwnPolicies, ClientError> {
    let query = |after, limit| VisitDirectories { after, limit };
    let (mut dirs, mut found) = (list_inodes(client, shard, query), OwnPolicies::new());
    while let Some(dir) = dirs.try_next().await? {
        let info = client.directory_info(dir).await.if_found()?;
        if let Some(info) = info.filter(|info| !info.policies.is_empty()) {
            found.insert(dir, info.policies.iter().map(show_policy).collect());
        }
    }
    let query = |after, limit| VisitCatalogs { after, limit };
    let mut trees = list_inodes(client, shard, query);
    while let Some(tree) = trees.try_next().await? {
        if let Some(schedule) = ScheduleReport::fetch(client, tree)
            .await
            .if_found()?
            .flatten()
        {
            let shown = (SCHEDULE_POLICY, schedule.to_string());
            found.entry(tree).or_default().push(shown);
        }
    }
    Ok(found)
}

/// Names and values of the policies on use.
fn show_tracking(tree: TrackedTree) -> impl Iterator<Item = (&'static str, String)> {
    let kept = (
        LAST_USE_POLICY,
        format!("kept since {}", show_day(tree.began)),
    );
    let expiry = (tree.policy.expiry).map(|expiry| (EXPIRY_POLICY, show_expiry(expiry)));
    [kept].into_iter().chain(expiry)
}

/// Name and value of a policy.
pub fn show_policy(policy: &Policy) -> (&'static str, String) {
    match policy {
        Policy::Retention(policy) => {
            let keep = policy.keep_ms.map_or("forever".to_owned(), show_span);
            let versions = policy
                .keep_versions
                .map(|n| format!(", at most {n} versions"));
            let mut text = format!("keep {keep}{}", versions.unwrap_or_default());
            if policy.versioned {
                text += ", S3 versions until they are deleted";
            }
            ("retention", text)
        }
        Policy::Extent(policy) => {
            let rows = policy.rows.iter();
            let rows =
                rows.map(|row| format!("{}={}", show_size(row.extent_bytes_max), row.scheme));
            ("extent", rows.collect::<Vec<_>>().join(","))
        }
        Policy::Redundancy(RedundancyPolicy::Listed { schemes, domains }) => {
            let (_, rows) = show_policy(&Policy::Extent(schemes.clone()));
            ("redundancy", format!("{rows} over {domains} hosts"))
        }
        Policy::Redundancy(RedundancyPolicy::Survive {
            losses,
            small_files,
        }) => {
            let text = losses.map_or("by the size of the cluster".to_owned(), |losses| {
                format!("survive the loss of {losses}")
            });
            match small_files {
                SmallFiles::Fast => ("redundancy", text),
                SmallFiles::Compact => ("redundancy", format!("{text}, compact small files")),
            }
        }
        Policy::Class(policy) => {
            let max = show_size(policy.flash_bytes_max);
            ("class", format!("flash up to {max}, then HDD"))
        }
        Policy::Stripe(policy) => ("stripe", show_size(policy.stripe_bytes.into())),
        Policy::Age(policy) => (
            "hdd",
            policy.hdd_after_ms.map_or("not by age".to_owned(), |ms| {
                format!("after {}", show_span(ms))
            }),
        ),
        Policy::Edit(EditPolicy::Off) => ("edit", "off".to_owned()),
        Policy::Edit(EditPolicy::Append) => ("edit", "append".to_owned()),
        Policy::Edit(EditPolicy::On) => ("edit", "on".to_owned()),
        Policy::Durability(DurabilityPolicy::Close) => ("durability", "close".to_owned()),
        Policy::Durability(DurabilityPolicy::Fsync) => ("durability", "fsync".to_owned()),
        Policy::Inline(policy) => (
            "inline",
            format!("up to {}", show_size(policy.inline_bytes_max.into())),
        ),
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InlinePolicy, InodeKind};

    use super::*;

    #[test]
    fn report_names_the_origin_of_a_policy() {
        let above = InodeId::new(InodeKind::Directory, ShardId(1), 2);
        let policy = Policy::Inline(InlinePolicy {
            inline_bytes_max: 100,
        });
        for (set_on, path, text, origin) in [
            (Some(above), Some("/a"), "set on /a", "inherited"),
            (Some(above), None, "0x08000000000201", "inherited"),
            (Some(InodeId::ROOT), None, "set here", "set here"),
            (None, None, "default", "default"),
        ] {
            let mut one = EffectivePolicy::new(policy.clone(), InodeId::ROOT, set_on);
            one.path = path.map(String::from);
            let report = PolicyReport(vec![one]);
            assert!(report.to_string().trim_end().ends_with(text), "{report}");
            assert_eq!(to_value(&report).unwrap()["inline"]["origin"], origin);
        }
    }

    #[test]
    fn the_defaults_are_shown_in_words() {
        let shown: Vec<String> = eggs_proto::PolicySet::default()
            .all()
            .iter()
            .map(|policy| format!("{}: {}", show_policy(policy).0, show_policy(policy).1))
            .collect();
        assert_eq!(
            shown,
            [
                "retention: keep 1d",
                "extent: 64K=1+4,1M=4+4,20M=10+4",
                "class: flash up to 1M, then HDD",
                "stripe: 20M",
                "inline: up to 4K",
                "hdd: not by age",
                "edit: append",
                "durability: close",
            ]
        );
    }
}
