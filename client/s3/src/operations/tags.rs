//! Tags of objects.

use eggs_object_store::ObjectTags;
use s3s::dto::{
    DeleteObjectTaggingInput, DeleteObjectTaggingOutput, GetObjectTaggingInput,
    GetObjectTaggingOutput, PutObjectTaggingInput, PutObjectTaggingOutput, Tag,
};
use s3s::{S3Result, s3_error as answer};

use super::get::find_object;
use crate::object_service::S3Call;
use crate::request_rules::query_parameters;
use crate::s3_errors::s3_error;
use crate::translate::version_id;

/// The limits of S3: tags of an object, and characters of a key and of a value.
const OBJECT_TAGS_MAX: usize = 10;
const KEY_CHARACTERS_MAX: usize = 128;
const VALUE_CHARACTERS_MAX: usize = 256;

impl S3Call {
    pub async fn get_object_tagging(
        &self,
        input: GetObjectTaggingInput,
    ) -> S3Result<GetObjectTaggingOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        let (object, properties) =
            find_object(&tree, &input.key, input.version_id.as_deref()).await?;
        Ok(GetObjectTaggingOutput {
            tag_set: tag_set(properties.tags),
            version_id: version_id(&tree, &object),
        })
    }

    pub async fn put_object_tagging(
        &self,
        input: PutObjectTaggingInput,
    ) -> S3Result<PutObjectTaggingOutput> {
        let tags = checked_tags(input.tagging.tag_set, OBJECT_TAGS_MAX)?;
        let tree = self.open_bucket(&input.bucket).await?;
        let (object, _) = find_object(&tree, &input.key, input.version_id.as_deref()).await?;
        tree.set_tags(&object, &tags).await.map_err(s3_error)?;
        let version_id = version_id(&tree, &object);
        Ok(PutObjectTaggingOutput { version_id })
    }

    pub async fn delete_object_tagging(
        &self,
        input: DeleteObjectTaggingInput,
    ) -> S3Result<DeleteObjectTaggingOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        let (object, _) = find_object(&tree, &input.key, input.version_id.as_deref()).await?;
        let none = ObjectTags::new();
        tree.set_tags(&object, &none).await.map_err(s3_error)?;
        let version_id = version_id(&tree, &object);
        Ok(DeleteObjectTaggingOutput { version_id })
    }
}

/// The tags in the header `x-amz-tagging`, which has the form of a query.
pub(super) fn tags_of_header(header: Option<String>) -> S3Result<ObjectTags> {
    let pairs = query_parameters(header.as_deref()).into_owned();
    checked_tags(tag_set(pairs), OBJECT_TAGS_MAX)
}

/// The reverse of [`tags_of_header`].
pub(super) fn header_of_tags(set: Vec<Tag>) -> S3Result<String> {
    let mut header = form_urlencoded::Serializer::new(String::new());
    header.extend_pairs(checked_tags(set, OBJECT_TAGS_MAX)?);
    Ok(header.finish())
}

pub(super) fn tag_set(tags: impl IntoIterator<Item = (String, String)>) -> Vec<Tag> {
    let each = tags.into_iter().map(|(key, value)| Tag {
        key: Some(key),
        value: Some(value),
    });
    each.collect()
}

pub(super) fn checked_tags(set: Vec<Tag>, count_max: usize) -> S3Result<ObjectTags> {
    if set.len() > count_max {
        return Err(answer!(InvalidTag, "there are more than {count_max} tags"));
    }
    let mut tags = ObjectTags::new();
    for Tag { key, value } in set {
        let (key, value) = (key.unwrap_or_default(), value.unwrap_or_default());
        if !(1..=KEY_CHARACTERS_MAX).contains(&key.chars().count())
            || value.chars().count() > VALUE_CHARACTERS_MAX
        {
            return Err(answer!(
                InvalidTag,
                "the key of a tag has 1 to 128 characters, and its value up to 256"
            ));
        }
        if tags.insert(key, value).is_some() {
            return Err(answer!(InvalidTag, "two tags have the same key"));
        }
    }
    Ok(tags)
}
