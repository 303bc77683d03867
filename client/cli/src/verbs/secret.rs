//! `secret`: makes files with the secrets of a cluster. It contacts no server, and prints no
//! secret.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use eggs_proto::hello::Secret;
use eggs_rpc::CredentialsError;
use serde_json::json;

use crate::args::SecretVerb;
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{OutputFormat, VerbOutput};

pub(crate) fn run(format: OutputFormat, verb: &SecretVerb) -> Result<ExitStatus, VerbFailure> {
    match verb {
        SecretVerb::New { file } => {
            let mut bytes = [0; 32];
            getrandom::fill(&mut bytes).map_err(|error| {
                let sentence = format!("cannot get random bytes from the kernel: {error}");
                VerbFailure::new(ExitStatus::Failed, sentence)
            })?;
            write(file, &Secret::new(bytes))?;
            let what = "servers of a new cluster prove themselves with it";
            said(format, file, what)
        }
        SecretVerb::Client { cluster, file } => {
            write(file, &read(cluster)?.derive_client())?;
            said(format, file, "clients prove themselves with it")
        }
    }
}

/// Never replaces a file: without its secret, a cluster is lost.
fn write(path: &Path, secret: &Secret) -> Result<(), VerbFailure> {
    let failed = |error: io::Error| VerbFailure::local("write", path.display(), &error);
    let mut options = OpenOptions::new();
    let options = options.create_new(true).write(true).mode(0o600);
    let mut file = options.open(path).map_err(failed)?;
    file.write_all(secret.to_hex().as_bytes()).map_err(failed)?;
    file.sync_all().map_err(failed)?;
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    let dir = File::open(dir.unwrap_or(Path::new(".")));
    dir.and_then(|dir| dir.sync_all()).map_err(failed)
}

fn read(path: &Path) -> Result<Secret, VerbFailure> {
    let failed = |error: CredentialsError| VerbFailure::new(ExitStatus::Failed, error.to_string());
    eggs_rpc::read_secret(path).map_err(failed)
}

fn said(format: OutputFormat, file: &Path, what: &str) -> Result<ExitStatus, VerbFailure> {
    let mut output = VerbOutput::new();
    let file = file.display().to_string();
    match format {
        OutputFormat::Text => output.line(format!("{file}: {what}"))?,
        OutputFormat::Json => output.json(&json!({ "file": file }))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
    use std::path::PathBuf;

    use super::*;

    fn make(verb: &SecretVerb) -> Result<ExitStatus, VerbFailure> {
        run(OutputFormat::Json, verb)
    }

    #[test]
    fn a_client_secret_follows_from_the_cluster_secret_and_nothing_is_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| -> PathBuf { dir.path().join(name) };
        let new = SecretVerb::New {
            file: at("cluster"),
        };
        assert_eq!(make(&new), Ok(ExitStatus::Fine));
        let text = fs::read_to_string(at("cluster")).unwrap();
        assert_eq!(fs::metadata(at("cluster")).unwrap().mode() & 0o777, 0o600);
        assert!(make(&new).is_err());
        assert_eq!(fs::read_to_string(at("cluster")).unwrap(), text);

        let client = |from: &str, to: &str| {
            make(&SecretVerb::Client {
                cluster: at(from),
                file: at(to),
            })
        };
        assert_eq!(client("cluster", "client"), Ok(ExitStatus::Fine));
        let derived = Secret::from_hex(&text).unwrap().derive_client();
        assert_eq!(fs::read_to_string(at("client")).unwrap(), derived.to_hex());
        assert!(client("nothing", "other").is_err());
        fs::write(at("nonsense"), "x").unwrap();
        fs::set_permissions(at("nonsense"), fs::Permissions::from_mode(0o600)).unwrap();
        assert!(client("nonsense", "other").is_err());
        fs::set_permissions(at("cluster"), fs::Permissions::from_mode(0o644)).unwrap();
        let Err(VerbFailure::Said { sentence, .. }) = client("cluster", "other") else {
            panic!("a secret that others may read was taken");
        };
        assert!(sentence.contains("chmod 600"), "{sentence}");
        assert!(!at("other").exists());
    }
}
