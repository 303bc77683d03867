//! Re-encodes files whose scheme or storage class differs from the policy of their directory.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::path::Path;
use std::time::Duration;

use eggs_client::Client;
use eggs_client::maintenance::{ConversionWalk, OutdatedFile};
use eggs_proto::conversion::ConversionScope;
use eggs_proto::redundancy::{ExtentForm, Losses, Topology};
use eggs_proto::settings::SettingChange;
use eggs_proto::{Extent, ExtentBody, InodeId, StorageClass};
use serde::Serialize;

use crate::error::{AdminResult, ErrorContext as _, reject};
use crate::format::size::show_size;
use crate::format::table::TextTable;
use crate::format::time::show_log;
use crate::outcome::ChangeReceipt;
use crate::requests::{fetch_settings, resolve_path};
use crate::session::{AdminSession, ProgressStep};

/// The running conversions, the oldest first.
#[derive(Debug, Serialize)]
pub struct ConversionList {
    conversions: Vec<RunningConversion>,
}

#[derive(Debug, Serialize)]
struct RunningConversion {
    requested: String,
    path: String,
}

/// What a conversion would do. Blocks that several files share count for each of them.
#[derive(Debug, Default, Serialize)]
pub struct ConversionPreview {
    examined: usize,
    files: u64,
    bytes: u64,
    changes: Vec<LayoutChange>,
    warning: Option<String>,
}

#[derive(Debug, Serialize)]
struct LayoutChange {
    from: String,
    to: String,
    bytes: u64,
    physical_bytes: u64,
    physical_bytes_after: u64,
}

/// Lists the running conversions.
///
/// # Errors
/// Fails if the registry is unreachable, or the client lacks the cluster secret.
pub async fn list_conversions(client: &Client) -> AdminResult<ConversionList> {
    let mut requests = Vec::from_iter(fetch_settings(client).await?.conversions.into_values());
    requests.sort_by_key(|request| request.requested);
    let conversions = Vec::from_iter(requests.into_iter().map(|request| RunningConversion {
        requested: show_log(request.requested),
        path: request.path,
    }));
    Ok(ConversionList { conversions })
}

/// Asks the collectors to convert a file or a tree. It does not wait for them.
///
/// # Errors
/// Fails if the path does not exist, or the client lacks the cluster secret. A retry is safe.
pub async fn start_conversion(client: &Client, path: &Path) -> AdminResult<ChangeReceipt> {
    let (scope, shown) = (resolve_scope(client, path).await?, path.to_string_lossy());
    let (action, path) = (format!("convert {shown}"), shown.to_string());
    let policies = client.policies(scope.dir).await.context(&action)?;
    let change = SettingChange::Convert { scope, path };
    client.change_setting(change).await.context(action)?;
    let warning = check_width(client, policies.all_plans().map(|plan| plan.form()));
    let mut message =
        format!("the collectors convert {shown}; `eggscli gc status` shows their progress");
    message.extend(warning.iter().map(|warning| format!("\n{warning}")));
    let receipt = ChangeReceipt::new(message).with_value("requested", shown);
    Ok(receipt.with_value("warning", warning))
}

/// Cancels a conversion, by the path of its request or by the current path of its target.
///
/// # Errors
/// `Rejected` if no such conversion is running.
pub async fn cancel_conversion(client: &Client, path: &Path) -> AdminResult<ChangeReceipt> {
    let running = fetch_settings(client).await?.conversions;
    let shown = path.to_string_lossy();
    let scope = match running.iter().find(|(_, request)| request.path == shown) {
        Some((scope, _)) => *scope,
        None => resolve_scope(client, path).await?,
    };
    if !running.contains_key(&scope) {
        reject!("{shown} is not being converted; `eggscli gc convert` lists the conversions");
    }
    let cancelled = client.change_setting(SettingChange::CancelConversion(scope));
    cancelled.await.context("cancel the conversion")?;
    let message = format!("the conversion of {shown} is cancelled; converted files stay converted");
    Ok(ChangeReceipt::new(message).with_value("cancelled", shown))
}

