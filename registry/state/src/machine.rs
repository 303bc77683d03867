//! Applies one command to the registry's state.

use eggs_machine::{ApplyContext, Fault, Outcome, StateMachine, Store, decode_command};
use eggs_proto::registry::RegistryReply;
use eggs_proto::{CallError, CallResult, encode};

use crate::transaction::{CommandError, Transaction};
use crate::{RegistryCommand, ops};

/// The registry's state machine. A reply is an encoded [`RegistryOutcome`], which the leader
/// forwards to the client.
#[derive(Clone, Copy, Debug, Default)]
pub struct RegistryMachine;

/// The result of a command.
pub type RegistryOutcome = CallResult<RegistryReply>;

impl StateMachine for RegistryMachine {
    fn apply(
        &self,
        store: &mut dyn Store,
        context: ApplyContext,
        command: &[u8],
    ) -> Result<Outcome, Fault> {
        match apply(store, context, command) {
            Ok(reply) => Ok(Outcome::Accepted(answer(Ok(reply)))),
            Err(CommandError::Refusal(refusal)) => {
                Ok(Outcome::Refused(answer(Err(CallError::Refused(refusal)))))
            }
            Err(CommandError::Fault(fault)) => Err(fault),
        }
    }

    fn skip_ids(&self, store: &mut dyn Store, _now: eggs_proto::Time) -> Result<(), Fault> {
        ops::skip_epochs(store)
    }
}

fn answer(outcome: RegistryOutcome) -> Vec<u8> {
    encode(&outcome)
}

fn apply(
    store: &mut dyn Store,
    context: ApplyContext,
    command: &[u8],
) -> Result<RegistryReply, CommandError> {
    let command: RegistryCommand = decode_command("the registry", command)?;
    let mut tx = Transaction::begin(store, context)?;
    ops::note_step_back(&mut tx)?;
    let mut reply = RegistryReply::Done;
    match command {
        RegistryCommand::RegisterNode(registration) => ops::register_node(&mut tx, registration)?,
        RegistryCommand::SetServiceState { service, state } => {
            ops::set_service_state(&mut tx, service, state)?;
        }
        RegistryCommand::Observe(observation) => ops::observe(&mut tx, &observation)?,
        RegistryCommand::Claim { node, incarnation } => ops::claim(&mut tx, node, incarnation)?,
        RegistryCommand::ClaimLocation(claim) => {
            reply = RegistryReply::Verdicts(ops::claim_location(&mut tx, &claim)?);
        }
        RegistryCommand::NoteReview(progress) => ops::note_review(&mut tx, &progress)?,
        RegistryCommand::NoteMembers(groups) => ops::note_members(&mut tx, groups)?,
        RegistryCommand::NoteRecovery(plan) => ops::note_recovery(&mut tx, plan)?,
        RegistryCommand::Retire { node } => ops::retire(&mut tx, node)?,
        RegistryCommand::NoteReplicas { node, report } => {
            ops::note_replicas(&mut tx, node, report)?;
        }
        RegistryCommand::NoteSpace { node, report } => ops::note_space(&mut tx, node, report)?,
        RegistryCommand::NoteLatencies { rules, timed } => {
            ops::note_latencies(&mut tx, &rules, &timed)?
        }
        RegistryCommand::NoteSchemes { node, in_use } => {
            ops::note_schemes(&mut tx, node, &in_use)?;
        }
        RegistryCommand::ReplaceSchemes { node, in_use } => {
            ops::replace_schemes(&mut tx, node, &in_use)?;
        }
        RegistryCommand::NoteMetricsAddress { node, address } => {
            ops::note_metrics_address(&mut tx, node, address)?;
        }
        RegistryCommand::Describe { node, description } => {
            ops::describe(&mut tx, node, description)?;
        }
        RegistryCommand::NoteActivity(activity) => ops::note_activity(&mut tx, activity)?,
        RegistryCommand::NoteEvents(events) => ops::note_events(&mut tx, events)?,
        RegistryCommand::ChangeGrants(change) => reply = ops::change_grants(&mut tx, change)?,
        RegistryCommand::NoteData(news) => ops::note_data(&mut tx, news)?,
        RegistryCommand::SetQuota { dir, limits } => ops::set_quota(&mut tx, dir, limits)?,
        RegistryCommand::NoteProgram { node, program } => {
            reply = RegistryReply::Admission(ops::note_program(&mut tx, node, program)?);
        }
        RegistryCommand::RaiseLevel { level, version } => {
            ops::raise_level(&mut tx, level, version)?;
        }
        RegistryCommand::ChangeCertificates(change) => ops::change_certificates(&mut tx, change)?,
        RegistryCommand::IssueIdentity(identity) => {
            reply = RegistryReply::Issued(ops::issue_identity(&mut tx, identity)?);
        }
        RegistryCommand::RenewIdentity { serial, identity } => {
            reply = RegistryReply::Issued(ops::renew_identity(&mut tx, serial, identity)?);
        }
        RegistryCommand::RevokeIdentity { name } => ops::revoke_identity(&mut tx, &name)?,
        RegistryCommand::ChangeSetting(change) => ops::change_setting(&mut tx, change)?,
        RegistryCommand::NameSuccessor {
            node,
            was,
            incarnation,
        } => {
            let lost = ops::LostDirectory {
                node,
                was,
                incarnation,
            };
            reply = RegistryReply::Succession(ops::name_successor(&mut tx, lost)?);
        }
    }
    tx.finish();
    Ok(reply)
}
