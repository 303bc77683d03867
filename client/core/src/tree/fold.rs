//! The traversal behind all work on trees: copying, removing, restoring, comparing and hashing.

use std::collections::HashMap;
use std::ops::ControlFlow;

use futures::stream::FuturesUnordered;
use futures::{TryFutureExt as _, TryStreamExt as _};

const NODES_IN_FLIGHT: usize = 64;

enum FoldStep<N, S, R> {
    Enter(N),
    Leave(S, Vec<R>),
}

enum StepResult<N, S, R> {
    Entered(S, Vec<N>),
    Left(R),
}

/// The number of a node's parent, and the node's position among its children.
type ChildSlot = (u64, usize);

/// A node that waits for its children.
struct OpenNode<S, R> {
    slot: ChildSlot,
    state: S,
    results: Vec<Option<R>>,
    missing: usize,
}

/// Visits each node of a tree before and after its children, 64 nodes at a time.
///
/// `enter` turns a node into a state and its children. `leave` turns that state and their results,
/// in their order, into the node's result. Returns that of `top`. The traversal goes depth first
/// and without recursion, so few states exist at once.
///
/// # Errors
/// The first error of either function.
pub async fn fold_tree<N, S, R, E, Entering, Leaving>(
    top: N,
    enter: impl Fn(N) -> Entering,
    leave: impl Fn(S, Vec<R>) -> Leaving,
) -> Result<R, E>
where
    Entering: Future<Output = Result<(S, Vec<N>), E>>,
    Leaving: Future<Output = Result<R, E>>,
{
    let leave = |state, results| leave(state, results).map_ok(ControlFlow::Break);
    fold_in_batches(top, enter, leave).await
}

/// Like [`fold_tree`], but `leave` may continue with a new state and further children. So the
/// children of a node need not fit into memory together.
///
/// # Errors
/// The first error of either function.
pub async fn fold_in_batches<N, S, R, E, Entering, Leaving>(
    top: N,
    enter: impl Fn(N) -> Entering,
    leave: impl Fn(S, Vec<R>) -> Leaving,
) -> Result<R, E>
where
    Entering: Future<Output = Result<(S, Vec<N>), E>>,
    Leaving: Future<Output = Result<ControlFlow<R, (S, Vec<N>)>, E>>,
{
    let (enter, leave) = (&enter, &leave);
    let run = |slot: ChildSlot, step| async move {
        let result = match step {
            FoldStep::Enter(node) => {
                let (state, children) = enter(node).await?;
                StepResult::Entered(state, children)
            }
            FoldStep::Leave(state, results) => match leave(state, results).await? {
                ControlFlow::Continue((state, children)) => StepResult::Entered(state, children),
                ControlFlow::Break(result) => StepResult::Left(result),
            },
        };
        Ok((slot, result))
    };
    let mut steps = vec![((0, 0), FoldStep::Enter(top))];
    let (mut running, mut open, mut last) = (FuturesUnordered::new(), HashMap::new(), 0);
    loop {
        while running.len() < NODES_IN_FLIGHT
            && let Some((slot, step)) = steps.pop()
        {
            running.push(run(slot, step));
        }
        let number = match running.try_next().await?.expect("the top is left last") {
            (slot, StepResult::Entered(state, children)) => {
                last += 1;
                let node = OpenNode {
                    slot,
                    state,
                    results: children.iter().map(|_| None).collect(),
                    missing: children.len(),
                };
                open.insert(last, node);
                let children = children.into_iter().enumerate().rev();
                steps.extend(children.map(|(at, child)| ((last, at), FoldStep::Enter(child))));
                last
            }
            ((parent, at), StepResult::Left(result)) => {
                let Some(node) = open.get_mut(&parent) else {
                    return Ok(result);
                };
                node.results[at] = Some(result);
                node.missing -= 1;
                parent
            }
        };
        if open[&number].missing == 0
            && let Some(node) = open.remove(&number)
        {
            let results = node.results.into_iter().flatten().collect();
            steps.push((node.slot, FoldStep::Leave(node.state, results)));
        }
    }
}
