//! Breaks up to four failure domains at once: the parity of the default policy.
//!
//! **Invariant:** all faults hit the same four domains, chosen by the seed. So no block loses more
//! than four parts, including earlier bit rot.

use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::Signal;

use super::context::NemesisContext;
use super::system::ENOSPC;
use super::{pause, rot};
use crate::Random;
use crate::interpose::ProcessFaults;

#[derive(Clone, Copy, Debug)]
enum DomainFault {
    Down,
    Paused,
    Full,
    Rotten,
}

const WAYS: [DomainFault; 4] = [
    DomainFault::Down,
    DomainFault::Paused,
    DomainFault::Full,
    DomainFault::Rotten,
];

/// Breaks several of the chosen domains at once, each in its own way.
pub(super) async fn run(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let mut victims = Vec::new();
    let mut weak = context.weak_domains()?;
    for _ in 0..random.between(1, weak.len() as u64 + 1) {
        let name = weak.remove(random.below(weak.len()));
        victims.push((name, *random.pick(&WAYS).unwrap_or(&DomainFault::Down)));
    }
    let time = Duration::from_millis(random.between(1500, 6000));
    let told: Vec<String> = victims
        .iter()
        .map(|(name, way)| format!("{name} {way:?}").to_lowercase())
        .collect();
    let what = format!("{} for {} ms", told.join(", "), time.as_millis());
    let fault = context.recorder.fault(&what);
    for (name, way) in &victims {
        match way {
            DomainFault::Down => eggsrun(context, "kill", name).await?,
            DomainFault::Paused => drop(context.signal(name, Signal::STOP)),
            DomainFault::Full => full(context, name, ENOSPC)?,
            DomainFault::Rotten => rot::of_domains(context, random, std::slice::from_ref(name)),
        }
    }
    tokio::time::sleep(time).await;
    for (name, way) in &victims {
        match way {
            DomainFault::Down => eggsrun(context, "start", name).await?,
            DomainFault::Paused => drop(context.signal(name, Signal::CONT)),
            DomainFault::Full => full(context, name, 0)?,
            DomainFault::Rotten => {} // stays
        }
    }
    context.recorder.healed(fault, &what);
    Ok(())
}

/// Pauses one failure domain. Its connections stay open.
pub(super) async fn still(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let names = context.processes(&["blocks"])?;
    let victim = random.pick(&names).cloned().into_iter();
    let time = Duration::from_millis(random.between(2000, 6000));
    pause::pause(context, &victim.collect::<Vec<_>>(), time).await
}

async fn eggsrun(context: &NemesisContext, verb: &'static str, name: &str) -> Result<()> {
    let (cluster, name) = (context.cluster.clone(), name.to_owned());
    let typed = tokio::task::spawn_blocking(move || cluster.eggsrun(&[verb, &name])?.ok());
    typed.await.context("wait for a command")?.map(drop)
}

fn full(context: &NemesisContext, name: &str, write_errno: i64) -> Result<()> {
    let faults = ProcessFaults {
        write_errno,
        ..ProcessFaults::default()
    };
    match &context.interposer {
        Some(interposer) => interposer.set_faults(name, faults),
        None => Ok(()),
    }
}
