//! Checks histories of single objects for linearizability.
//!
//! This is the search of Wing and Gong ("Testing and verifying concurrent objects", 1993). As Lowe
//! proposes ("Testing for linearizability", 2017), it remembers visited states: the set of calls
//! that took effect, with the state of the object. A call is a candidate if no other open call was
//! answered before it was made.
//!
//! Two rules keep the search small. A read that can take effect now does so without alternatives,
//! because this never invalidates an order. Among other calls, the ones with the earliest answers
//! come first.
//!
//! A change without an answer may take effect at any time after its call, or never.

use std::collections::HashSet;
use std::hash::Hash;

/// Sequential specification of an object.
pub trait ObjectModel {
    type State: Clone + Eq + Hash;
    /// An operation with its answer.
    type Action;

    /// Returns the next state, or `None` if this state does not allow the answer.
    fn step(&self, state: &Self::State, action: &Self::Action) -> Option<Self::State>;

    /// Whether the action never changes any state. A write that happens to change nothing does not
    /// count.
    fn only_reads(&self, action: &Self::Action) -> bool;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectEvent<A> {
    pub called: u64,
    /// Time of the answer. `None` if the outcome is unknown.
    pub answered: Option<u64>,
    /// The operation with its answer. With an unknown outcome: its effect, if it takes effect.
    pub action: A,
}

/// Result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Linearity {
    Yes,
    /// The history is not linearizable. Holds the calls that blocked the longest orders.
    No {
        /// Positions in the list of events.
        stuck: Vec<usize>,
    },
    /// The search reached its limit.
    Undecided,
}

/// Most states that a search visits.
pub const STATES_MAX: usize = 2_000_000;

/// The calls that took effect, and the resulting state.
#[derive(Clone, PartialEq, Eq, Hash)]
struct SearchState<S> {
    /// All answered calls before this position took effect.
    base: u32,
    /// Later answered calls that took effect, ascending.
    beyond: Vec<u32>,
    /// Unanswered calls that took effect, ascending.
    open: Vec<u32>,
    state: S,
}

impl<S> SearchState<S> {
    fn count(&self) -> usize {
        self.base as usize + self.beyond.len()
    }

    fn has(&self, at: usize) -> bool {
        at < self.base as usize || self.beyond.binary_search(&(at as u32)).is_ok()
    }

    /// The answered call at this position takes effect.
    fn take(&mut self, at: usize) {
        if let Err(place) = self.beyond.binary_search(&(at as u32)) {
            self.beyond.insert(place, at as u32);
        }
        let ahead = (self.base..).zip(&self.beyond);
        let run = ahead.take_while(|(expected, at)| expected == *at).count();
        self.beyond.drain(..run);
        self.base += run as u32;
    }
}

/// Searches for a linearization of the events of one object.
pub fn search<M: ObjectModel>(
    model: &M,
    initial: M::State,
    events: &[ObjectEvent<M::Action>],
    states_max: usize,
) -> Linearity {
    let mut order: Vec<usize> = (0..events.len()).collect();
    order.sort_by_key(|at| events[*at].called);
    let (answered, open): (Vec<usize>, Vec<usize>) = order
        .into_iter()
        .partition(|at| events[*at].answered.is_some());
    let search = LinearizationSearch {
        model,
        events,
        answered,
        open,
    };
    search.run(initial, states_max)
}

struct LinearizationSearch<'a, M: ObjectModel> {
    model: &'a M,
    events: &'a [ObjectEvent<M::Action>],
    /// Positions of answered calls, by call time.
    answered: Vec<usize>,
    /// Positions of unanswered calls, by call time.
    open: Vec<usize>,
}

