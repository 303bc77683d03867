//! Drops or duplicates packets, in one or both directions, and refuses connections.

use std::time::Duration;

use anyhow::Result;

use super::context::NemesisContext;
use crate::Random;
use crate::namespaces::{PacketFault, PacketRule};

/// A fault may meet no packet, for example if no connection is opened. Then another one follows.
pub(super) async fn run(context: &NemesisContext, random: &mut Random) -> Result<()> {
    for _ in 0..3 {
        if draw_fault(context, random).await? > 0 {
            break;
        }
    }
    Ok(())
}

/// Returns the number of packets that the fault has met.
async fn draw_fault(context: &NemesisContext, random: &mut Random) -> Result<u64> {
    let servers = context.processes(&["shard", "cdc", "shuckle", "blocks"])?;
    let metadata = context.processes(&["shard", "cdc", "shuckle"])?;
    let (Some(one), Some(other)) = (random.pick(&metadata), random.pick(&servers)) else {
        return Ok(0);
    };
    let (one, other) = (Some(one.clone()), Some(other.clone()).filter(|o| o != one));
    let few = PacketFault::Lost {
        permille: random.between(5, 60) as u16,
    };
    let many = PacketFault::Lost {
        permille: random.between(60, 400) as u16,
    };
    let all = PacketFault::Lost { permille: 1000 };
    let twice = PacketFault::Doubled {
        permille: random.between(50, 1000) as u16,
    };
    let befalls = |matter, from: &Option<String>, to: &Option<String>| PacketRule {
        from: from.clone(),
        to: to.clone(),
        matter,
    };
    let packets = match random.below(8) {
        0 => vec![befalls(few, &None, &None)],
        1 => vec![befalls(many, &one, &None), befalls(many, &None, &one)],
        2 => vec![befalls(all, &one, &None)],
        3 => vec![befalls(all, &None, &one)],
        4 => vec![befalls(all, &one, &other)],
        5 => vec![befalls(PacketFault::NoNewConnections, &None, &one)],
        6 => vec![befalls(twice, &None, &None)],
        _ => vec![befalls(twice, &None, &None), befalls(few, &None, &None)],
    };
    let millis = random.between(500, 7000);
    befall(context, &packets, millis).await
}

async fn befall(context: &NemesisContext, packets: &[PacketRule], millis: u64) -> Result<u64> {
    let hub = context.hub()?;
    let told: Vec<String> = packets.iter().map(tell).collect();
    let what = told.join("; ");
    let fault = context.recorder.fault(&what);
    hub.impose(packets)?;
    tokio::time::sleep(Duration::from_millis(millis)).await;
    let met = hub.lift()?;
    context.recorder.healed(fault, &what);
    context
        .recorder
        .note(&format!("{met} packets were met by: {what}"));
    Ok(met)
}

pub(super) fn tell(packets: &PacketRule) -> String {
    let what = match packets.matter {
        PacketFault::Lost { permille: 1000.. } => "all packets are lost".to_owned(),
        PacketFault::Lost { permille } => format!("{permille} of 1000 packets are lost"),
        PacketFault::Doubled { permille } => format!("{permille} of 1000 packets arrive twice"),
        PacketFault::NoNewConnections => "no new connection gets through".to_owned(),
        PacketFault::LargeLost => "large packets are lost".to_owned(),
        PacketFault::LostFromClients => "the packets of clients are lost".to_owned(),
    };
    let from = packets.from.as_ref().map(|name| format!(" from {name}"));
    let to = packets.to.as_ref().map(|name| format!(" to {name}"));
    format!(
        "{what}{}{}",
        from.unwrap_or_default(),
        to.unwrap_or_default()
    )
}
