//! `gc convert`: shows which files are not stored as their policies say, and asks the collectors to
//! convert them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::OsStr;

use eggs_client::{ClassDomains, ConversionWalk, FollowLast, OutdatedFile};
use eggs_proto::conversion::ConversionScope;
use eggs_proto::settings::SettingChange;
use eggs_proto::{Scheme, StorageClass};
use serde_json::{Value, json};

use super::args::ConvertArguments;
use super::identity::settings;
use crate::context::{VerbContext, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::size::show_size;
use crate::format::table::{ColumnAlign, lines};
use crate::format::time::show_log;
use crate::output::{OutputFormat, VerbOutput};
use crate::progress::search_bar;

/// What a command prints, in both formats.
type ConvertReport = (Vec<String>, Value);
type StoredAs = (Scheme, StorageClass);

/// What a conversion would do. Blocks that several files share count for each of them.
#[derive(Default)]
struct ConversionPreview {
    examined: u64,
    files: u64,
    /// Bytes of content, and their space before and after, by the old and the new way of storing.
    bytes: BTreeMap<(StoredAs, StoredAs), [u64; 3]>,
}

pub(crate) async fn run(
    context: &VerbContext,
    arguments: ConvertArguments,
) -> Result<ExitStatus, VerbFailure> {
    let (text, value) = match &arguments.path {
        None => list(context).await?,
        Some(path) if arguments.cancel => cancel(context, path).await?,
        Some(path) if arguments.apply => request(context, path).await?,
        Some(path) => preview(context, path).await?,
    };
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => output.json(&value)?,
        OutputFormat::Text => output.lines(&text)?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

async fn scope(context: &VerbContext, path: &OsStr) -> Result<ConversionScope, VerbFailure> {
    let found = context.resolve(path, FollowLast::Yes, "convert").await?;
    let file = Some(found.inode).filter(|inode| !inode.is_directory());
    let dir = file.map_or(found.inode, |_| found.parent);
    Ok(ConversionScope { dir, file })
}

async fn list(context: &VerbContext) -> Result<ConvertReport, VerbFailure> {
    let mut all = Vec::from_iter(settings(&context.client).await?.conversions.into_values());
    all.sort_by_key(|request| request.requested);
    let (mut rows, mut values) = (vec![vec!["REQUESTED".into(), "PATH".into()]], Vec::new());
    for request in all {
        let requested = show_log(request.requested);
        values.push(json!({ "path": request.path, "requested": requested }));
        rows.push(vec![requested, request.path]);
    }
    let text = if values.is_empty() {
        vec!["no conversion is under way".into()]
    } else {
        lines(&[ColumnAlign::Left; 2], &rows)
    };
    Ok((text, json!({ "conversions": values })))
}

async fn request(context: &VerbContext, path: &OsStr) -> Result<ConvertReport, VerbFailure> {
    let (scope, path) = (scope(context, path).await?, show(path));
    let failed = |error| VerbFailure::remote("convert", &path, &error);
    let policies = context.client.policies(scope.dir).await.map_err(failed)?;
    let change = SettingChange::Convert {
        scope,
        path: path.clone(),
    };
    context
        .client
        .change_setting(change)
        .await
        .map_err(failed)?;
    let mut text = vec![format!(
        "the collectors convert {path}; `eggscli gc status` shows their progress"
    )];
    let schemes = policies.extent.rows.iter().map(|row| row.scheme);
    let warning = shortage(ClassDomains::of(&context.client.map()).most(), schemes);
    text.extend(warning.clone());
    Ok((text, json!({ "requested": path, "warning": warning })))
}

/// The path is the one of the request, or the one that its file or directory has now.
async fn cancel(context: &VerbContext, path: &OsStr) -> Result<ConvertReport, VerbFailure> {
    let (all, shown) = (settings(&context.client).await?.conversions, show(path));
    let scope = match all.iter().find(|(_, request)| request.path == shown) {
        Some((scope, _)) => *scope,
        None => scope(context, path).await?,
    };
    if !all.contains_key(&scope) {
        let sentence = format!("`eggscli gc convert` does not list {shown}");
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    let change = SettingChange::CancelConversion(scope);
    let cancelled = context.client.change_setting(change).await;
    cancelled.map_err(|error| VerbFailure::remote("cancel the conversion of", &shown, &error))?;
    let text = format!("the conversion of {shown} is cancelled; converted files stay so");
    Ok((vec![text], json!({ "cancelled": shown })))
}

async fn preview(context: &VerbContext, path: &OsStr) -> Result<ConvertReport, VerbFailure> {
    let (client, shown) = (&context.client, show(path));
    let failed = |error| VerbFailure::remote("examine", &shown, &error);
    let mut walk = ConversionWalk::new(scope(context, path).await?);
    let (preview, bar) = (RefCell::new(ConversionPreview::default()), search_bar());
    while let Some(batch) = walk.next(client).await {
        let batch = batch.map_err(failed)?;
        let add = async |file: OutdatedFile| preview.borrow_mut().add(&file);
        if let Some((_, error)) = batch.visit(client, add).await.pop() {
            return Err(failed(error));
        }
        preview.borrow_mut().examined += batch.files() as u64;
        bar.inc(batch.files() as u64);
    }
    Ok(preview
        .take()
        .report(ClassDomains::of(&client.map()).most()))
}

/// A warning if the widest scheme needs more failure domains than the cluster has.
fn shortage(domains: usize, schemes: impl Iterator<Item = Scheme>) -> Option<String> {
    let widest = schemes.max_by_key(|scheme| scheme.blocks())?;
    let needed = widest.blocks();
    (needed > domains).then(|| {
        format!(
            "warning: {widest} needs {needed} failure domains, and the cluster has {domains}; \
             such files wait until you add hosts or change the policy"
        )
    })
}

impl ConversionPreview {
    fn add(&mut self, file: &OutdatedFile) {
        self.files += u64::from(file.is_first);
        for outdated in &file.extents {
            let (extent, plan) = (&outdated.extent, outdated.plan);
            let after = outdated.layout().physical_bytes();
            let way = (outdated.stored, (plan.scheme, plan.class));
            let sums = self.bytes.entry(way).or_default().iter_mut();
            for (sum, bytes) in sums.zip([extent.size, extent.physical_bytes(), after]) {
                *sum = sum.saturating_add(bytes);
            }
        }
    }

    fn report(&self, domains: usize) -> ConvertReport {
        let words = |(scheme, class): &StoredAs| format!("{scheme} on {class}");
        let heading = ["FROM", "TO", "CONTENT", "ON DISKS", "AFTERWARDS"];
        let (mut rows, mut changes) = (vec![heading.map(String::from).to_vec()], Vec::new());
        for ((from, to), [bytes, before, after]) in &self.bytes {
            let sizes = [bytes, before, after].map(|bytes| show_size(*bytes));
            rows.push([words(from), words(to)].into_iter().chain(sizes).collect());
            changes.push(json!({
                "from": words(from),
                "to": words(to),
                "bytes": bytes,
                "physical_bytes": before,
                "physical_bytes_after": after,
            }));
        }
        let (files, examined) = (self.files, self.examined);
        let bytes = self
            .bytes
            .values()
            .map(|sums| sums[0])
            .fold(0, u64::saturating_add);
        let warning = shortage(domains, self.bytes.keys().map(|(_, to)| to.0));
        let mut text = vec![format!("all {examined} files follow their policies")];
        if files > 0 {
            text = lines(&[ColumnAlign::Left; 5], &rows);
            text.push(format!(
                "{files} of {examined} files would be converted, {}; --apply starts that",
                show_size(bytes)
            ));
            text.extend(warning.clone());
        }
        let value = json!({
            "examined": examined,
            "files": files,
            "bytes": bytes,
            "changes": changes,
            "warning": warning,
        });
        (text, value)
    }
}
