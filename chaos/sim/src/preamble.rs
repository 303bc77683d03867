//! What happens before the beginning: directories of one shard, which the coordinator's turn would
//! not give within a run.

use eggs_cdc::{CdcCommand, StepOutcome, next_step};
use eggs_machine::{Command, CommandHeader};
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::hello::PeerRole;
use eggs_proto::registry::ReportProgram;
use eggs_proto::registry::SetQuota;
use eggs_proto::shard::{SetPolicy, ShardChange, ShardReply, ShardRequest};
use eggs_proto::upgrade::ProgramVersion;
use eggs_proto::{
    AccessRight, ClientIdentity, GroupId, IdentityRoot, InodeId, LevelRange, Name, NodeId, Policy,
    ProcessRole, QuotaLimits, Refusal, RenewalRule, RequestId, RetentionPolicy, ShardId, Time,
    decode, encode,
};
use eggs_registry_state::RegistryCommand;
use eggs_shard::PrepareContext;

use crate::cluster::ClusterShape;
use crate::group::{Known, Proposal, Waiter};
use crate::operations::ATTRIBUTES;
use crate::run::RESTRICTED;
use crate::world::World;

/// Names that clients do not choose by themselves.
const NAMES: [&str; 3] = ["p", "q", "r"];

impl World {
    /// Makes a few directories on one shard, which is sometimes that of root.
    pub(crate) fn preamble(&mut self) {
        if self.shape != ClusterShape::FirstLevel {
            // The first report gives a new cluster its feature level.
            for node in Vec::from_iter(self.processes.keys().copied()) {
                let (version, levels) = ("simulated".into(), LevelRange::SUPPORTED);
                let program = ProgramVersion { version, levels };
                self.command_registry(ReportProgram { node, program }.into());
            }
        }
        let shard = if self.random.permille(400) {
            InodeId::ROOT.shard()
        } else {
            ShardId(self.random.below(256) as u8)
        };
        let policy = Policy::Retention(RetentionPolicy {
            keep_ms: Some(self.oracle.keep_ms_min),
            keep_versions: None,
            versioned: false,
        });
        let dir = InodeId::ROOT;
        let id = RequestId {
            client: 2,
            sequence: 1,
        };
        self.change_now(
            dir.shard(),
            id,
            ShardChange::SetPolicy(SetPolicy { dir, policy }),
        );
        let mut sequence = 0;
        for text in NAMES {
            for _ in 0..256 {
                sequence += 1;
                if self.instantly(sequence, text, shard) {
                    break;
                }
            }
        }
        self.set_limits();
    }

    fn command_registry(&mut self, command: RegistryCommand) {
        let node = NodeId::new(ProcessRole::Registry, 0);
        let header = CommandHeader {
            clock: self.clock(node, GroupId::REGISTRY),
            request: None,
        };
        let body = encode(&command);
        let proposal = Proposal {
            command: Command { header, body },
            known: Known::Registry(command),
            waiter: Waiter::Nobody,
        };
        self.commit(GroupId::REGISTRY, node, vec![proposal], false);
    }

    /// Gives one directory a small quota, and restricts a client to writing in another one.
    fn set_limits(&mut self) {
        let made = NAMES.map(|text| {
            let (dir, name) = (InodeId::ROOT, Name::new(text).ok()?);
            self.oracle.names.get(&EntryName { dir, name })
        });
        let [Some(dir), Some(home), _] = made else {
            return;
        };
        let limits = Some(QuotaLimits {
            bytes_max: None,
            files_max: Some(self.random.between(3, 40)),
            counts_old: false,
        });
        let command = RegistryCommand::from(SetQuota { dir, limits });
        self.command_registry(command);
        let roots = [
            (InodeId::ROOT, AccessRight::Read),
            (home, AccessRight::Write),
        ];
        let identity = ClientIdentity {
            name: "restricted".into(),
            serial: 1,
            roots: roots.map(|(dir, right)| IdentityRoot { dir, right }).into(),
            uids: Vec::new(),
            gids: Vec::new(),
            expires: Time(u64::MAX),
            renewal: RenewalRule::ByOperator,
        };
        self.identities.insert(RESTRICTED, identity);
    }

