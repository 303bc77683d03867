//! Reading objects.

use std::ops::Range;

use bytes::Bytes;
use futures::future::try_join;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{
    Extensions, GetOptions, GetRange, GetResult, GetResultPayload, ObjectMeta, Result,
    coalesce_ranges,
};

use super::{EggsStore, key_of, meta_of};
use crate::object_error::key_error;
use crate::{FoundObject, ObjectKey};

/// Ranges that are closer than this are read as one, in bytes: reading on costs less than asking
/// again.
const COALESCE_BYTES: u64 = 64 << 10;

impl EggsStore {
    pub(super) async fn get_object(
        &self,
        location: &Path,
        options: GetOptions,
    ) -> Result<GetResult> {
        let key = key_of(location)?;
        let (object, meta) = self.find_object(&key, options.version.as_deref()).await?;
        options.check_preconditions(&meta)?;
        let whole = 0..meta.size;
        let range = match options.range {
            Some(range) => range_of(location, &range, meta.size)?,
            None => whole,
        };
        let bytes = async {
            match options.head {
                true => Ok(stream::empty().boxed()),
                false => self.tree.stream_range(&object, range.clone()).await,
            }
        };
        let mut described = object.clone();
        let both = try_join(bytes, self.tree.describe_object(&mut described));
        let (bytes, properties) = both.await?;
        Ok(GetResult {
            payload: GetResultPayload::Stream(bytes.err_into().boxed()),
            meta,
            range,
            attributes: properties.attributes,
            extensions: Extensions::default(),
        })
    }

    pub(super) async fn get_object_ranges(
        &self,
        location: &Path,
        ranges: &[Range<u64>],
    ) -> Result<Vec<Bytes>> {
        let key = key_of(location)?;
        let (object, meta) = self.find_object(&key, None).await?;
        let wanted = ranges.iter().cloned().map(GetRange::Bounded);
        let wanted = wanted.map(|range| range_of(location, &range, meta.size));
        let wanted = wanted.collect::<Result<Vec<_>>>()?;
        let reader = self.tree.open_reader(&object).await?;
        let read = |range: Range<u64>| {
            let (reader, failed) = (reader.clone(), key_error(&key));
            async move {
                let len = usize::try_from(range.end - range.start).unwrap_or(usize::MAX);
                let bytes = reader.read_at(range.start, len).await;
                bytes.map_err(|error| failed(error).into())
            }
        };
        coalesce_ranges(&wanted, read, COALESCE_BYTES).await
    }

    async fn find_object(
        &self,
        key: &ObjectKey,
        version: Option<&str>,
    ) -> Result<(FoundObject, ObjectMeta)> {
        let found = match version {
            None => self.tree.find_object(key).await,
            Some(version) => {
                let version = version.parse().map_err(|_| key.not_found())?;
                self.tree.find_version(key, version).await
            }
        };
        let found = found?;
        let meta = meta_of(&found).ok_or_else(|| key.not_found())?;
        Ok((found, meta))
    }
}

fn range_of(location: &Path, range: &GetRange, size: u64) -> Result<Range<u64>> {
    range
        .as_range(size)
        .map_err(|source| object_store::Error::Generic {
            store: "EggsFS",
            source: format!("'{location}': {source}").into(),
        })
}
