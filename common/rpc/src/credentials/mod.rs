//! The credential of this process, which changes while it runs (ADR 81).
//!
//! **Invariant:** an update never returns to an earlier authority, and forgets no revocation.
//! **Invariant:** an update does not overwrite a file into which another credential was put.

mod certified_key;
mod error;
mod secret_file;
pub(crate) mod x509;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use eggs_proto::credential::{CertificateClaims, CertificateSubject, IdentityClaims, TrustBundle};
use eggs_proto::hello::PeerRole;
use eggs_proto::{AdmissionVerdict, NodeId, Time};
use parking_lot::Mutex;

use crate::clock;
use crate::generation_gate::GenerationGate;
pub use certified_key::CertifiedKey;
pub use error::{BadCredential, CredentialsError};
pub use secret_file::ExistingFile;
use secret_file::read_private;
pub use x509::NewKey;

/// The key with which a process proves its name and role. Clones share all updates.
#[derive(Clone)]
pub struct Credentials {
    shared: Arc<SharedCredentials>,
    /// Of a server.
    pub(crate) gate: Option<GenerationGate>,
}

struct SharedCredentials {
    /// As of the start. Updates keep its name, and the directories of an identity.
    initial: CertificateClaims,
    current: ArcSwap<CertifiedKey>,
    /// The date of the cluster at the last check-in, in milliseconds; 0 before the first.
    date: AtomicU64,
    /// Its lock is held during an update.
    file: Mutex<Option<BackingFile>>,
}

/// The file that a credential came from.
struct BackingFile {
    path: PathBuf,
    /// What this process has last taken from the file, or written to it.
    text: String,
    stored: Arc<CertifiedKey>,
}

impl From<CertifiedKey> for Credentials {
    /// The credentials keep their updates in memory.
    fn from(key: CertifiedKey) -> Self {
        let shared = Arc::new(SharedCredentials {
            initial: key.claims().clone(),
            current: ArcSwap::from_pointee(key),
            date: AtomicU64::new(0),
            file: Mutex::new(None),
        });
        Self { shared, gate: None }
    }
}

impl Credentials {
    /// Reads a client secret or an identity for [`PeerRole::Client`], and the cluster secret for
    /// [`PeerRole::Server`]. Renewals replace the file.
    ///
    /// Fails if users other than its owner may access the file, or if it has another subject.
    pub fn from_file(path: &Path, role: PeerRole) -> Result<Self, CredentialsError> {
        use CertificateSubject::{Client, Identity, Operator};
        let read = Self::open_file(path)?;
        match (role, read.subject()) {
            (PeerRole::Client, Client(_) | Identity(_)) | (PeerRole::Server, Operator) => Ok(read),
            (PeerRole::Client, _) => Err(read
                .refuse_for("a client secret or an identity")
                .in_file(path)),
            (PeerRole::Server, _) => Err(read.refuse_for("the cluster secret").in_file(path)),
        }
    }

    /// Reads the credential of a server process. With the cluster secret in its place, the process
    /// certifies a key for this run and logs a warning.
    pub fn of_process(path: &Path, node: NodeId) -> Result<Self, CredentialsError> {
        let read = Self::open_file(path)?;
        if read.subject().is_process(node) {
            return Ok(read);
        }
        if *read.subject() != CertificateSubject::Operator {
            return Err(read.refuse_for(&format!("that of {node}")).in_file(path));
        }
        tracing::warn!(
            %node,
            "this process was given the cluster secret; `eggscli access secret issue` makes a credential of its own"
        );
        // No date enters the claims, because the clock of this host may be wrong.
        let operator = read.current();
        let issued = operator.issue_claims(CertificateClaims {
            subject: CertificateSubject::Process(node.place()),
            ..operator.claims().clone()
        });
        issued
            .map(Self::from)
            .map_err(|problem| problem.in_file(path))
    }

    fn open_file(path: &Path) -> Result<Self, CredentialsError> {
        let text = read_private(path)?;
        let read = Self::from(CertifiedKey::parse_file(path, &text)?);
        // A pipe can be read only once, and the working directory may change.
        let path = std::path::absolute(path).ok().filter(|path| path.is_file());
        let stored = read.current();
        *read.shared.file.lock() = path.map(|path| BackingFile { path, text, stored });
        Ok(read)
    }

    fn refuse_for(&self, needed: &str) -> BadCredential {
        BadCredential::OtherSubject {
            found: self.subject().to_string(),
            needed: needed.to_owned(),
        }
    }

    /// Makes all connections with these credentials pass the gate.
    #[must_use]
    pub fn with_gate(mut self, gate: &GenerationGate) -> Self {
        self.gate = Some(gate.clone());
        self
    }

    /// Returns the name and the role that these credentials prove.
    pub fn subject(&self) -> &CertificateSubject {
        &self.shared.initial.subject
    }

