//! The places that `mirror` reads and writes: directories of clusters, and buckets.

use std::ffi::{OsStr, OsString};
use std::fmt::{self, Display};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use clap::builder::{OsStringValueParser, TypedValueParser};
use eggs_client::{Credentials, PeerRole};
use eggs_mirror::{
    BucketKey, ClusterSource, ClusterTarget, MirrorBucket, MirrorSource, MirrorTarget, connect_s3,
};

use crate::access::connect;
use crate::args::GlobalOptions;
use crate::context::{CommandSession, show_path};
use crate::failure::VerbFailure;

#[derive(Debug, clap::Args)]
pub(super) struct BucketOptions {
    /// File with the age identity that encrypts the bucket. Without that file, the bucket cannot
    /// be restored.
    #[arg(long, value_name = "FILE", global = true)]
    key_file: Option<PathBuf>,
    /// Address of an S3 service other than Amazon's [default: AWS_ENDPOINT_URL]. The other AWS_
    /// variables give the region and the credentials.
    #[arg(long, value_name = "URL", global = true)]
    endpoint: Option<String>,
}

impl BucketOptions {
    pub(super) const fn is_given(&self) -> bool {
        self.key_file.is_some() || self.endpoint.is_some()
    }
}

/// Paths have one `/` at their start and none at their end, so that a place has one spelling.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MirrorPlace {
    Directory(OsString),
    Remote { registry: String, path: OsString },
    Bucket { bucket: String, prefix: String },
}

pub(super) fn place_parser() -> impl TypedValueParser<Value = MirrorPlace> {
    OsStringValueParser::new().try_map(|text| parse_place(text.as_bytes()))
}

fn parse_place(text: &[u8]) -> Result<MirrorPlace, &'static str> {
    const EXPECTED: &str =
        "expected /DIR in this cluster, eggsfs://HOST:PORT/DIR or s3://BUCKET/PREFIX";
    let to_path = |bytes: &[u8]| {
        Path::new("/")
            .join(OsStr::from_bytes(bytes))
            .components()
            .collect::<PathBuf>()
    };
    let Some(at) = text
        .windows(3)
        .position(|it| it == b"://")
        .filter(|_| text[0] != b'/')
    else {
        // A relative path looks like a local directory, which is no place for a mirror.
        let path = text.starts_with(b"/").then(|| to_path(text));
        let path = path.ok_or(EXPECTED)?;
        return Ok(MirrorPlace::Directory(path.into()));
    };
    let mut parts = text[at + 3..].splitn(2, |byte| *byte == b'/');
    let host = parts.next().and_then(|host| str::from_utf8(host).ok());
    // Health reports show the address, so it must not have a password.
    let host = host
        .filter(|host| !host.is_empty() && !host.contains('@'))
        .ok_or(EXPECTED)?;
    match (&text[..at], parts.next()) {
        (b"eggsfs", Some(path)) => Ok(MirrorPlace::Remote {
            registry: host.to_owned(),
            path: to_path(path).into(),
        }),
        (b"s3", prefix) => {
            let prefix = str::from_utf8(prefix.unwrap_or_default()).map_err(|_| EXPECTED)?;
            Ok(MirrorPlace::Bucket {
                bucket: host.to_owned(),
                prefix: prefix.trim_matches('/').to_owned(),
            })
        }
        _ => Err(EXPECTED),
    }
}

impl Display for MirrorPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => f.write_str(&show_path(path)),
            Self::Remote { registry, path } => write!(f, "eggsfs://{registry}{}", show_path(path)),
            Self::Bucket { bucket, prefix } if prefix.is_empty() => write!(f, "s3://{bucket}"),
            Self::Bucket { bucket, prefix } => write!(f, "s3://{bucket}/{prefix}"),
        }
    }
}

impl MirrorPlace {
    pub(super) const fn is_bucket(&self) -> bool {
        matches!(self, Self::Bucket { .. })
    }

    pub(super) async fn open_bucket(
        &self,
        options: &BucketOptions,
    ) -> Result<MirrorBucket, VerbFailure> {
        let Self::Bucket { bucket, prefix } = self else {
            return Err(VerbFailure::usage(
                "expected s3://BUCKET/PREFIX; `eggscli snapshot` manages the snapshots of a cluster",
            ));
        };
        let key = match &options.key_file {
            Some(path) => BucketKey::read_file(path)?,
            None => BucketKey::unencrypted(),
        };
        let store = connect_s3(bucket, prefix, options.endpoint.as_deref())?;
        Ok(MirrorBucket::open(store, self.to_string(), key).await?)
    }

    pub(super) async fn open_source(
        &self,
        session: &CommandSession,
        options: &BucketOptions,
    ) -> Result<MirrorSource, VerbFailure> {
        match self {
            Self::Directory(path) => {
                let context = session.connect().await?;
                let tree = context.resolve_directory(path, "mirror").await?.inode;
                let source = ClusterSource::new(context.client, path.into(), tree);
                Ok(MirrorSource::Cluster(source))
            }
            Self::Remote { .. } => Err(VerbFailure::usage(
                "give the cluster of the source with --registry, and the source as a path",
            )),
            Self::Bucket { .. } => Ok(MirrorSource::Bucket(self.open_bucket(options).await?)),
        }
    }

    pub(super) async fn open_target(
        &self,
        session: &CommandSession,
        options: &BucketOptions,
        secret_file: Option<&Path>,
        part_bytes: u64,
    ) -> Result<MirrorTarget, VerbFailure> {
        let (client, path) = match self {
            Self::Directory(path) => (session.connect().await?.client, path),
            Self::Remote { registry, path } => {
                // Two clusters use the same inode numbers, so they cannot share a cache.
                let other = GlobalOptions {
                    registry: registry.clone(),
                    secret_file: secret_file.map(Path::to_owned),
                    cluster_secret_file: secret_file
                        .filter(|it| Credentials::from_file(it, PeerRole::Server).is_ok())
                        .map(Path::to_owned),
                    cache: None,
                    ..session.options
                };
                (connect(&other).await.map_err(name_target_option)?, path)
            }
            Self::Bucket { .. } => {
                return Ok(MirrorTarget::Bucket(self.open_bucket(options).await?));
            }
        };
        let target = ClusterTarget::new(client, path.into(), self.to_string(), part_bytes);
        Ok(MirrorTarget::Cluster(target))
    }
}

/// The advice of a failed connection names the options of the first cluster.
fn name_target_option(failure: VerbFailure) -> VerbFailure {
    match failure {
        VerbFailure::BrokenPipe => failure,
        VerbFailure::Message { exit, sentence } => {
            let sentence = sentence.replace("--secret-file", "--target-secret-file");
            VerbFailure::new(
                exit,
                sentence.replace("--registry", "the address in the target"),
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_have_one_spelling() {
        for (text, shown) in [
            ("/data//set/", "/data/set"),
            ("/", "/"),
            ("/s3://a", "/s3:/a"),
            ("s3://bucket/", "s3://bucket"),
            ("s3://bucket/a/b/", "s3://bucket/a/b"),
            ("eggsfs://a:1,b:1/copy/", "eggsfs://a:1,b:1/copy"),
        ] {
            assert_eq!(parse_place(text.as_bytes()).unwrap().to_string(), shown);
        }
        for bad in [
            "",
            "./backup",
            "s3://",
            "gs://bucket",
            "eggsfs://a:1",
            "s3://key:secret@bucket",
        ] {
            assert!(parse_place(bad.as_bytes()).is_err(), "{bad}");
        }
    }
}
