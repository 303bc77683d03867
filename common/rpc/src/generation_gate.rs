//! Lets a server talk only to servers of its own generation (see [`eggs_proto::generation`]).
//!
//! Clients and tools have no gate. Each server serves them until it is superseded.
//!
//! **Invariant:** a process has stored a generation before it acts on it.
//! **Invariant:** no request passes between two servers on a connection of an earlier generation.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use eggs_proto::ProcessRole;
use eggs_proto::generation::{ClusterGeneration, GenerationPart, GenerationRecord, GenerationRule};
use eggs_proto::hello::{GenerationSeal, ToldGeneration};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::CertifiedKey;
use crate::handshake::PeerCertificate;

/// The name of the file in the directory of a process. It exists only after the first recovery.
const FILE: &str = "generation";
/// The file next to it in which a block server keeps the seal.
const SEAL_FILE: &str = "generation-seal";

/// Replaces a file atomically and durably.
type ReplaceFile = fn(&Path, &[u8]) -> io::Result<()>;

/// The generation of one process. Clones share it, and so do all its connections.
#[derive(Clone, Debug)]
pub struct GenerationGate(Arc<GateState>);

#[derive(Debug)]
struct GateState {
    record: watch::Sender<GenerationRecord>,
    /// Its lock is held during a change of the record.
    rule: Mutex<GenerationRule>,
    /// The number of changes of the record. Each request compares it with that of its connection.
    changes: AtomicU64,
    file: Option<(PathBuf, ReplaceFile)>,
    /// Only of a block server.
    seal: Mutex<Option<GenerationSeal>>,
}

impl GenerationGate {
    /// A gate that forgets its generation when the process ends.
    pub fn in_memory(generation: ClusterGeneration, rule: GenerationRule) -> Self {
        let record = GenerationRecord {
            newest: generation,
            part: GenerationPart::Member,
        };
        Self::new(record, rule, None)
    }

    /// A gate that keeps its generation in the directory of the process.
    pub fn in_directory(
        dir: &Path,
        rule: GenerationRule,
        replace: ReplaceFile,
    ) -> io::Result<Self> {
        let path = dir.join(FILE);
        let record = match std::fs::read_to_string(&path) {
            Ok(text) => text.parse().map_err(io::Error::other),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Ok(GenerationRecord::default())
            }
            Err(error) => Err(error),
        };
        let record =
            record.map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
        Ok(Self::new(record, rule, Some((path, replace))))
    }

    fn new(
        record: GenerationRecord,
        rule: GenerationRule,
        file: Option<(PathBuf, ReplaceFile)>,
    ) -> Self {
        // The next connection to the registry brings a lost seal back.
        let seal = file.as_ref().and_then(|(path, _)| {
            std::fs::read(path.with_file_name(SEAL_FILE))
                .ok()?
                .try_into()
                .ok()
        });
        Self(Arc::new(GateState {
            seal: Mutex::new(seal.map(GenerationSeal)),
            record: watch::Sender::new(record),
            rule: Mutex::new(rule),
            changes: AtomicU64::new(0),
            file,
        }))
    }

    /// What the process knows now.
    pub fn record(&self) -> GenerationRecord {
        *self.0.record.borrow()
    }

    /// Changes how the process reacts to newer generations.
    pub fn set_rule(&self, rule: GenerationRule) {
        *self.0.rule.lock() = rule;
    }

    /// Takes note of a generation. Blocks for a sync if it is new, which is rare.
    pub fn learn_generation(&self, heard: ClusterGeneration) -> io::Result<()> {
        let rule = self.0.rule.lock();
        let known = self.record();
        let record = known.after_hearing(heard, *rule);
        if record == known {
            return Ok(());
        }
        if let Some((path, replace)) = &self.0.file {
            replace(path, format!("{record}\n").as_bytes()).inspect_err(|error| {
                tracing::warn!(path = %path.display(), %error, "cannot write the file `generation` after a recovery");
            })?;
        }
        self.0.record.send_replace(record);
        self.0.changes.fetch_add(1, Ordering::SeqCst);
        tracing::info!(%record, "the cluster has a new generation");
        Ok(())
    }

    /// What this process says in a handshake.
    pub(crate) fn own_generation(&self, own: &CertifiedKey) -> ToldGeneration {
        let generation = self.record().newest;
        let seal = own.seal_generation(generation).or(*self.0.seal.lock());
        ToldGeneration { generation, seal }
    }

    /// Takes note of what a server has said in a handshake. A block server needs the seal.
    pub(crate) fn learn_from(
        &self,
        peer: &PeerCertificate,
        told: Option<ToldGeneration>,
    ) -> io::Result<()> {
        let Some(ToldGeneration { generation, seal }) = told else {
            return Ok(());
        };
        let (own, blocks) = (&peer.verified_by, Some(ProcessRole::Blocks));
        if peer.claims.subject.process_role() == blocks {
            let seals = seal.zip(own.seal_generation(generation));
            if !seals.is_some_and(|(told, expected)| told.matches(&expected)) {
                return Ok(());
            }
        }
        self.learn_generation(generation)?;
        let must_keep = own.claims().subject.process_role() == blocks
            && generation == self.record().newest
            && generation != GenerationRecord::default().newest;
        let mut kept = self.0.seal.lock();
        if let Some(seal) = seal.filter(|seal| must_keep && Some(*seal) != *kept) {
            if let Some((path, replace)) = &self.0.file {
                replace(&path.with_file_name(SEAL_FILE), &seal.0)?;
            }
            *kept = Some(seal);
        }
        Ok(())
    }

    /// Waits until the record meets a condition, and returns it.
    pub async fn wait_for(&self, is_met: impl Fn(&GenerationRecord) -> bool) -> GenerationRecord {
        let mut watch = self.0.record.subscribe();
        let record = watch.wait_for(is_met).await;
        *record.expect("this gate keeps the sender")
    }

    /// Waits until the process is superseded. Returns the generation that lacks it.
    pub async fn wait_superseded(&self) -> ClusterGeneration {
        let record = self.wait_for(|record| record.part == GenerationPart::Superseded);
        record.await.newest
    }

    fn is_open_to(&self, generation: Option<ClusterGeneration>) -> bool {
        let record = self.record();
        record.part == GenerationPart::Member && generation.is_none_or(|told| told == record.newest)
    }

    /// Decides about a connection to a peer that has told `generation`, after
    /// [`Self::learn_generation`].
    pub(crate) fn admit_peer(&self, generation: Option<ClusterGeneration>) -> Option<GatePass> {
        let _unchanged = self.0.rule.lock();
        self.is_open_to(generation).then(|| GatePass {
            gate: self.clone(),
            changes: self.0.changes.load(Ordering::SeqCst),
            generation,
        })
    }
}

/// Permits requests on one connection, as long as the gate would admit it.
#[derive(Clone, Debug)]
pub(crate) struct GatePass {
    gate: GenerationGate,
    /// While the gate has as many changes, a request needs no lock.
    changes: u64,
    generation: Option<ClusterGeneration>,
}

impl GatePass {
    pub(crate) fn has_expired(&self) -> bool {
        self.gate.0.changes.load(Ordering::SeqCst) != self.changes
            && !self.gate.is_open_to(self.generation)
    }
}