    /// Returns the identity of a restricted client; `None` for all others.
    pub fn identity(&self) -> Option<&IdentityClaims> {
        self.subject().identity()
    }

    /// Returns the key that new connections use.
    pub fn current(&self) -> Arc<CertifiedKey> {
        self.shared.current.load_full()
    }

    pub(crate) fn is_current(&self, key: &Arc<CertifiedKey>) -> bool {
        Arc::ptr_eq(&self.shared.current.load(), key)
    }

    /// Takes note of the date of the cluster.
    pub fn learn_date(&self, date: Time) {
        self.shared.date.store(date.0, Ordering::Relaxed);
    }

    /// Checks a verified certificate of a peer for revocation and expiry.
    pub fn check_peer(&self, peer: &CertificateClaims) -> AdmissionVerdict {
        // A host with a wrong clock must still reach the servers, which tell it the date.
        let date = match peer.subject.peer_role() {
            PeerRole::Server => match self.shared.date.load(Ordering::Relaxed) {
                0 => clock::agreed_date().unwrap_or(Time(0)),
                heard => Time(heard),
            },
            PeerRole::Client => clock::date(),
        };
        let own = self.shared.current.load();
        if own
            .trust()
            .has_revoked(&peer.subject.to_string(), peer.serial)
        {
            AdmissionVerdict::Revoked
        } else if peer.has_expired(date) {
            AdmissionVerdict::Expired
        } else {
            AdmissionVerdict::Accepted
        }
    }

    /// Adds revocations, or the end of a replacement. [`Self::sync_file`] must follow.
    pub fn learn_trust(&self, heard: &TrustBundle) -> Result<(), BadCredential> {
        let _updating = self.shared.file.lock();
        let current = self.current();
        if heard != current.trust() {
            self.set_current(current.merge_trust(heard)?);
        }
        Ok(())
    }

    /// Goes on with a renewed key, unless its authority is outdated. [`Self::sync_file`] must
    /// follow.
    pub fn adopt_key(&self, key: &CertifiedKey) -> Result<(), BadCredential> {
        let _updating = self.shared.file.lock();
        self.adopt_locked(key)
    }

    fn adopt_locked(&self, key: &CertifiedKey) -> Result<(), BadCredential> {
        let current = self.current();
        let describe = |key: &CertifiedKey| {
            let subject = &key.claims().subject;
            let roots = subject.identity().map(|grant| grant.identity.roots.clone());
            (key.trust().cluster, subject.to_string(), roots)
        };
        if describe(key) != describe(&current) {
            return Err(BadCredential::OtherSubject {
                found: key.claims().subject.to_string(),
                needed: "a renewal of the one in use".to_owned(),
            });
        }
        let is_older = key.claims().serial < current.claims().serial;
        if current.is_behind(key.trust()) || !(is_older || key.is_behind(current.trust())) {
            self.set_current(key.merge_trust(current.trust())?);
        }
        Ok(())
    }

    /// Each change makes clients connect anew, so an equal key must not count as one.
    fn set_current(&self, key: CertifiedKey) {
        if key.signed != self.current().signed {
            self.shared.current.store(Arc::new(key));
        }
    }

    /// Takes what another process or the operator has put into the file, and then stores what this
    /// process has learned. It blocks for a sync if there is news.
    ///
    /// Fails if the file lacks an update. The credential in memory works all the same.
    pub fn sync_file(&self) -> std::io::Result<()> {
        let mut file = self.shared.file.lock();
        let Some(file) = file.as_mut() else {
            let is_same = self.current().claims().authority == self.shared.initial.authority;
            let problem = "this program has no secret file of its own for the new authority: restart it with one";
            return is_same
                .then_some(())
                .ok_or_else(|| std::io::Error::other(problem));
        };
        let reloaded = self.reload_file(file);
        let current = self.current();
        if current.signed == file.stored.signed {
            return Ok(());
        }
        reloaded.map_err(std::io::Error::other)?;
        current
            .write_file(&file.path, ExistingFile::Replace)
            .map_err(|error| {
                std::io::Error::other(format!(
                    "replace secret file {}: {error}",
                    file.path.display()
                ))
            })?;
        (file.text, file.stored) = (current.to_text(), current);
        Ok(())
    }

    fn reload_file(&self, file: &mut BackingFile) -> Result<(), CredentialsError> {
        let text = read_private(&file.path)?;
        if text != file.text {
            let found = CertifiedKey::parse_file(&file.path, &text)?;
            self.adopt_locked(&found)
                .map_err(|problem| problem.in_file(&file.path))?;
            (file.text, file.stored) = (text, Arc::new(found));
        }
        Ok(())
    }
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Credentials({})", self.subject())
    }
}
