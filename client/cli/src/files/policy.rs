//! `policy get|set|clear`: shows and changes policies.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;

use eggs_client::{Client, FollowLast};
use eggs_proto::{Feature, InodeId, Policy, PolicyKind};
use serde_json::{Value, json};

use super::args::PolicyVerb;
use crate::context::{VerbContext, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::policy;
use crate::format::table::{ColumnAlign, lines};
use crate::output::{OutputFormat, VerbOutput};

pub(crate) async fn run(
    context: &VerbContext,
    verb: PolicyVerb,
) -> Result<ExitStatus, VerbFailure> {
    match verb {
        PolicyVerb::List => super::policy_list::run(context).await?,
        PolicyVerb::Get { path } => get(context, &path).await?,
        PolicyVerb::Set { path, policy } => {
            let policy = policy::policy_of(policy)
                .map_err(|why| VerbFailure::usage(format!("cannot set this policy: {why}")))?;
            check_kind(context, policy.kind())?;
            let dir = context.directory(&path, "set a policy of").await?;
            let set = context.client.set_policy(dir.inode, policy).await;
            set.map_err(|error| VerbFailure::remote("set a policy of", show(&path), &error))?;
        }
        PolicyVerb::Clear { path, kind, .. } => {
            check_kind(context, kind.into())?;
            let dir = context.directory(&path, "clear a policy of").await?;
            let cleared = context.client.clear_policy(dir.inode, kind.into()).await;
            cleared
                .map_err(|error| VerbFailure::remote("clear a policy of", show(&path), &error))?;
        }
    }
    Ok(ExitStatus::Fine)
}

/// Says more than the refusal of the shard.
fn check_kind(context: &VerbContext, kind: PolicyKind) -> Result<(), VerbFailure> {
    let needed = kind.feature();
    needed.map_or(Ok(()), |needed| check_level(&context.client, &needed))
}

/// Refuses a feature that the level of the cluster does not permit, and says what to do.
pub(crate) fn check_level(client: &Client, needed: &Feature) -> Result<(), VerbFailure> {
    if client.map().level.permits(needed) {
        return Ok(());
    }
    Err(VerbFailure::usage(format!(
        "{} needs feature level {}: finish the upgrade first, see `eggscli upgrade status`",
        needed.name, needed.since
    )))
}

/// A policy with its origin.
pub(crate) struct EffectivePolicy {
    pub(crate) policy: Policy,
    pub(crate) origin: PolicyOrigin,
}

/// The directory that sets a policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PolicyOrigin {
    Here,
    /// A directory above, with its path if the given path contains it.
    Above(InodeId, Option<String>),
    /// No directory sets it.
    Default,
}

/// The policies that apply to a directory.
pub(crate) async fn effective(
    context: &VerbContext,
    dir: InodeId,
) -> Result<Vec<EffectivePolicy>, eggs_client::ClientError> {
    let set = context.client.policies(dir).await?;
    let origins = context.client.policy_origins(dir).await?;
    let origin = |kind| match origins.get(&kind) {
        None => PolicyOrigin::Default,
        Some(at) if *at == dir => PolicyOrigin::Here,
        Some(at) => PolicyOrigin::Above(*at, None),
    };
    let all = set.all().into_iter();
    Ok(all
        .map(|policy| EffectivePolicy {
            origin: origin(policy.kind()),
            policy,
        })
        .collect())
}

/// Finds the paths of origins within the given path.
async fn name_origins(context: &VerbContext, path: &OsStr, all: &mut [EffectivePolicy]) {
    let bytes = path.as_bytes();
    let slashes = bytes.iter().enumerate().filter(|(_, byte)| **byte == b'/');
    for (end, _) in slashes {
        let above = OsStr::from_bytes(bytes.get(..end).unwrap_or_default());
        let above = if end == 0 { OsStr::new("/") } else { above };
        // Without an answer, the origin stays a number.
        let Ok(found) = context
            .client
            .resolve(above.as_bytes(), FollowLast::Yes)
            .await
        else {
            continue;
        };
        for one in all.iter_mut() {
            if let PolicyOrigin::Above(at, path) = &mut one.origin
                && *at == found.inode
            {
                *path = Some(show(above));
            }
        }
    }
}

async fn get(context: &VerbContext, path: &OsStr) -> Result<(), VerbFailure> {
    let dir = context.directory(path, "show the policies of").await?;
    let found = effective(context, dir.inode).await;
    let mut all =
        found.map_err(|error| VerbFailure::remote("show the policies of", show(path), &error))?;
    name_origins(context, path, &mut all).await;
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => output.json(&as_json(&all))?,
        OutputFormat::Text => output.lines(&as_lines(&all))?,
    }
    output.finish()
}

pub(crate) fn as_lines(all: &[EffectivePolicy]) -> Vec<String> {
    let row = |one: &EffectivePolicy| {
        let (name, value) = policy::show(&one.policy);
        let origin = match &one.origin {
            PolicyOrigin::Here => "set here".to_owned(),
            PolicyOrigin::Above(_, Some(path)) => format!("set on {path}"),
            PolicyOrigin::Above(dir, None) => format!("set on {dir}"),
            PolicyOrigin::Default => "default".to_owned(),
        };
        vec![name.to_owned(), value, origin]
    };
    let rows: Vec<Vec<String>> = all.iter().map(row).collect();
    lines(
        &[ColumnAlign::Left, ColumnAlign::Left, ColumnAlign::Left],
        &rows,
    )
}

pub(crate) fn as_json(all: &[EffectivePolicy]) -> Value {
    let one = |one: &EffectivePolicy| {
        let (name, value) = policy::show(&one.policy);
        let detail = match &one.policy {
            Policy::Snapshot(policy) => json!(policy),
            Policy::Extent(policy) => json!(policy.rows),
            Policy::Class(policy) => json!(policy),
            Policy::Stripe(policy) => json!(policy),
            Policy::Age(policy) => json!(policy),
            Policy::Edit(_) | Policy::Durability(_) => json!(value),
            Policy::Inline(policy) => json!(policy),
        };
        let (origin, dir, path) = match &one.origin {
            PolicyOrigin::Here => ("set here", None, None),
            PolicyOrigin::Above(dir, path) => ("inherited", Some(dir.to_string()), path.as_deref()),
            PolicyOrigin::Default => ("default", None, None),
        };
        let shown = json!({
            "text": value,
            "origin": origin,
            "directory": dir,
            "path": path,
            "value": detail,
        });
        (name.to_owned(), shown)
    };
    Value::Object(all.iter().map(one).collect())
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InlinePolicy, InodeKind, ShardId};

    use super::*;

    #[test]
    fn where_a_policy_comes_from_is_said() {
        let dir = InodeId::new(InodeKind::Directory, ShardId(1), 2);
        let policy = Policy::Inline(InlinePolicy {
            inline_bytes_max: 100,
        });
        let shown = |origin: PolicyOrigin| {
            let policy = policy.clone();
            let all = [EffectivePolicy { policy, origin }];
            let json = as_json(&all)["inline"].clone();
            (as_lines(&all)[0].clone(), json["origin"].clone())
        };
        let (line, origin) = shown(PolicyOrigin::Above(dir, Some("/a".into())));
        assert!(
            line.ends_with("set on /a") && origin == "inherited",
            "{line}"
        );
        assert!(
            shown(PolicyOrigin::Above(dir, None))
                .0
                .ends_with("0x08000000000201")
        );
        assert!(shown(PolicyOrigin::Here).0.ends_with("set here"));
        assert_eq!(shown(PolicyOrigin::Default).1, "default");
    }
}
