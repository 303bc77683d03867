//! Records the steps of a traced request.
//!
//! **Invariant:** a recorder keeps no more steps than its limit.

use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_proto::{TraceId, TraceStep};
use futures::FutureExt as _;
use parking_lot::Mutex;

use crate::TraceContext;

/// Deepest level of the tree. Steps below it are left out.
const DEPTH_MAX: u8 = 64;

/// The steps of one request in one process. Clones share them.
#[derive(Clone, Debug)]
pub struct StepRecorder {
    began: Instant,
    steps_max: usize,
    steps: Arc<Mutex<Vec<RecordedStep>>>,
}

#[derive(Debug)]
struct RecordedStep {
    parent: Option<usize>,
    has_ended: bool,
    step: TraceStep,
}

/// Where new steps belong.
#[derive(Clone, Debug)]
pub(crate) struct StepParent {
    recorder: StepRecorder,
    /// Index of the step; `None` for the request itself.
    index: Option<usize>,
}

impl StepRecorder {
    /// Returns an empty recorder. It leaves out all steps after the first `steps_max`.
    pub(crate) fn new(steps_max: usize) -> Self {
        Self {
            began: Instant::now(),
            steps_max,
            steps: Arc::default(),
        }
    }

    /// Returns all steps so far as a tree, in the order in which they began.
    pub fn steps(&self) -> Vec<TraceStep> {
        let now = self.micros_at(Instant::now());
        let steps = self.steps.lock();
        let mut parts: Vec<Vec<usize>> = vec![Vec::new(); steps.len()];
        let mut tops = Vec::new();
        for (index, recorded) in steps.iter().enumerate() {
            let siblings = recorded.parent.and_then(|parent| parts.get_mut(parent));
            siblings.unwrap_or(&mut tops).push(index);
        }
        let mut tree = Vec::with_capacity(steps.len());
        let began = |index: &usize| std::cmp::Reverse((steps[*index].step.began_us, *index));
        // The next step is the last one.
        let mut next = tops;
        next.sort_unstable_by_key(began);
        while let Some(index) = next.pop() {
            let mut step = steps[index].step.clone();
            if !steps[index].has_ended {
                step.took_us = now.saturating_sub(step.began_us);
            }
            tree.push(step);
            let mut below = std::mem::take(&mut parts[index]);
            below.sort_unstable_by_key(began);
            next.append(&mut below);
        }
        tree
    }

    pub(crate) fn root(&self) -> StepParent {
        StepParent {
            recorder: self.clone(),
            index: None,
        }
    }

    fn close(&self, index: usize, ended: Instant, failure: Option<String>) {
        let ended = self.micros_at(ended);
        let recorded = &mut self.steps.lock()[index];
        recorded.has_ended = true;
        recorded.step.took_us = ended.saturating_sub(recorded.step.began_us);
        recorded.step.failure = failure;
    }

    fn micros_at(&self, time: Instant) -> u32 {
        micros(time.saturating_duration_since(self.began))
    }
}

impl StepParent {
    /// Adds a step and returns its index; `None` if a limit is reached.
    fn add(&self, name: String, began: Instant) -> Option<usize> {
        let began_us = self.recorder.micros_at(began);
        let mut steps = self.recorder.steps.lock();
        let depth = self.index.map_or(0, |index| steps[index].step.depth + 1);
        if steps.len() >= self.recorder.steps_max || depth > DEPTH_MAX {
            return None;
        }
        let step = TraceStep {
            depth,
            name,
            began_us,
            ..TraceStep::default()
        };
        let parent = self.index;
        steps.push(RecordedStep {
            parent,
            has_ended: false,
            step,
        });
        Some(steps.len() - 1)
    }
}

fn micros(time: Duration) -> u32 {
    u32::try_from(time.as_micros()).unwrap_or(u32::MAX)
}

/// A step that has begun. It fails as given up if it is dropped.
///
/// Does nothing if the steps of the current request are not recorded.
#[derive(Debug)]
pub struct OpenStep {
    context: TraceContext,
    open: Option<(StepRecorder, usize)>,
}

impl OpenStep {
    /// Begins a step of the current request.
    pub fn begin(name: impl FnOnce() -> String) -> Self {
        let mut context = TraceContext::current();
        let open = context.parent.as_mut().and_then(|parent| {
            let index = parent.add(name(), Instant::now())?;
            parent.index = Some(index);
            Some((parent.recorder.clone(), index))
        });
        Self { context, open }
    }

    /// The id of the current request.
    pub const fn id(&self) -> Option<TraceId> {
        self.context.id()
    }

