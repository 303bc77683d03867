//! `disk`: lists disks, and sets their states.

use std::collections::BTreeMap;

use eggs_proto::registry::{DiskCondition, Latency, SetServiceState};
use eggs_proto::{BlockServiceId, BlockServiceInfo, ClusterMap, ServiceState};
use serde_json::{Value, json};

use super::args::DiskVerb;
use super::{drain, status};
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::disk::{show_p95, show_reason, show_state};
use crate::format::size::show_size;
use crate::format::table::{ColumnAlign, lines};
use crate::output::{OutputFormat, VerbOutput};

/// Facts about disks that the cluster map lacks.
type DiskConditions = BTreeMap<BlockServiceId, DiskCondition>;

pub(crate) async fn run(context: &VerbContext, verb: DiskVerb) -> Result<ExitStatus, VerbFailure> {
    match verb {
        DiskVerb::List => list(context).await,
        DiskVerb::Set { service, state, .. } => {
            set_state(context, service, state).await?;
            told(context, service, state)
        }
        DiskVerb::Drain {
            services,
            force,
            wait,
            ..
        } => {
            let options = drain::DrainOptions {
                caution: force.into(),
                patience: wait.into(),
            };
            drain::run(context, &services, options).await
        }
    }
}

async fn list(context: &VerbContext) -> Result<ExitStatus, VerbFailure> {
    let map = context.client.refresh_map().await;
    let map = map.map_err(|error| VerbFailure::remote("ask", "the registry", &error))?;
    let conditions = conditions(context).await;
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => {
            let disk = |info| disk_json(info, &conditions);
            output.json(&map.services.iter().map(disk).collect())?;
        }
        OutputFormat::Text => output.lines(&table(&map, &conditions))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

/// Fetches these facts. Empty if the registry does not answer.
async fn conditions(context: &VerbContext) -> DiskConditions {
    let disks = context.client.disk_conditions().await.unwrap_or_default();
    let by_service = disks.into_iter().map(|disk| (disk.pace.service, disk));
    by_service.collect()
}

fn disk_json(info: &BlockServiceInfo, conditions: &DiskConditions) -> Value {
    let mut all = status::service_json(info);
    if let (Some(condition), Value::Object(fields)) = (conditions.get(&info.service), &mut all) {
        let latency = |of: Latency| {
            json!({
                "count": of.count,
                "p50_us": of.p50_us,
                "p95_us": of.p95_us,
                "p99_us": of.p99_us,
            })
        };
        fields.insert("io_errors".into(), json!(condition.io_errors));
        fields.insert("reason".into(), json!(condition.reason.map(show_reason)));
        fields.insert("reads".into(), latency(condition.pace.reads));
        fields.insert("writes".into(), latency(condition.pace.writes));
    }
    all
}

fn table(map: &ClusterMap, conditions: &DiskConditions) -> Vec<String> {
    let heading = [
        "BLOCK SERVICE",
        "PROCESS",
        "DOMAIN",
        "CLASS",
        "STATE",
        "USED",
        "AVAILABLE",
        "BLOCKS",
        "ERRORS",
        "READ P95",
        "WRITE P95",
    ];
    let row = |info: &BlockServiceInfo| {
        let condition = conditions.get(&info.service);
        let reason = condition.and_then(|condition| condition.reason);
        let state = show_state(info.state);
        vec![
            info.service.to_string(),
            info.node.to_string(),
            info.domain.to_string(),
            info.class.to_string(),
            reason.map_or(state.to_owned(), |why| {
                format!("{state} ({})", show_reason(why))
            }),
            show_size(info.used_bytes),
            show_size(info.available_bytes),
            info.blocks.to_string(),
            condition.map_or("-".to_owned(), |condition| condition.io_errors.to_string()),
            condition.map_or("-".to_owned(), |condition| show_p95(condition.pace.reads)),
            condition.map_or("-".to_owned(), |condition| show_p95(condition.pace.writes)),
        ]
    };
    let mut sorted: Vec<&BlockServiceInfo> = map.services.iter().collect();
    sorted.sort_by_key(|info| (info.domain, info.class, info.service));
    let heading = heading.map(String::from).to_vec();
    let rows: Vec<Vec<String>> = std::iter::once(heading)
        .chain(sorted.into_iter().map(row))
        .collect();
    let (left, right) = (ColumnAlign::Left, ColumnAlign::Right);
    let columns = [
        left, left, left, left, left, right, right, right, right, right, right,
    ];
    lines(&columns, &rows)
}

/// Sets the state of a disk.
pub(crate) async fn set_state(
    context: &VerbContext,
    service: BlockServiceId,
    state: ServiceState,
) -> Result<(), VerbFailure> {
    let request = SetServiceState { service, state };
    let failed = |error| VerbFailure::remote("set the state of", format!("disk {service}"), &error);
    context.client.registry(request).await.map_err(failed)
}

fn told(
    context: &VerbContext,
    service: BlockServiceId,
    state: ServiceState,
) -> Result<ExitStatus, VerbFailure> {
    let mut output = VerbOutput::new();
    let state = show_state(state);
    match context.format {
        OutputFormat::Json => {
            output.json(&json!({ "service": service.to_string(), "state": state }))?
        }
        OutputFormat::Text => output.line(format!("disk {service} is {state}"))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}