impl<M: ObjectModel> LinearizationSearch<'_, M> {
    fn run(&self, initial: M::State, states_max: usize) -> Linearity {
        let mut seen = HashSet::new();
        let mut stack = vec![SearchState {
            base: 0,
            beyond: Vec::new(),
            open: Vec::new(),
            state: initial,
        }];
        let (mut best, mut stuck) = (None, Vec::new());
        while let Some(mut config) = stack.pop() {
            self.take_reads(&mut config);
            if config.count() == self.answered.len() {
                return Linearity::Yes;
            }
            if seen.contains(&config) {
                continue;
            }
            if seen.len() >= states_max {
                return Linearity::Undecided;
            }
            let mut candidates = self.candidates(&config);
            if best.is_none_or(|best| config.count() > best) {
                best = Some(config.count());
                stuck = candidates.iter().map(|at| self.answered[*at]).collect();
            }
            // The stack pops the last element first. So unanswered calls go first, then calls with
            // late answers.
            self.push_open(&config, &candidates, &mut stack);
            candidates.sort_by_key(|at| std::cmp::Reverse(self.event(*at).answered));
            for at in candidates {
                if let Some(state) = self.model.step(&config.state, &self.event(at).action) {
                    let mut next = config.clone();
                    next.take(at);
                    next.state = state;
                    stack.push(next);
                }
            }
            seen.insert(config);
        }
        Linearity::No { stuck }
    }

    fn event(&self, at: usize) -> &ObjectEvent<M::Action> {
        &self.events[self.answered[at]]
    }

    /// Answered calls that may take effect next, as positions in `answered`.
    fn candidates(&self, config: &SearchState<M::State>) -> Vec<usize> {
        let mut found = Vec::new();
        let mut first_answer = u64::MAX;
        for at in config.base as usize..self.answered.len() {
            let event = self.event(at);
            if event.called > first_answer {
                break;
            }
            if !config.has(at) {
                first_answer = first_answer.min(event.answered.unwrap_or(u64::MAX));
                found.push(at);
            }
        }
        found.retain(|at| self.event(*at).called <= first_answer);
        found
    }

    fn take_reads(&self, config: &mut SearchState<M::State>) {
        let possible = |at: &usize, state: &M::State| {
            let action = &self.event(*at).action;
            self.model.only_reads(action) && self.model.step(state, action).is_some()
        };
        while let Some(at) = self
            .candidates(config)
            .into_iter()
            .find(|at| possible(at, &config.state))
        {
            config.take(at);
        }
    }

    /// Pushes unanswered changes that may take effect now.
    fn push_open(
        &self,
        config: &SearchState<M::State>,
        candidates: &[usize],
        stack: &mut Vec<SearchState<M::State>>,
    ) {
        let answers = candidates.iter().map(|at| self.event(*at).answered);
        let first_answer = answers.flatten().min().unwrap_or(u64::MAX);
        for (at, event) in self.open.iter().map(|at| &self.events[*at]).enumerate() {
            if event.called > first_answer {
                break;
            }
            let Err(place) = config.open.binary_search(&(at as u32)) else {
                continue;
            };
            match self.model.step(&config.state, &event.action) {
                Some(state) if state != config.state => {
                    let mut next = config.clone();
                    next.open.insert(place, at as u32);
                    next.state = state;
                    stack.push(next);
                }
                Some(_) | None => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A register with writes and reads.
    struct Register;

    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Act {
        Write(u8),
        Read(u8),
    }

    impl ObjectModel for Register {
        type State = u8;
        type Action = Act;

        fn step(&self, state: &u8, action: &Act) -> Option<u8> {
            match action {
                Act::Write(value) => Some(*value),
                Act::Read(value) => (value == state).then_some(*state),
            }
        }

        fn only_reads(&self, action: &Act) -> bool {
            matches!(action, Act::Read(_))
        }
    }

    const fn event(called: u64, answered: u64, action: Act) -> ObjectEvent<Act> {
        let answered = if answered == 0 { None } else { Some(answered) };
        ObjectEvent {
            called,
            answered,
            action,
        }
    }

    fn search_all(events: &[ObjectEvent<Act>]) -> Linearity {
        search(&Register, 0, events, 10_000)
    }

    #[test]
    fn a_stale_read_is_seen() {
        use Act::{Read, Write};
        let mut events = vec![
            event(1, 2, Write(1)),
            event(3, 4, Write(2)),
            event(5, 6, Read(1)),
        ];
        assert_eq!(search_all(&events), Linearity::No { stuck: vec![2] });
        events[2] = event(3, 6, Read(1));
        assert_eq!(
            search_all(&events),
            Linearity::Yes,
            "it overlaps the second write"
        );
    }

    #[test]
    fn an_unknown_write_happens_late_or_never_but_not_twice() {
        use Act::{Read, Write};
        let unknown = event(1, 0, Write(1));
        let reads = |values: &[u8]| -> Vec<_> {
            let read = |(n, value): (usize, &u8)| {
                let at = 10 + n as u64 * 2;
                event(at, at + 1, Read(*value))
            };
            let reads = values.iter().enumerate().map(read);
            std::iter::once(unknown.clone()).chain(reads).collect()
        };
        assert_eq!(search_all(&reads(&[0, 0])), Linearity::Yes);
        assert_eq!(search_all(&reads(&[0, 1, 1])), Linearity::Yes);
        assert!(matches!(
            search_all(&reads(&[0, 1, 0])),
            Linearity::No { .. }
        ));
    }

    #[test]
    fn a_long_search_is_given_up() {
        // Overlapping writes, and a read of a value that no client wrote.
        let writes = (0..30).map(|n| event(n, 1000, Act::Write(n as u8)));
        let events: Vec<_> = writes.chain([event(1001, 1002, Act::Read(99))]).collect();
        assert_eq!(search_all(&events), Linearity::Undecided);
    }

    /// Tries all orders.
    fn by_force(state: u8, left: &[ObjectEvent<Act>]) -> bool {
        let answers = left.iter().filter_map(|event| event.answered).min();
        let Some(first_answer) = answers else {
            return true; // only unknown ones are left
        };
        (0..left.len()).any(|at| {
            let event = &left[at];
            event.called <= first_answer
                && Register.step(&state, &event.action).is_some_and(|state| {
                    let mut rest = left.to_vec();
                    rest.remove(at);
                    by_force(state, &rest)
                })
        })
    }

    fn any_event() -> impl Strategy<Value = ObjectEvent<Act>> {
        let action = prop_oneof![(1..4u8).prop_map(Act::Write), (0..4u8).prop_map(Act::Read)];
        (0..12u64, 1..8u64, 0..8u8, action).prop_map(|(called, takes, ending, action)| {
            ObjectEvent {
                called,
                answered: (ending > 0).then_some(called + takes),
                action,
            }
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]

        #[test]
        fn the_search_agrees_with_trying_all_orders(events in prop::collection::vec(any_event(), 0..7)) {
            let found = search(&Register, 0, &events, 1_000_000);
            prop_assert_eq!(found == Linearity::Yes, by_force(0, &events));
        }

        #[test]
        fn sequential_histories_are_linearizable(
            writes in prop::collection::vec((any::<bool>(), 0..4u8, 0..10u64, 0..10u64), 1..60)
        ) {
            // Each event takes effect at its own time. Its interval contains this time.
            let mut state = 0;
            let events: Vec<_> = writes.iter().enumerate().map(|(n, (is_write, value, before, after))| {
                let at = 100 + n as u64 * 3;
                let action = if *is_write { Act::Write(*value) } else { Act::Read(state) };
                if *is_write { state = *value; }
                event(at - before, at + after + 1, action)
            }).collect();
            prop_assert_eq!(search(&Register, 0, &events, STATES_MAX), Linearity::Yes);
        }
    }
}
