//! The verb `eggscli policy list|get|set|clear`.

use std::ffi::{OsStr, OsString};

use clap::builder::{PossibleValuesParser, TypedValueParser};
use eggs_admin::ErrorContext as _;
use eggs_admin::format::time::show_span;
use eggs_admin::redundancy::fit_policy;
use eggs_admin::reports::policy::{PolicyReport, SCHEDULE_POLICY, list_policies};
use eggs_admin::reports::unused::{EXPIRY_POLICY, LAST_USE_POLICY};
use eggs_client::PathContext as _;
use eggs_proto::last_use::UsePolicy;
use eggs_proto::redundancy::{Losses, RedundancyPolicy, SmallFiles};
use eggs_proto::registry::{ReportScheduledJob, ScheduledJob, ScheduledJobKind};
use eggs_proto::snapshot::{SCHEDULE_MS_MIN, SNAPSHOTS_MAX, SnapshotSchedule, ThinnedSchedule};
use eggs_proto::units::{parse_size, parse_span};
use eggs_proto::{
    AgePolicy, ClassPolicy, DurabilityPolicy, EditPolicy, ExtentPolicy, ExtentRow, InlinePolicy,
    Policy, PolicyKind, RetentionPolicy, SHARD_COUNT, Scheme, StripePolicy,
};

use super::snapshot::resolve_tree;
use super::unused::{self, ExpiryArgs};
use crate::args::SecretUse;
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::kept_periods::{PeriodArgs, count_parser};
use crate::operate::values::run_mode;
use crate::output::VerbResult;
use crate::progress::count_bar;

/// Show or change how a directory stores its files, how long it keeps old versions, and when it
/// gets snapshots.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum PolicyVerb {
    /// List the policies that are set on any directory. This reads all directories.
    List,
    /// Show the effective policies of a directory, and where each is set.
    Get {
        /// The directory.
        path: OsString,
    },
    /// Set a policy for a directory and everything below it.
    Set {
        /// The directory.
        path: OsString,
        #[command(subcommand)]
        policy: PolicySetting,
        /// Set an extent or redundancy policy even if files could not be written while a host is
        /// down.
        #[arg(long, global = true)]
        yes: bool,
    },
    /// Remove a policy from a directory, which then inherits it from its parent. Shortening the
    /// retention needs the cluster secret.
    Clear {
        /// The directory.
        path: OsString,
        /// The policy to remove. `policy set --help` describes each.
        #[arg(value_parser = one_of(KINDS))]
        kind: SettingKind,
    },
}

/// A policy of a shard, the schedule in the catalog of the directory, or a policy of the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SettingKind {
    Policy(PolicyKind),
    Schedule,
    LastUse,
    Expiry,
}

const KINDS: &[(&str, SettingKind)] = &[
    ("retention", SettingKind::Policy(PolicyKind::Retention)),
    ("redundancy", SettingKind::Policy(PolicyKind::Extent)),
    ("extent", SettingKind::Policy(PolicyKind::Extent)),
    ("class", SettingKind::Policy(PolicyKind::Class)),
    ("stripe", SettingKind::Policy(PolicyKind::Stripe)),
    ("inline", SettingKind::Policy(PolicyKind::Inline)),
    ("hdd", SettingKind::Policy(PolicyKind::Age)),
    ("edit", SettingKind::Policy(PolicyKind::Edit)),
    ("durability", SettingKind::Policy(PolicyKind::Durability)),
    (SCHEDULE_POLICY, SettingKind::Schedule),
    (LAST_USE_POLICY, SettingKind::LastUse),
    (EXPIRY_POLICY, SettingKind::Expiry),
];
const EDIT_STATES: &[(&str, EditPolicy)] = &[
    ("off", EditPolicy::Off),
    ("append", EditPolicy::Append),
    ("on", EditPolicy::On),
];
const SMALL_FILES: &[(&str, SmallFiles)] =
    &[("fast", SmallFiles::Fast), ("compact", SmallFiles::Compact)];
const DURABILITIES: &[(&str, DurabilityPolicy)] = &[
    ("close", DurabilityPolicy::Close),
    ("fsync", DurabilityPolicy::Fsync),
];

