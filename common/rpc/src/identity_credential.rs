//! The credential of a restricted client: what `eggscli identity issue` writes to a file.
//!
//! ```text
//! # a comment for people
//! eggsfs-identity-1 <identity and names of its roots> <secret>
//! ```

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use eggs_proto::hello::Secret;
use eggs_proto::{AccessRight, ClientIdentity, decode, encode};

/// First word of the credential.
const MARK: &str = "eggsfs-identity-1";

/// An identity with its secret.
#[derive(Clone, Debug)]
pub struct IdentityCredential {
    /// The identity.
    pub identity: ClientIdentity,
    /// A name for each root, in the same order. Paths of the client begin with them if there are
    /// several.
    pub root_names: Vec<String>,
    /// The secret, derived from the cluster secret and the identity.
    pub secret: Secret,
}

/// What happens to a file that a credential is written to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExistingFile {
    /// It must not exist.
    Refuse,
    /// It is replaced.
    Replace,
}

/// The file is damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the credential of the identity is damaged: ask for a new one")]
pub struct BadCredential;

impl IdentityCredential {
    /// The text of a credential file.
    pub fn to_text(&self) -> String {
        let Self {
            identity,
            root_names,
            secret,
        } = self;
        let roots = identity.roots.iter().zip(root_names);
        let roots = roots.map(|(root, name)| match root.right {
            AccessRight::Read => format!(" {name}:ro"),
            AccessRight::Write => format!(" {name}"),
        });
        let roots: String = roots.collect();
        let public = hex(&encode(&(identity, root_names)));
        let (name, secret) = (&identity.name, secret.to_hex());
        format!("# EggsFS identity {name}:{roots}\n{MARK} {public} {secret}")
    }

    /// Writes a credential file for its owner alone. Readers see the old file or the new one, never
    /// a part.
    pub fn write(&self, path: &Path, existing: ExistingFile) -> io::Result<()> {
        let mut new = path.as_os_str().to_owned();
        new.push(".new");
        let new = Path::new(&new);
        match fs::remove_file(new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        let mut options = OpenOptions::new();
        let options = options.create_new(true).write(true).mode(0o600);
        let mut file = options.open(new)?;
        file.write_all(self.to_text().as_bytes())?;
        file.sync_all()?;
        match existing {
            ExistingFile::Replace => fs::rename(new, path),
            ExistingFile::Refuse => {
                let linked = fs::hard_link(new, path); // fails if the file exists
                fs::remove_file(new)?;
                linked
            }
        }
    }

    /// Reads the text of a credential file. Returns `None` if it is no such file.
    pub fn from_text(text: &str) -> Option<Result<Self, BadCredential>> {
        let mut lines = text.lines().filter(|line| !line.starts_with('#'));
        let line = lines.next()?.strip_prefix(MARK)?;
        Some(Self::of_line(line).ok_or(BadCredential))
    }

    fn of_line(line: &str) -> Option<Self> {
        let (public, secret) = line.trim().split_once(' ')?;
        let (identity, root_names) =
            decode::<(ClientIdentity, Vec<String>)>(&bytes(public)?).ok()?;
        identity.check().ok()?;
        (identity.roots.len() == root_names.len()).then_some(())?;
        Some(Self {
            identity,
            root_names,
            secret: Secret::from_hex(secret).ok()?,
        })
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn bytes(hex: &str) -> Option<Vec<u8>> {
    let digits: Option<Vec<u32>> = hex.chars().map(|digit| digit.to_digit(16)).collect();
    let byte = |pair: &[u32]| u8::try_from(pair[0] * 16 + pair.get(1)?).ok();
    digits?.chunks(2).map(byte).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use eggs_proto::{IdentityRoot, InodeId, RenewalRule, Time};

    use super::*;

    pub(crate) fn credential() -> IdentityCredential {
        let root = |right| IdentityRoot {
            dir: InodeId::ROOT,
            right,
        };
        IdentityCredential {
            identity: ClientIdentity {
                name: "team-a".into(),
                serial: 1,
                roots: vec![root(AccessRight::Read), root(AccessRight::Write)],
                uids: Vec::new(),
                gids: Vec::new(),
                renewal: RenewalRule::ByOperator,
                expires: Time(2),
            },
            root_names: vec!["one".into(), "two".into()],
            secret: Secret::new([7; 32]),
        }
    }

    #[test]
    fn a_credential_comes_back() {
        let credential = credential();
        let text = credential.to_text();
        assert!(
            text.starts_with("# EggsFS identity team-a: one:ro two\n"),
            "{text}"
        );
        let read = IdentityCredential::from_text(&text).unwrap().unwrap();
        assert_eq!(read.identity, credential.identity);
        assert_eq!(read.root_names, credential.root_names);
        assert_eq!(read.secret.to_hex(), credential.secret.to_hex());
    }

    #[test]
    fn a_file_is_private_and_replaced_only_if_asked_to() {
        use std::os::unix::fs::MetadataExt as _;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        credential().write(&path, ExistingFile::Refuse).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        let mut other = credential();
        other.identity.serial += 1;
        assert!(other.write(&path, ExistingFile::Refuse).is_err());
        let read = || fs::read_to_string(&path).unwrap();
        assert_eq!(read(), credential().to_text());
        other.write(&path, ExistingFile::Replace).unwrap();
        assert_eq!(read(), other.to_text());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn other_files_are_no_credentials_and_damaged_ones_say_so() {
        assert!(IdentityCredential::from_text(&Secret::new([1; 32]).to_hex()).is_none());
        assert!(IdentityCredential::from_text("").is_none());
        let text = credential().to_text();
        for damaged in [
            &text[..text.len() - 9],
            MARK,
            &text.replace("eggsfs-identity-1 ", "eggsfs-identity-1 0"),
        ] {
            let read = IdentityCredential::from_text(damaged).unwrap();
            assert_eq!(read.err(), Some(BadCredential), "{damaged}");
        }
    }
}