/// Walks a tree, and sums up what a conversion would change.
///
/// # Errors
/// Fails if the path does not exist, or a shard is unreachable.
pub async fn preview_conversion(
    session: &AdminSession,
    path: &Path,
) -> AdminResult<ConversionPreview> {
    let (client, action) = (&session.client, format!("examine {}", path.display()));
    let mut walk = ConversionWalk::new(resolve_scope(client, path).await?);
    let progress = (session.begin_step)(ProgressStep::Search);
    let (totals, mut preview) = (
        RefCell::<OutdatedTotals>::default(),
        ConversionPreview::default(),
    );
    while let Some(batch) = walk.next_batch(client).await {
        let batch = batch.context(&action)?;
        let add_file = async |file: OutdatedFile| totals.borrow_mut().add_file(&file);
        if let Some((_, error)) = batch.visit_outdated(client, add_file).await.pop() {
            return Err(error).context(action);
        }
        preview.examined += batch.files();
        progress.advance(batch.files() as u64);
    }
    let totals = totals.take();
    preview.files = totals.files;
    preview.warning = check_width(client, totals.bytes.keys().map(|[_, (form, _)]| *form));
    for (layouts, [bytes, physical_bytes, physical_bytes_after]) in totals.bytes {
        let [from, to] = layouts.map(|(form, class)| format!("{} on {class}", form.scheme));
        preview.bytes = preview.bytes.saturating_add(bytes);
        preview.changes.push(LayoutChange {
            from,
            to,
            bytes,
            physical_bytes,
            physical_bytes_after,
        });
    }
    Ok(preview)
}

/// What a conversion would gain, judged by the first large files of the tree.
#[derive(Debug, Serialize)]
pub struct ConversionGain {
    examined: usize,
    /// The examined files that do not follow their policies.
    files: u64,
    physical_bytes: u64,
    physical_bytes_after: u64,
    /// What those files survive at least, now and afterwards.
    survive: Losses,
    survive_after: Losses,
}

/// Examines a few large files. Returns `None` unless a conversion makes them smaller or safer.
///
/// It takes a second at most, whatever the size of the tree, and leaves out what it cannot read.
pub(crate) async fn sample_conversion(client: &Client) -> Option<ConversionGain> {
    const FILES_MAX: usize = 32;
    const PAGES_MAX: usize = 64;
    const LARGE_BYTES: u64 = 1 << 20;
    let (dir, file) = (InodeId::ROOT, None);
    let mut walk = ConversionWalk::new(ConversionScope { dir, file });
    let (totals, mut examined) = (RefCell::<OutdatedTotals>::default(), 0);
    let sampling = async {
        for _ in 0..PAGES_MAX {
            let Some(Ok(mut batch)) = walk.next_batch(client).await else {
                return;
            };
            batch.retain_larger(LARGE_BYTES, FILES_MAX - examined);
            examined += batch.files();
            let add_file = async |file: OutdatedFile| {
                // The collector completes the others by itself.
                if file.extents.iter().all(|it| is_complete(&it.extent)) {
                    totals.borrow_mut().add_file(&file);
                }
            };
            batch.visit_outdated(client, add_file).await;
            if examined == FILES_MAX {
                return;
            }
        }
    };
    let _is_partial = tokio::time::timeout(Duration::from_secs(1), Box::pin(sampling)).await;
    let OutdatedTotals { files, bytes } = totals.take();
    let sum = |at: usize| bytes.values().map(|sums| sums[at]).sum();
    let promise = |at: usize| bytes.keys().map(|forms| forms[at].0.promise()).min();
    let gain = ConversionGain {
        examined,
        files,
        physical_bytes: sum(1),
        physical_bytes_after: sum(2),
        survive: promise(0)?,
        survive_after: promise(1)?,
    };
    let is_gain =
        gain.physical_bytes_after < gain.physical_bytes || gain.survive_after > gain.survive;
    is_gain.then_some(gain)
}

