//! Conditions of requests: `If-Match` and its relatives, in the order of RFC 9110, section 13.2.2.

use eggs_object_store::{
    FoundObject, ObjectError, ObjectKey, ObjectTree, ObjectWriter, PutCondition,
};
use hyper::header::{ETAG, LAST_MODIFIED};
use s3s::dto::{ETagCondition, Timestamp};
use s3s::{S3Error, S3Result, s3_error as answer};

use crate::s3_errors::{ErrorDetails as _, s3_error};
use crate::translate::{e_tag, http_date, last_modified, to_size};

/// How often a condition is checked again because another client has changed the key meanwhile.
pub const RACES_MAX: u32 = 16;

/// What has to be so for an object to be read.
pub struct ReadConditions {
    pub matches: Option<ETagCondition>,
    /// `If-None-Match`
    pub differs: Option<ETagCondition>,
    pub modified_since: Option<Timestamp>,
    pub unmodified_since: Option<Timestamp>,
}

/// Takes the [`ReadConditions`] for the source out of the input of a copy.
macro_rules! source_conditions {
    ($input:ident) => {
        $crate::conditions::ReadConditions {
            matches: $input.copy_source_if_match,
            differs: $input.copy_source_if_none_match,
            modified_since: $input.copy_source_if_modified_since,
            unmodified_since: $input.copy_source_if_unmodified_since,
        }
    };
}
pub(crate) use source_conditions;

impl ReadConditions {
    /// Refuses with 412 or 304.
    pub fn check(&self, object: &FoundObject) -> S3Result<()> {
        if let Some(condition) = self.failed_condition(object) {
            return Err(precondition_failed(condition));
        }
        if self.not_modified(object).is_none() {
            return Ok(());
        }
        Err(answer!(NotModified)
            .with_header(ETAG, &format!("\"{}\"", e_tag(object).value()))
            .with_header(LAST_MODIFIED, &http_date(&last_modified(object))))
    }

    /// The source of a copy fails each of the conditions with 412.
    pub fn check_source(&self, object: &FoundObject) -> S3Result<()> {
        match self
            .failed_condition(object)
            .or_else(|| self.not_modified(object))
        {
            Some(condition) => Err(precondition_failed(&format!(
                "x-amz-copy-source-{condition}"
            ))),
            None => Ok(()),
        }
    }

    fn failed_condition(&self, object: &FoundObject) -> Option<&'static str> {
        match (&self.matches, &self.unmodified_since) {
            (Some(tags), _) => (!matches_etag(tags, object)).then_some("If-Match"),
            (None, Some(time)) => (whole_seconds(&last_modified(object)) > whole_seconds(time))
                .then_some("If-Unmodified-Since"),
            (None, None) => None,
        }
    }

    fn not_modified(&self, object: &FoundObject) -> Option<&'static str> {
        match (&self.differs, &self.modified_since) {
            (Some(tags), _) => matches_etag(tags, object).then_some("If-None-Match"),
            (None, Some(time)) => (whole_seconds(&last_modified(object)) <= whole_seconds(time))
                .then_some("If-Modified-Since"),
            (None, None) => None,
        }
    }
}

/// What has to be so for an object to be written.
pub struct WriteConditions {
    pub matches: Option<ETagCondition>,
    /// `If-None-Match`
    pub differs: Option<ETagCondition>,
}

