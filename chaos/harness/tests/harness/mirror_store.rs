//! A bucket in memory that counts requests and fails on demand, and mirrors in this process.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use eggs_client::{Client, FollowLast};
use eggs_mirror::{
    BucketKey, ClusterSource, ClusterTarget, ForeignTarget, Mirror, MirrorBucket, MirrorError,
    MirrorEvent, MirrorOptions, MirrorSource, MirrorTarget, TransferState,
};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};

#[derive(Debug, Default)]
pub struct TestStore {
    pub inner: InMemory,
    pub requests: AtomicU64,
    pub writes: AtomicU64,
    /// Writes and deletions fail from this number on, unless it is zero.
    pub fails_from: AtomicU64,
    pub cannot_delete: AtomicBool,
    pub ignores_ranges: AtomicBool,
}

impl std::fmt::Display for TestStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.inner.fmt(f)
    }
}

fn refusal() -> Error {
    Error::NotSupported {
        source: "the test refuses it".into(),
    }
}

impl TestStore {
    fn admits_write(&self) -> bool {
        self.requests.fetch_add(1, SeqCst);
        !(1..=self.writes.fetch_add(1, SeqCst) + 1).contains(&self.fails_from.load(SeqCst))
    }

    pub fn fail_after(&self, writes: u64) {
        self.fails_from
            .store(self.writes.load(SeqCst) + writes + 1, SeqCst);
    }

    pub async fn open_bucket(self: &Arc<Self>) -> Result<MirrorBucket, MirrorError> {
        Box::pin(MirrorBucket::open(
            self.clone(),
            BUCKET.into(),
            BucketKey::unencrypted(),
        ))
        .await
    }
}

#[async_trait::async_trait]
impl ObjectStore for TestStore {
    async fn put_opts(
        &self,
        path: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        assert_eq!(options.mode, PutMode::Create, "a mirror replaces no object");
        if !self.admits_write() {
            return Err(refusal());
        }
        self.inner.put_opts(path, payload, options).await
    }

    async fn get_opts(&self, path: &Path, mut options: GetOptions) -> Result<GetResult> {
        self.requests.fetch_add(1, SeqCst);
        options.range.take_if(|_| self.ignores_ranges.load(SeqCst));
        self.inner.get_opts(path, options).await
    }

    fn delete_stream(
        &self,
        paths: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        if !self.admits_write() || self.cannot_delete.load(SeqCst) {
            return paths.map(|_| Err(refusal())).boxed();
        }
        self.inner.delete_stream(paths)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.requests.fetch_add(1, SeqCst);
        self.inner.list(prefix)
    }

    async fn put_multipart_opts(
        &self,
        _: &Path,
        _: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        Err(refusal())
    }

    async fn list_with_delimiter(&self, _: Option<&Path>) -> Result<ListResult> {
        Err(refusal())
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        Err(refusal())
    }
}

/// Stands for the store in the place of a path.
pub const BUCKET: &str = "s3://test";

pub const USUAL: MirrorOptions = MirrorOptions {
    chosen: Vec::new(),
    is_latest_only: false,
    keep: None,
    foreign: ForeignTarget::Refuse,
    patience: Duration::from_secs(60),
};

/// What a run has reported.
#[derive(Debug, Default)]
pub struct MirrorOutcome {
    /// Names and digests.
    pub sent: Vec<(String, String)>,
    pub missing: Vec<(String, String)>,
    pub error: Option<MirrorError>,
}

impl MirrorOutcome {
    pub fn is_clean(&self) -> bool {
        self.error.is_none() && self.missing.is_empty()
    }
}

pub async fn mirror_once(
    client: &Client,
    store: &Arc<TestStore>,
    [from, to]: [&str; 2],
    options: MirrorOptions,
) -> MirrorOutcome {
    let outcome = RefCell::new(MirrorOutcome::default());
    let on_event = |event: MirrorEvent<'_>| match event {
        MirrorEvent::Sent(sent) => outcome
            .borrow_mut()
            .sent
            .push((sent.name.to_string(), sent.digest.to_string())),
        MirrorEvent::Missing(name, all) => outcome
            .borrow_mut()
            .missing
            .extend(all.listed.iter().map(|it| (name.to_string(), it.0.clone()))),
        _other => {}
    };
    let run = async {
        let source = match from {
            BUCKET => MirrorSource::Bucket(store.open_bucket().await?),
            path => {
                let tree = client
                    .resolve(path, FollowLast::Yes)
                    .await
                    .expect("the source exists")
                    .inode;
                MirrorSource::Cluster(ClusterSource::new(client.clone(), path.into(), tree))
            }
        };
        let target = match to {
            BUCKET => MirrorTarget::Bucket(store.open_bucket().await?),
            path => MirrorTarget::Cluster(ClusterTarget::new(
                client.clone(),
                path.into(),
                path.into(),
                0,
            )),
        };
        Mirror {
            source,
            target,
            options,
            transfer: &TransferState::new(None),
            on_event: &on_event,
        }
        .run_once()
        .await
    };
    let error = Box::pin(run).await.err();
    MirrorOutcome {
        error,
        ..outcome.take()
    }
}
