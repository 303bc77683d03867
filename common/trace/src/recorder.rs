//! A [`Layer`] that collects the spans of a request as steps, for `eggscli --trace`.
//!
//! **Invariant:** a recorder keeps no more steps than its limit.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Instant;

use eggs_proto::TraceStep;
use parking_lot::Mutex;
use tracing::Span;
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::{ExtensionsMut, LookupSpan as _};
use tracing_subscriber::{Layer, Registry};

/// Deepest level of the tree. Steps below it are left out.
const DEPTH_MAX: usize = 64;
/// The duration of a step that has not ended.
const UNFINISHED: u32 = u32::MAX;

/// The sequence numbers of a step's ancestors, then its own. Paths sort in depth-first order.
type StepPath = Vec<usize>;

/// The steps of one request in one process. Clones share them.
#[derive(Clone, Debug)]
pub struct StepRecorder {
    began: Instant,
    steps_max: usize,
    steps: Arc<Mutex<BTreeMap<StepPath, TraceStep>>>,
}

impl StepRecorder {
    /// Records the first `steps_max` spans below `root`.
    pub(crate) fn attach(root: &Span, steps_max: usize) -> Self {
        let recorder = Self {
            began: Instant::now(),
            steps_max,
            steps: Arc::default(),
        };
        let recorded = RecordedSpan {
            recorder: recorder.clone(),
            path: StepPath::new(),
        };
        with_extensions(root, |mut extensions| extensions.insert(recorded));
        recorder
    }

    /// Returns all steps so far as a tree, in the order in which they began.
    pub fn steps(&self) -> Vec<TraceStep> {
        let mut steps: Vec<_> = self.steps.lock().values().cloned().collect();
        for step in steps.iter_mut().filter(|step| step.took_us == UNFINISHED) {
            step.took_us = self.now_us().saturating_sub(step.began_us);
        }
        steps
    }

    fn now_us(&self) -> u32 {
        u32::try_from(self.began.elapsed().as_micros()).unwrap_or(u32::MAX)
    }
}

/// The extension that connects a span to its step.
#[derive(Clone)]
struct RecordedSpan {
    recorder: StepRecorder,
    path: StepPath,
}

impl RecordedSpan {
    /// Adds a step whose depth is relative to this span. Returns `None` at a limit.
    fn add_child(&self, mut step: TraceStep) -> Option<Self> {
        let mut steps = self.recorder.steps.lock();
        let depth = self.path.len() + usize::from(step.depth);
        if steps.len() >= self.recorder.steps_max || depth > DEPTH_MAX {
            return None;
        }
        step.depth = depth as u8;
        let mut child = self.clone();
        child.path.push(steps.len());
        steps.insert(child.path.clone(), step);
        Some(child)
    }
}

fn with_extensions<T>(span: &Span, access: impl FnOnce(ExtensionsMut<'_>) -> T) -> Option<T> {
    span.with_subscriber(|(id, dispatch)| {
        let span = dispatch.downcast_ref::<Registry>()?.span(id)?;
        Some(access(span.extensions_mut()))
    })?
}

/// Adds the steps of a server below the span of the call. The clocks differ, so the steps are
/// centred in the call: the network takes the rest. Returns `None` if steps were left out.
pub(crate) fn add_remote_steps(call: &Span, remote: Vec<TraceStep>) -> Option<()> {
    let call = with_extensions(call, |mut all| all.get_mut::<RecordedSpan>().cloned())??;
    let began_us = call.recorder.steps.lock().get(&call.path)?.began_us;
    let end_us = |step: &TraceStep| step.began_us.saturating_add(step.took_us);
    let call_us = call.recorder.now_us().saturating_sub(began_us);
    let network_us = call_us.saturating_sub(remote.iter().map(end_us).max()?);
    remote.into_iter().try_for_each(|mut step| {
        step.began_us = step.began_us.saturating_add(began_us + network_us / 2);
        call.add_child(step).map(drop)
    })
}

/// Feeds each span to the recorder of its parent.
pub(crate) struct StepLayer;

impl Layer<Registry> for StepLayer {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, Registry>) {
        let span = context.span(id).expect("a new span is registered");
        let parent = span.parent();
        let parent = parent.and_then(|span| span.extensions().get::<RecordedSpan>().cloned());
        let Some(parent) = parent else { return };
        let mut step = TraceStep {
            began_us: parent.recorder.now_us(),
            took_us: UNFINISHED,
            ..TraceStep::default()
        };
        attributes
            .record(&mut |field: &Field, value: &dyn Debug| copy_field(field, value, &mut step));
        if let Some(recorded) = parent.add_child(step) {
            span.extensions_mut().insert(recorded);
        }
    }

    /// A step ends when it gets its status. A task that it spawned may keep the span open longer.
    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, Registry>) {
        let span = context.span(id).expect("an open span is registered");
        if let Some(RecordedSpan { recorder, path }) = span.extensions().get() {
            recorder
                .steps
                .lock()
                .entry(path.clone())
                .and_modify(|step| {
                    step.took_us = recorder.now_us().saturating_sub(step.began_us);
                    values.record(&mut |field: &Field, value: &dyn Debug| {
                        copy_field(field, value, step)
                    });
                });
        }
    }
}