#[derive(Debug, clap::Subcommand)]
pub(crate) enum PolicySetting {
    #[command(flatten)]
    Policy(PolicyValue),
    /// Take snapshots of this directory regularly. Subdirectories do not inherit this policy,
    /// because the snapshots include them.
    #[command(group = clap::ArgGroup::new("rules").multiple(true).required(true))]
    Snapshots {
        /// The time between two snapshots, such as 15m, 1h or 1d.
        #[arg(long, value_name = "DURATION", value_parser = parse_interval)]
        every: u64,
        /// Keep the newest COUNT scheduled snapshots, by default one. Those that no --keep option
        /// keeps are deleted. Other snapshots do not count.
        #[arg(long, value_name = "COUNT", group = "rules", value_parser = count_parser())]
        keep: Option<u16>,
        #[command(flatten)]
        periods: PeriodArgs,
    },
    /// Keep the day on which each file was last used, for `stat` and `du --unused`. This needs the
    /// cluster secret.
    LastUse,
    /// Turn unused files into old versions, which stay for at least 14 days. This includes
    /// `last-use`, and needs the cluster secret.
    Expiry(ExpiryArgs),
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum PolicyValue {
    /// How long old versions are kept. Shortening the retention needs the cluster secret.
    Retention {
        /// How long to keep a version after its removal or replacement, such as 10s, 5m, 12h, 30d
        /// or `forever`.
        #[arg(long, value_parser = parse_period, default_value = "forever")]
        keep: PolicyPeriod,
        /// Maximum number of old versions of each name.
        #[arg(long)]
        versions: Option<u32>,
    },
    /// Which losses files survive. EggsFS chooses the erasure schemes for them. Without options,
    /// that depends on the number of hosts. This replaces an `extent` policy.
    Redundancy {
        /// The number of hosts (failure domains) that may be lost together.
        #[arg(long, value_name = "COUNT")]
        hosts: Option<u8>,
        /// The number of disks that may be lost besides.
        #[arg(long, value_name = "COUNT")]
        disks: Option<u8>,
        /// `fast`: one request reads a file of up to 1M. `compact`: it takes less space.
        #[arg(long, value_parser = one_of(SMALL_FILES), default_value = "fast")]
        small_files: SmallFiles,
    },
    /// The erasure scheme for each extent size. This replaces a `redundancy` policy.
    Extent {
        /// Rows of MAXIMUM_SIZE=DATA+PARITY, such as 64K=1+4,1M=4+4,20M=10+4.
        #[arg(value_parser = parse_rows)]
        rows: ExtentPolicy,
    },
    /// Which extents are stored on flash, and which on hard disks.
    Class {
        /// The largest extent to store on flash, such as 1M.
        #[arg(value_parser = parse_size)]
        flash_max: u64,
    },
    /// When files move from flash to hard disks.
    Hdd {
        /// The age of a file at which it moves, such as 12h, 30d or `never`.
        #[arg(long, value_name = "DURATION", value_parser = parse_age)]
        after: PolicyPeriod,
    },
    /// How programs may change existing files through a mount.
    Edit {
        /// `off`: only replace whole files. `append` (the default): also append to them. `on`: also
        /// overwrite stored bytes.
        #[arg(value_parser = one_of(EDIT_STATES))]
        state: EditPolicy,
    },
    /// When FUSE mounts make new files and changes of names durable.
    Durability {
        /// `close` (the default): before close, unlink or rename returns. `fsync`: shortly
        /// afterwards, and before fsync returns. That is faster, but a crash of the client's host
        /// can lose the last changes.
        #[arg(value_parser = one_of(DURABILITIES))]
        at: DurabilityPolicy,
    },
    /// The number of data bytes in one stripe.
    Stripe {
        /// A size such as 1M.
        #[arg(value_parser = parse_small_size)]
        size: u32,
    },
    /// The largest file that is stored in the metadata instead of in blocks.
    Inline {
        /// A size such as 4K.
        #[arg(value_parser = parse_small_size)]
        size: u32,
    },
}

/// Milliseconds; `None` is unlimited. The alias keeps clap from making the argument optional.
type PolicyPeriod = Option<u64>;

impl PolicyVerb {
    pub(super) const fn secret_use(&self) -> SecretUse {
        match self {
            Self::Set { policy, .. } => match policy {
                PolicySetting::Expiry(args) if args.dry_run => SecretUse::Unused,
                PolicySetting::LastUse | PolicySetting::Expiry(_) => SecretUse::Required,
                PolicySetting::Policy(PolicyValue::Retention { .. })
                | PolicySetting::Snapshots { .. } => SecretUse::Optional,
                PolicySetting::Policy(_) => SecretUse::Unused,
            },
            Self::Clear { kind, .. } => match kind {
                SettingKind::LastUse | SettingKind::Expiry => SecretUse::Required,
                SettingKind::Policy(PolicyKind::Retention) | SettingKind::Schedule => {
                    SecretUse::Optional
                }
                SettingKind::Policy(_) => SecretUse::Unused,
            },
            Self::List | Self::Get { .. } => SecretUse::Unused,
        }
    }
}

pub(super) async fn run(context: &VerbContext, verb: PolicyVerb) -> VerbResult {
    let client = &context.client;
    match verb {
        PolicyVerb::List => {
            let bar = count_bar("shards", SHARD_COUNT as u64);
            let report = list_policies(client, move || bar.inc(1)).await;
            context.format.print(&report.context("list the policies")?)
        }
        PolicyVerb::Get { path } => {
            let action = "show the policies of";
            let dir = context.resolve_directory(&path, action).await?;
            let report = PolicyReport::fetch(client, dir.inode).await;
            let mut report = report.with_path(action, &path)?;
            let added = report.add_schedule(client, dir.inode).await;
            added.with_path(action, &path)?;
            report.name_origins(client, path.as_ref()).await;
            context.format.print(&report)
        }
        PolicyVerb::Set {
            path,
            policy:
                PolicySetting::Snapshots {
                    every: every_ms,
                    keep,
                    periods,
                },
            ..
        } => {
            let (keep, periods) = (keep.map_or(1, u32::from), periods.to_periods());
            let schedule = SnapshotSchedule { every_ms, keep };
            set_schedule(context, &path, Some(ThinnedSchedule { schedule, periods })).await
        }
        PolicyVerb::Clear {
            path,
            kind: SettingKind::Schedule,
        } => set_schedule(context, &path, None).await,
        PolicyVerb::Set {
            path,
            policy: PolicySetting::LastUse,
            ..
        } => unused::change_policy(context, &path, |own| Some(own.unwrap_or_default())).await,
        PolicyVerb::Set {
            path,
            policy: PolicySetting::Expiry(args),
            ..
        } => unused::set_expiry(context, &path, args).await,
        PolicyVerb::Clear {
            path,
            kind: SettingKind::LastUse,
        } => unused::change_policy(context, &path, |_| None).await,
        PolicyVerb::Clear {
            path,
            kind: SettingKind::Expiry,
        } => unused::change_policy(context, &path, |own| own.and(Some(UsePolicy::default()))).await,
        PolicyVerb::Set {
            path,
            policy: PolicySetting::Policy(policy),
            yes,
        } => {
            let policy = Policy::from(policy);
            let invalid = |why| VerbFailure::usage(format!("cannot set this policy: {why}"));
            policy.validate().map_err(invalid)?;
            let dir = context.resolve_directory(&path, "set a policy of").await?;
            let policy = fit_policy(client, policy, run_mode(yes)).await?;
            let is_fitted = matches!(policy, Policy::Redundancy(_));
            let set = client.set_policy(dir.inode, policy).await;
            set.with_path("set a policy of", &path)?;
            if is_fitted && let Ok(policies) = client.policies(dir.inode).await {
                let words = policies.describe_redundancy();
                eprintln!("eggscli: on the hosts of this cluster, new {words}");
            }
            wait_for_clients().await
        }
        PolicyVerb::Clear {
            path,
            kind: SettingKind::Policy(kind),
        } => {
            let dir = context
                .resolve_directory(&path, "clear a policy of")
                .await?;
            let cleared = client.clear_policy(dir.inode, kind).await;
            cleared.with_path("clear a policy of", path)?;
            wait_for_clients().await
        }
    }
}

/// Returns when all clients follow a new policy, so that the next command of a script does.
async fn wait_for_clients() -> VerbResult {
    tokio::time::sleep(eggs_client::POLICY_LIFETIME).await;
    Ok(ExitStatus::Fine)
}

async fn set_schedule(
    context: &VerbContext,
    path: &OsStr,
    schedule: Option<ThinnedSchedule>,
) -> VerbResult {
    if schedule.is_some_and(|it| !it.is_valid()) {
        let most = SNAPSHOTS_MAX - 1;
        let advice = format!("a schedule keeps at most {most} snapshots; lower the --keep options");
        return Err(VerbFailure::usage(advice));
    }
    let (client, action) = (&context.client, "change the schedule of");
    let tree = resolve_tree(context, path, action).await?;
    let set = client.schedule_snapshots(tree, schedule).await;
    set.with_path(action, path)?;
    if schedule.is_none() {
        let kind = ScheduledJobKind::Schedule;
        let (job, progress) = (ScheduledJob { tree, kind }, None);
        // Health stops expecting snapshots. If this request fails, the collector sends it later.
        let _ = client
            .call_registry(ReportScheduledJob { job, progress })
            .await;
    }
    Ok(ExitStatus::Fine)
}

impl From<PolicyValue> for Policy {
    fn from(value: PolicyValue) -> Self {
        match value {
            PolicyValue::Retention { keep, versions } => Self::Retention(RetentionPolicy {
                keep_ms: keep,
                keep_versions: versions,
                versioned: false,
            }),
            PolicyValue::Extent { rows } => Self::Extent(rows),
            PolicyValue::Redundancy {
                hosts,
                disks,
                small_files,
            } => {
                let losses = hosts.or(disks).map(|_| Losses {
                    domains: hosts.unwrap_or(0),
                    disks: disks.unwrap_or(0),
                });
                Self::Redundancy(RedundancyPolicy::Survive {
                    losses,
                    small_files,
                })
            }
            PolicyValue::Class { flash_max } => Self::Class(ClassPolicy {
                flash_bytes_max: flash_max,
            }),
            PolicyValue::Hdd { after } => Self::Age(AgePolicy {
                hdd_after_ms: after,
            }),
            PolicyValue::Edit { state } => Self::Edit(state),
            PolicyValue::Durability { at } => Self::Durability(at),
            PolicyValue::Stripe { size } => Self::Stripe(StripePolicy { stripe_bytes: size }),
            PolicyValue::Inline { size } => Self::Inline(InlinePolicy {
                inline_bytes_max: size,
            }),
        }
    }
}

/// Parses one of the names in a table. The protocol's enums cannot derive clap's traits.
fn one_of<T: Copy + Send + Sync>(table: &'static [(&str, T)]) -> impl TypedValueParser<Value = T> {
    PossibleValuesParser::new(table.iter().map(|(name, _)| *name)).map(move |text| {
        let row = table.iter().find(|(name, _)| *name == text);
        row.expect("clap has checked the name").1
    })
}

fn parse_rows(text: &str) -> Result<ExtentPolicy, String> {
    let rows = text.split(',').map(parse_row).collect::<Result<_, _>>()?;
    let policy = ExtentPolicy { rows };
    let checked = Policy::Extent(policy.clone()).validate();
    checked.map(|()| policy).map_err(|error| error.to_string())
}

fn parse_row(text: &str) -> Result<ExtentRow, String> {
    let bad = || format!("'{text}' is not a row such as 1M=4+4");
    let (size, scheme) = text.split_once('=').ok_or_else(bad)?;
    let (data, parity) = scheme.split_once('+').ok_or_else(bad)?;
    Ok(ExtentRow {
        extent_bytes_max: parse_size(size)?,
        scheme: Scheme {
            data: data.parse().map_err(|_| bad())?,
            parity: parity.parse().map_err(|_| bad())?,
        },
    })
}

fn parse_period(text: &str) -> Result<PolicyPeriod, String> {
    (text != "forever").then(|| parse_span(text)).transpose()
}

fn parse_interval(text: &str) -> Result<u64, String> {
    let ms = Some(parse_span(text)?).filter(|ms| *ms >= SCHEDULE_MS_MIN);
    ms.ok_or_else(|| format!("the shortest period is {}", show_span(SCHEDULE_MS_MIN)))
}

fn parse_age(text: &str) -> Result<PolicyPeriod, String> {
    parse_period(if text == "never" { "forever" } else { text })
}

fn parse_small_size(text: &str) -> Result<u32, String> {
    u32::try_from(parse_size(text)?).map_err(|_| "the size is too large".into())
}

#[cfg(test)]
mod tests {
    use eggs_admin::reports::policy::show_policy;

    use super::*;

    #[test]
    fn extent_rows_parse_as_printed() {
        let text = "64K=1+4,1M=4+4,20M=10+4";
        let policy = Policy::Extent(parse_rows(text).unwrap());
        assert_eq!(show_policy(&policy), ("extent", text.to_owned()));
        for bad in ["", "1M", "1M=4", "1M=0+4", "1M=4+4,64K=1+4", "1M=17+4"] {
            assert!(parse_rows(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn clear_accepts_each_name_that_get_prints() {
        for policy in eggs_proto::PolicySet::default().all() {
            assert!(KINDS.contains(&(show_policy(&policy).0, SettingKind::Policy(policy.kind()))));
        }
    }

    #[test]
    fn set_parses_period_and_number_of_versions() {
        #[derive(clap::Args)]
        struct SetArgs {
            #[command(subcommand)]
            policy: PolicyValue,
        }
        let line = format!("{} --keep 10s --versions 3", KINDS[0].0);
        let SetArgs { policy } = crate::tests::parse_args(&line).unwrap();
        assert_eq!(
            show_policy(&policy.into()).1,
            "keep 10s, at most 3 versions"
        );
    }
}
