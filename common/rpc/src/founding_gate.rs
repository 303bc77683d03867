//! Lets a server talk only to servers of its own founding (see [`eggs_proto::founding`]).
//!
//! Clients and tools have no gate. Each server serves them until it is superseded.
//!
//! **Invariant:** a process has stored a founding before it acts on it.
//! **Invariant:** no request passes between two servers on a connection of an earlier founding.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use eggs_proto::ProcessRole;
use eggs_proto::founding::{Founding, FoundingPart, FoundingRecord, FoundingRule};
use eggs_proto::hello::{FoundingSeal, ToldFounding};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::CertifiedKey;
use crate::handshake::PeerCertificate;

/// The name of the file in the directory of a process. It exists only after the first recovery.
const FILE: &str = "founding";
/// The file next to it in which a block server keeps the seal.
const SEAL_FILE: &str = "founding-seal";

/// Replaces a file atomically and durably.
type ReplaceFile = fn(&Path, &[u8]) -> io::Result<()>;

/// The founding of one process. Clones share it, and so do all its connections.
#[derive(Clone, Debug)]
pub struct FoundingGate(Arc<GateState>);

#[derive(Debug)]
struct GateState {
    record: watch::Sender<FoundingRecord>,
    /// Its lock is held during a change of the record.
    rule: Mutex<FoundingRule>,
    /// The number of changes of the record. Each request compares it with that of its connection.
    changes: AtomicU64,
    file: Option<(PathBuf, ReplaceFile)>,
    /// Only of a block server.
    seal: Mutex<Option<FoundingSeal>>,
}

impl FoundingGate {
    /// A gate that forgets its founding when the process ends.
    pub fn in_memory(founding: Founding, rule: FoundingRule) -> Self {
        let record = FoundingRecord {
            newest: founding,
            part: FoundingPart::Member,
        };
        Self::new(record, rule, None)
    }

    /// A gate that keeps its founding in the directory of the process.
    pub fn in_directory(dir: &Path, rule: FoundingRule, replace: ReplaceFile) -> io::Result<Self> {
        let path = dir.join(FILE);
        let record = match std::fs::read_to_string(&path) {
            Ok(text) => text.parse().map_err(io::Error::other),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(FoundingRecord::default()),
            Err(error) => Err(error),
        };
        let record =
            record.map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
        Ok(Self::new(record, rule, Some((path, replace))))
    }

    fn new(
        record: FoundingRecord,
        rule: FoundingRule,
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
            seal: Mutex::new(seal.map(FoundingSeal)),
            record: watch::Sender::new(record),
            rule: Mutex::new(rule),
            changes: AtomicU64::new(0),
            file,
        }))
    }

    /// What the process knows now.
    pub fn record(&self) -> FoundingRecord {
        *self.0.record.borrow()
    }

    /// Changes how the process reacts to newer foundings.
    pub fn set_rule(&self, rule: FoundingRule) {
        *self.0.rule.lock() = rule;
    }

    /// Takes note of a founding. Blocks for a sync if it is new, which is rare.
    pub fn learn_founding(&self, heard: Founding) -> io::Result<()> {
        let rule = self.0.rule.lock();
        let known = self.record();
        let record = known.after_hearing(heard, *rule);
        if record == known {
            return Ok(());
        }
        if let Some((path, replace)) = &self.0.file {
            replace(path, format!("{record}\n").as_bytes()).inspect_err(|error| {
                tracing::warn!(path = %path.display(), %error, "cannot write the file `founding` after a recovery");
            })?;
        }
        self.0.record.send_replace(record);
        self.0.changes.fetch_add(1, Ordering::SeqCst);
        tracing::info!(%record, "the cluster has a new founding");
        Ok(())
    }

    /// What this process says in a handshake.
    pub(crate) fn own_founding(&self, own: &CertifiedKey) -> ToldFounding {
        let founding = self.record().newest;
        let seal = own.seal_founding(founding).or(*self.0.seal.lock());
        ToldFounding { founding, seal }
    }

    /// Takes note of what a server has said in a handshake. A block server needs the seal.
    pub(crate) fn learn_from(
        &self,
        peer: &PeerCertificate,
        told: Option<ToldFounding>,
    ) -> io::Result<()> {
        let Some(ToldFounding { founding, seal }) = told else {
            return Ok(());
        };
        let (own, blocks) = (&peer.verified_by, Some(ProcessRole::Blocks));
        if peer.claims.holder.process_role() == blocks {
            let seals = seal.zip(own.seal_founding(founding));
            if !seals.is_some_and(|(told, expected)| told.matches(&expected)) {
                return Ok(());
            }
        }
        self.learn_founding(founding)?;
        let must_keep = own.claims().holder.process_role() == blocks
            && founding == self.record().newest
            && founding != FoundingRecord::default().newest;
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
    pub async fn wait_for(&self, is_met: impl Fn(&FoundingRecord) -> bool) -> FoundingRecord {
        let mut watch = self.0.record.subscribe();
        let record = watch.wait_for(is_met).await;
        *record.expect("this gate keeps the sender")
    }

    /// Waits until the process is superseded. Returns the founding that lacks it.
    pub async fn wait_superseded(&self) -> Founding {
        let record = self.wait_for(|record| record.part == FoundingPart::Superseded);
        record.await.newest
    }

    fn is_open_to(&self, founding: Option<Founding>) -> bool {
        let record = self.record();
        record.part == FoundingPart::Member && founding.is_none_or(|told| told == record.newest)
    }

    /// Decides about a connection to a peer that has told `founding`, after
    /// [`Self::learn_founding`].
    pub(crate) fn admit_peer(&self, founding: Option<Founding>) -> Option<GatePass> {
        let _unchanged = self.0.rule.lock();
        self.is_open_to(founding).then(|| GatePass {
            gate: self.clone(),
            changes: self.0.changes.load(Ordering::SeqCst),
            founding,
        })
    }
}

/// Permits requests on one connection, as long as the gate would admit it.
#[derive(Clone, Debug)]
pub(crate) struct GatePass {
    gate: FoundingGate,
    /// While the gate has as many changes, a request needs no lock.
    changes: u64,
    founding: Option<Founding>,
}

impl GatePass {
    pub(crate) fn has_expired(&self) -> bool {
        self.gate.0.changes.load(Ordering::SeqCst) != self.changes
            && !self.gate.is_open_to(self.founding)
    }
}
