//! A concurrent walk that visits each directory before and after those below it.

use std::collections::HashMap;

use futures::TryStreamExt as _;
use futures::stream::FuturesUnordered;

const DIRECTORIES_IN_FLIGHT: usize = 64;

enum WalkStep<J, S, R> {
    Enter(J),
    Leave(S, Vec<R>),
}

enum StepResult<J, S, R> {
    Entered(S, Vec<J>),
    Left(R),
}

/// A directory that waits for its subdirectories.
struct OpenLevel<S, R> {
    parent: u64,
    state: S,
    results: Vec<R>,
    children: usize,
}

/// `enter` turns a directory into a state and its subdirectories. `leave` turns that state and
/// their results, in any order, into its own result. Returns that of `top`.
///
/// The walk goes depth first and without recursion, so few states exist at once.
///
/// # Errors
/// The first error of either function.
pub async fn walk_tree<J, S, R, E>(
    top: J,
    enter: impl AsyncFn(J) -> Result<(S, Vec<J>), E>,
    leave: impl AsyncFn(S, Vec<R>) -> Result<R, E>,
) -> Result<R, E> {
    let run = async |parent: u64, step| {
        let result = match step {
            WalkStep::Enter(job) => {
                let (state, children) = enter(job).await?;
                StepResult::Entered(state, children)
            }
            WalkStep::Leave(state, results) => StepResult::Left(leave(state, results).await?),
        };
        Ok((parent, result))
    };
    let (mut steps, mut running) = (vec![(0, WalkStep::Enter(top))], FuturesUnordered::new());
    let (mut open, mut last) = (HashMap::new(), 0);
    loop {
        while running.len() < DIRECTORIES_IN_FLIGHT
            && let Some((parent, step)) = steps.pop()
        {
            running.push(run(parent, step));
        }
        let number = match running.try_next().await?.expect("the top is left last") {
            (parent, StepResult::Entered(state, jobs)) => {
                last += 1;
                let (results, children) = (Vec::new(), jobs.len());
                open.insert(
                    last,
                    OpenLevel {
                        parent,
                        state,
                        results,
                        children,
                    },
                );
                steps.extend(
                    jobs.into_iter()
                        .rev()
                        .map(|job| (last, WalkStep::Enter(job))),
                );
                last
            }
            (parent, StepResult::Left(result)) => {
                let Some(level) = open.get_mut(&parent) else {
                    return Ok(result);
                };
                level.results.push(result);
                parent
            }
        };
        if open[&number].results.len() == open[&number].children
            && let Some(level) = open.remove(&number)
        {
            steps.push((level.parent, WalkStep::Leave(level.state, level.results)));
        }
    }
}