fn is_complete(extent: &Extent) -> bool {
    let ExtentBody::Blocks { blocks, .. } = &extent.body else {
        return true;
    };
    blocks.iter().all(|block| block.place().is_some())
}

impl Display for ConversionGain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (files, examined) = (self.files, self.examined);
        let [before, after] = [self.physical_bytes, self.physical_bytes_after].map(show_size);
        write!(
            f,
            "{files} of {examined} examined files have an older form: after `eggscli gc convert /` \
             they take {after} instead of {before}"
        )?;
        let (before, after) = (self.survive, self.survive_after);
        if before != after {
            write!(f, ", and survive the loss of {after} instead of {before}")?;
        }
        Ok(())
    }
}

#[derive(Default)]
struct OutdatedTotals {
    files: u64,
    /// Bytes of content, and their space before and after, by the old and the new layout.
    bytes: BTreeMap<[(ExtentForm, StorageClass); 2], [u64; 3]>,
}

impl OutdatedTotals {
    fn add_file(&mut self, file: &OutdatedFile) {
        self.files += u64::from(file.is_first);
        for outdated in &file.extents {
            let (extent, after) = (&outdated.extent, outdated.layout().physical_bytes());
            let (stored, plan) = (outdated.stored, outdated.plan);
            let layouts = [(stored.form, stored.class), (plan.form(), plan.class())];
            let sums = self.bytes.entry(layouts).or_default().iter_mut();
            for (sum, bytes) in sums.zip([extent.size, extent.physical_bytes(), after]) {
                *sum = sum.saturating_add(bytes);
            }
        }
    }
}

async fn resolve_scope(client: &Client, path: &Path) -> AdminResult<ConversionScope> {
    let found = resolve_path(client, path, "convert").await?;
    if found.inode.is_read_only() {
        crate::error::reject!(
            "cannot convert {}: snapshots have no policies; convert the directory of the \
             snapshots, whose files share their content",
            path.display()
        );
    }
    let file = Some(found.inode).filter(|inode| !inode.is_directory());
    let dir = file.map_or(found.inode, |_| found.parent);
    Ok(ConversionScope { dir, file })
}

/// Returns a warning if the widest scheme needs more failure domains than the cluster has.
fn check_width(client: &Client, forms: impl Iterator<Item = ExtentForm>) -> Option<String> {
    let widest = forms.max_by_key(|form| form.domains())?;
    let (needed, domains) = (
        widest.domains(),
        Topology::from_map(&client.map()).domains(),
    );
    (needed > domains).then_some(format!(
        "warning: {widest} needs {needed} failure domains, and the cluster has {domains}; such \
         files wait until you add hosts or change the policy"
    ))
}

impl Display for ConversionList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.conversions.is_empty() {
            return writeln!(f, "no conversion is under way");
        }
        let mut table = TextTable::new("REQUESTED|PATH");
        for conversion in &self.conversions {
            table.add_row(&[&conversion.requested, &conversion.path]);
        }
        table.fmt(f)
    }
}

impl Display for ConversionPreview {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (files, examined) = (self.files, self.examined);
        if files == 0 {
            return writeln!(f, "all {examined} files follow their policies");
        }
        let mut table = TextTable::new("FROM|TO|CONTENT|ON DISKS|AFTERWARDS");
        for row in &self.changes {
            let sizes = [row.bytes, row.physical_bytes, row.physical_bytes_after];
            let [content, before, after] = sizes.map(show_size);
            table.add_row(&[&row.from, &row.to, &content, &before, &after]);
        }
        write!(f, "{table}{files} of {examined} files would be converted, ")?;
        writeln!(f, "{}", show_size(self.bytes))?;
        self.warning.iter().try_for_each(|it| writeln!(f, "{it}"))
    }
}