    /// Returns true if this step is recorded.
    pub const fn is_recorded(&self) -> bool {
        self.open.is_some()
    }

    /// The context for the parts of this step.
    pub fn context(&self) -> TraceContext {
        self.context.clone()
    }

    /// Adds the first part of this step, which has ended.
    pub fn note_beginning(&self, name: &str, ended: Instant) {
        let Some((recorder, index)) = &self.open else {
            return;
        };
        let began_us = recorder.steps.lock()[*index].step.began_us;
        let began = recorder.began + Duration::from_micros(began_us.into());
        let parent = self.context.parent.as_ref();
        if let Some(part) = parent.and_then(|parent| parent.add(name.to_owned(), began)) {
            recorder.close(part, ended, None);
        }
    }

    /// Ends the step.
    pub fn end(mut self) {
        self.close(None);
    }

    /// Ends the step with its result.
    pub fn end_with<T, E: Display>(mut self, result: &Result<T, E>) {
        if self.is_recorded() {
            self.close(result.as_ref().err().map(ToString::to_string));
        }
    }

    /// Adds the steps of the server that answered this one. They are in the middle of this step:
    /// the network takes the rest.
    pub fn adopt(&self, answered: Vec<TraceStep>) {
        let Some((recorder, index)) = &self.open else {
            return;
        };
        let now = recorder.micros_at(Instant::now());
        let ends = |step: &TraceStep| step.began_us.saturating_add(step.took_us);
        let took = answered.iter().map(ends).max().unwrap_or(0);
        let mut steps = recorder.steps.lock();
        let (began, depth) = (steps[*index].step.began_us, steps[*index].step.depth + 1);
        let offset = began + now.saturating_sub(began).saturating_sub(took) / 2;
        // The last step of each level.
        let mut above = vec![*index];
        for mut step in answered {
            above.truncate(usize::from(step.depth) + 1);
            let deeper = step.depth.saturating_add(depth);
            if steps.len() >= recorder.steps_max || deeper > DEPTH_MAX {
                return;
            }
            step.depth = deeper;
            step.began_us = step.began_us.saturating_add(offset);
            let parent = above.last().copied();
            above.push(steps.len());
            steps.push(RecordedStep {
                parent,
                has_ended: true,
                step,
            });
        }
    }

    fn close(&mut self, failure: Option<String>) {
        let Some((recorder, index)) = self.open.take() else {
            return;
        };
        recorder.close(index, Instant::now(), failure);
    }
}

impl Drop for OpenStep {
    fn drop(&mut self) {
        if self.is_recorded() {
            self.close(Some("given up".to_owned()));
        }
    }
}

/// Runs a future as a step of the current request.
pub fn step<F: Future>(
    name: impl FnOnce() -> String,
    future: F,
) -> impl Future<Output = F::Output> {
    let open = OpenStep::begin(name);
    open.context().scope(future).inspect(move |_| open.end())
}

/// Like [`step`], for a future that may fail.
pub fn fallible_step<T, E: Display>(
    name: impl FnOnce() -> String,
    future: impl Future<Output = Result<T, E>>,
) -> impl Future<Output = Result<T, E>> {
    let open = OpenStep::begin(name);
    let scoped = open.context().scope(future);
    scoped.inspect(move |result| open.end_with(result))
}

/// Adds an event to the current request.
pub fn note_event(name: impl FnOnce() -> String) {
    OpenStep::begin(name).end();
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let (context, recorder) = TraceContext::recording(TraceId(1), 100);
        let work = async {
            let parts = async {
                step(named("a1"), async { note_event(named("a11")) }).await;
                fallible_step(named("a2"), async { Err::<(), _>("no") }).await
            };
            step(named("a"), parts).await.unwrap_err();
            let given_up = OpenStep::begin(named("b"));
            given_up.note_beginning("b1", Instant::now());
            drop(given_up);
        };
        context.scope(work).await;
        assert_eq!(
            told(&recorder),
            ["a", "  a1", "    a11", "  a2: no", "b: given up", "  b1"]
        );
    }

    #[test]
    fn steps_of_servers_belong_to_the_request() {
        let (context, recorder) = TraceContext::recording(TraceId(1), 100);
        let step = |depth, name: &str| TraceStep {
            depth,
            name: name.to_owned(),
            ..TraceStep::default()
        };
        context.run(|| {
            let asked = OpenStep::begin(named("server"));
            asked.adopt(vec![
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
        let (context, recorder) = TraceContext::recording(TraceId(1), 100);
        context.run(|| {
            for _ in 0..50 {
                let asked = OpenStep::begin(String::new);
                asked.adopt(vec![TraceStep::default(); 3]);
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
