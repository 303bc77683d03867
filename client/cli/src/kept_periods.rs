//! The options by which mirrors and schedules keep older snapshots.

use clap::builder::TypedValueParser;
use eggs_proto::snapshot::{KeptPeriods, SNAPSHOTS_MAX};

/// The command that has these options declares their group, `rules`.
#[derive(Debug, clap::Args)]
pub(crate) struct PeriodArgs {
    /// Keep the first snapshot of each of the last COUNT hours that have one.
    #[arg(long, value_name = "COUNT", group = "rules", value_parser = count_parser())]
    keep_hourly: Option<u16>,
    /// Keep the first snapshot of each of the last COUNT days that have one.
    #[arg(long, value_name = "COUNT", group = "rules", value_parser = count_parser())]
    keep_daily: Option<u16>,
    /// Keep the first snapshot of each of the last COUNT weeks that have one.
    #[arg(long, value_name = "COUNT", group = "rules", value_parser = count_parser())]
    keep_weekly: Option<u16>,
    /// Keep the first snapshot of each of the last COUNT months that have one.
    #[arg(long, value_name = "COUNT", group = "rules", value_parser = count_parser())]
    keep_monthly: Option<u16>,
}

impl PeriodArgs {
    pub(crate) fn to_periods(&self) -> KeptPeriods {
        KeptPeriods {
            hourly: self.keep_hourly.unwrap_or(0),
            daily: self.keep_daily.unwrap_or(0),
            weekly: self.keep_weekly.unwrap_or(0),
            monthly: self.keep_monthly.unwrap_or(0),
        }
    }
}

/// Parses a number of snapshots to keep.
pub(crate) fn count_parser() -> impl TypedValueParser<Value = u16> {
    clap::value_parser!(u16).range(1..SNAPSHOTS_MAX as i64)
}