fn copy_field(field: &Field, value: &dyn Debug, step: &mut TraceStep) {
    match field.name() {
        "otel.name" => step.name = format!("{value:?}"),
        "otel.status_description" => step.failure = Some(format!("{value:?}")),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::TraceId;

    use super::*;
    use crate::{OpenStep, TraceContext, fallible_step, note_event};

    fn record_request() -> (TraceContext, StepRecorder) {
        crate::install_span_layer("test");
        TraceContext::recording(TraceId(1), None, 100)
    }

    fn told(recorder: &StepRecorder) -> Vec<String> {
        let line = |step: TraceStep| {
            let failure = step.failure.map(|why| format!(": {why}"));
            let indent = "  ".repeat(step.depth.into());
            format!("{indent}{}{}", step.name, failure.unwrap_or_default())
        };
        recorder.steps().into_iter().map(line).collect()
    }

    fn named(name: &str) -> impl FnOnce() -> String {
        let name = name.to_owned();
        || name
    }

    #[tokio::test]
    async fn steps_form_a_tree() {
        let (context, recorder) = record_request();
        let work = async {
            let parts = async {
                let first = OpenStep::begin(named("a1"));
                first.span().in_scope(|| note_event(named("a11")));
                first.end();
                fallible_step(named("a2"), async { Err::<(), _>("no") }).await
            };
            fallible_step(named("a"), parts).await.unwrap_err();
            let given_up = OpenStep::begin(named("b"));
            given_up.span().in_scope(|| note_event(named("b1")));
            drop(given_up);
        };
        context.scope(work).await;
        assert_eq!(
            told(&recorder),
            [
                "a: no",
                "  a1",
                "    a11",
                "  a2: no",
                "b: cancelled",
                "  b1"
            ]
        );
    }

    #[test]
    fn steps_of_servers_belong_to_the_request() {
        let (context, recorder) = record_request();
        let step = |depth, name: &str| TraceStep {
            depth,
            name: name.to_owned(),
            ..TraceStep::default()
        };
        context.run(|| {
            let asked = OpenStep::begin(named("server"));
            asked.adopt_steps(vec![
                step(0, "x"),
                step(1, "x1"),
                step(1, "x2"),
                step(0, "y"),
            ]);
            asked.end();
        });
        assert_eq!(
            told(&recorder),
            ["server", "  x", "    x1", "    x2", "  y"]
        );
    }

    #[test]
    fn the_number_of_steps_is_limited() {
        let (context, recorder) = record_request();
        context.run(|| {
            for _ in 0..50 {
                let asked = OpenStep::begin(String::new);
                asked.adopt_steps(vec![TraceStep::default(); 3]);
                asked.end();
            }
        });
        assert_eq!(recorder.steps().len(), 100);
    }

    #[test]
    fn without_a_recorder_no_name_is_made() {
        let name = || panic!("no step is recorded");
        TraceContext::new(TraceId(1)).run(|| OpenStep::begin(name).end());
    }
}