    /// Begins to make a directory, and goes on if it is going to be on this shard.
    fn instantly(&mut self, sequence: u64, text: &str, shard: ShardId) -> bool {
        let Ok(name) = Name::new(text) else {
            return false;
        };
        let id = RequestId {
            client: 1,
            sequence,
        };
        let dir = InodeId::ROOT;
        let operation = CdcOperation::MakeDirectory {
            entry: EntryName { dir, name },
            attributes: ATTRIBUTES,
            shard: None,
            default_acl: Default::default(),
        };
        self.transaction_command(CdcCommand::Begin { id, operation });
        let Some(transaction) = self.oracle.begun.get(&id).copied() else {
            return false;
        };
        let mut wanted = None;
        loop {
            let state = &self.group(GroupId::CDC).state;
            let Ok(Some(step)) = next_step(state, transaction) else {
                return wanted == Some(true);
            };
            let fits = *wanted.get_or_insert(step.shard == shard);
            let outcome = if fits {
                match step.shard_call().request {
                    ShardRequest::Change { id, change, .. } => {
                        self.change_now(step.shard, id, change)
                    }
                    ShardRequest::Query { .. }
                    | ShardRequest::Lease(_)
                    | ShardRequest::AwaitRecall(_)
                    | ShardRequest::Leases(_)
                    | ShardRequest::QuietShards
                    | ShardRequest::ReadLog(_)
                    | ShardRequest::Quotas(_) => StepOutcome::Refused(Refusal::Unsupported),
                }
            } else {
                StepOutcome::Refused(Refusal::NotFound)
            };
            self.transaction_command(CdcCommand::StepDone {
                transaction,
                serial: step.serial,
                outcome,
            });
        }
    }

    fn transaction_command(&mut self, command: CdcCommand) {
        let body = command.encode();
        let header = CommandHeader {
            clock: self.clock(NodeId::new(ProcessRole::Cdc, 0), GroupId::CDC),
            request: None,
        };
        let proposal = Proposal {
            command: Command { header, body },
            known: Known::Cdc(command),
            waiter: Waiter::Nobody,
        };
        let node = NodeId::new(ProcessRole::Cdc, 0);
        self.commit(GroupId::CDC, node, vec![proposal], false);
    }

    /// Applies a change at once.
    fn change_now(&mut self, shard: ShardId, id: RequestId, change: ShardChange) -> StepOutcome {
        let node = NodeId::new(ProcessRole::Shard, 0);
        let clock = self.clock(node, GroupId::of_shard(shard));
        let context = PrepareContext {
            cut_epoch: 0,
            map: &eggs_proto::ClusterMap::default(),
            keys: &|_| None,
            topology: &eggs_proto::redundancy::Topology::default(),
            weights: &eggs_shard::DiskWeights::ALL_FULL,
            entropy: [0; 32],
            origin: PeerRole::Server,
            now: clock.date,
        };
        let group = GroupId::of_shard(shard);
        let state = &self.group(group).state;
        let prepared = eggs_shard::prepare_command(shard, state, &context, change.clone());
        let Ok(Ok(command)) = prepared else {
            return StepOutcome::Refused(Refusal::Unsupported);
        };
        let header = CommandHeader {
            clock,
            request: Some(id),
        };
        let proposal = Proposal {
            command: Command {
                header,
                body: encode(&command),
            },
            known: Known::Shard {
                change,
                origin: PeerRole::Server,
            },
            waiter: Waiter::Nobody,
        };
        self.commit(group, node, vec![proposal], false);
        let answer = self.oracle.answers.get(&(group, id));
        let answer = answer.and_then(|bytes| decode::<Result<ShardReply, Refusal>>(bytes).ok());
        match answer {
            Some(Ok(_)) => StepOutcome::Done,
            Some(Err(refusal)) => StepOutcome::Refused(refusal),
            None => StepOutcome::Refused(Refusal::Unsupported),
        }
    }
}