impl WriteConditions {
    /// Makes an object visible if the conditions hold at that moment. If two completions of one
    /// upload run at the same time, the slower one returns the object of the faster one.
    pub async fn publish_if_met(
        &self,
        tree: &ObjectTree,
        key: &ObjectKey,
        writer: &mut ObjectWriter,
    ) -> S3Result<FoundObject> {
        let upload = writer.upload();
        let is_same_upload = |object: &mut FoundObject| {
            upload.is_some() && object.record.as_ref().and_then(|own| own.upload) == upload
        };
        for attempt in 0..RACES_MAX {
            // Other writers of the key must not make a completion without conditions fail.
            let is_guarded = upload.is_some() && attempt < 2;
            let mut condition = PutCondition::Always;
            if is_guarded || self.matches.is_some() || self.differs.is_some() {
                let mut current = describe_current(tree, key).await?;
                if let Some(object) = current.take_if(is_same_upload) {
                    return Ok(object);
                }
                condition = self.check(current.as_ref())?;
            }
            match writer.finish(condition).await {
                Err(ObjectError::Exists { .. } | ObjectError::Changed { .. }) => {}
                finished => return finished.map_err(s3_error),
            }
        }
        Err(conflict_error())
    }

    /// Returns the state of the key that the conditions were checked against.
    fn check(&self, current: Option<&FoundObject>) -> S3Result<PutCondition> {
        match (current, &self.matches, &self.differs) {
            (None, None, _) => Ok(PutCondition::Absent),
            (None, Some(_), _) => Err(answer!(NoSuchKey, "If-Match needs an object")),
            (Some(object), Some(tags), _) if !matches_etag(tags, object) => {
                Err(precondition_failed("If-Match"))
            }
            (Some(object), _, Some(tags)) if matches_etag(tags, object) => {
                Err(precondition_failed("If-None-Match"))
            }
            (Some(object), _, _) => Ok(PutCondition::Is(object.version)),
        }
    }
}

/// What has to be so for an object to be deleted.
#[derive(Default, PartialEq)]
pub struct DeleteConditions {
    pub matches: Option<ETagCondition>,
    /// `x-amz-if-match-last-modified-time`
    pub modified: Option<Timestamp>,
    /// `x-amz-if-match-size`, in bytes.
    pub size: Option<i64>,
}

impl DeleteConditions {
    /// Refuses with 412.
    pub fn check(&self, object: &FoundObject) -> S3Result<()> {
        let modified = whole_seconds(&last_modified(object));
        if (self.matches.as_ref()).is_some_and(|tags| !matches_etag(tags, object)) {
            Err(precondition_failed("If-Match"))
        } else if (self.modified.as_ref()).is_some_and(|time| whole_seconds(time) != modified) {
            Err(precondition_failed("x-amz-if-match-last-modified-time"))
        } else if self
            .size
            .is_some_and(|bytes| bytes != to_size(object.version.size))
        {
            Err(precondition_failed("x-amz-if-match-size"))
        } else {
            Ok(())
        }
    }
}

/// The object that has a key now, with its record.
pub async fn describe_current(tree: &ObjectTree, key: &ObjectKey) -> S3Result<Option<FoundObject>> {
    let Some(mut object) = tree.current_object(key).await.map_err(s3_error)? else {
        return Ok(None);
    };
    tree.describe_object(&mut object).await.map_err(s3_error)?;
    Ok(Some(object))
}

/// The answer to a condition that does not hold. s3fs needs its name.
pub fn precondition_failed(condition: &str) -> S3Error {
    answer!(
        PreconditionFailed,
        "the condition {condition} does not hold"
    )
    .with_field("Condition", condition)
}

/// The answer after [`RACES_MAX`] lost races.
pub fn conflict_error() -> S3Error {
    answer!(
        ConditionalRequestConflict,
        "other clients keep changing the key or are writing it; try again"
    )
}

/// s3s takes a list of tags for one tag with quotes and commas in it.
pub fn split_tags(list: &str) -> impl Iterator<Item = &str> {
    list.split('"')
}

fn matches_etag(condition: &ETagCondition, object: &FoundObject) -> bool {
    match condition {
        ETagCondition::Any => true,
        ETagCondition::ETag(tags) => {
            let own = e_tag(object);
            split_tags(tags.value()).any(|tag| tag == own.value())
        }
    }
}

/// HTTP knows seconds only, so a client repeats a time without its fraction.
pub fn whole_seconds(time: &Timestamp) -> i64 {
    time::OffsetDateTime::from(time.clone()).unix_timestamp()
}
