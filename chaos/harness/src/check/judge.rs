//! Splits a history into objects, and checks each of them.

use std::collections::{BTreeMap, BTreeSet};

use super::linear::{Linearity, ObjectEvent, ObjectModel, STATES_MAX, search};
use super::verdict::{CheckFinding, HistoryVerdict};
use super::{element, explain, register, token, tree};
use crate::history::{CallAnswer, ClientOperation, History, RecordedCall, RefusalKind};

pub fn judge(history: &History) -> HistoryVerdict {
    let mut verdict = HistoryVerdict::default();
    let mut parts = ObjectEvents::default();
    for (at, call) in history.calls.iter().enumerate() {
        if let CallAnswer::Wrong { why } = &call.answer {
            verdict.findings.push(CheckFinding {
                about: format!("call {}", call.id),
                what: format!("{why}\n{}", explain::calls([call])),
                calls: vec![call.id],
            });
        }
        parts.add(at, call);
    }
    verdict.findings.extend(silent_loss(history));
    parts.add_listings(history, &mut verdict);
    let context = JudgeContext { history };
    for (key, events) in &parts.registers {
        context.check(
            &register::RegisterModel,
            None,
            events,
            &format!("register {key}"),
            &mut verdict,
        );
    }
    for ((set, element), events) in &parts.elements {
        let about = format!("name {element} of directory {set}");
        context.check(&element::ElementModel, false, events, &about, &mut verdict);
    }
    for (token, events) in &parts.tokens {
        context.check(
            &token::TokenModel,
            None,
            events,
            &format!("token {token}"),
            &mut verdict,
        );
    }
    for (tree, events) in &parts.trees {
        context.check(
            &tree::TreeModel,
            Vec::new(),
            events,
            &format!("tree {tree}"),
            &mut verdict,
        );
    }
    verdict
}

/// If any acknowledged file is unreadable at the end of a run, health says so.
fn silent_loss(history: &History) -> Option<CheckFinding> {
    let survey = history.survey.as_ref().filter(|it| it.has_silent_loss())?;
    let first = survey.unreadable.first()?;
    let count = survey.unreadable.len();
    Some(CheckFinding {
        about: "health".into(),
        what: format!("health does not report that {count} files are unreadable, such as {first}"),
        calls: Vec::new(),
    })
}

/// An event and the position of its call.
type PlacedEvent<A> = (usize, ObjectEvent<A>);

/// Events by object.
#[derive(Default)]
struct ObjectEvents {
    registers: BTreeMap<u64, Vec<PlacedEvent<register::RegisterAction>>>,
    elements: BTreeMap<(u64, u64), Vec<PlacedEvent<element::ElementAction>>>,
    tokens: BTreeMap<u64, Vec<PlacedEvent<token::TokenAction>>>,
    trees: BTreeMap<u64, Vec<PlacedEvent<tree::TreeAction>>>,
}

impl ObjectEvents {
    fn add(&mut self, at: usize, call: &RecordedCall) {
        match &call.operation {
            ClientOperation::Create { key, .. }
            | ClientOperation::Replace { key, .. }
            | ClientOperation::RenameOver { key, .. }
            | ClientOperation::Clear { key }
            | ClientOperation::Delete { key }
            | ClientOperation::Read { key } => {
                let events = self.registers.entry(*key).or_default();
                events.extend(register_action(call).map(|action| (at, event(call, action))));
            }
            ClientOperation::Add { set, element }
            | ClientOperation::Remove { set, element }
            | ClientOperation::Take {
                counter: set,
                number: element,
            } => {
                let events = self.elements.entry((*set, *element)).or_default();
                events.extend(element_action(call).map(|action| (at, event(call, action))));
            }
            ClientOperation::Place { token, .. }
            | ClientOperation::Move { token, .. }
            | ClientOperation::Look { token, .. } => {
                let events = self.tokens.entry(*token).or_default();
                events.extend(token_action(call).map(|action| (at, event(call, action))));
            }
            ClientOperation::Plant { tree, .. }
            | ClientOperation::Graft { tree, .. }
            | ClientOperation::Peek { tree, .. }
            | ClientOperation::Survey { tree } => {
                let events = self.trees.entry(*tree).or_default();
                events.extend(tree_action(call).map(|action| (at, event(call, action))));
            }
            ClientOperation::List { .. } | ClientOperation::Count { .. } => {} // see `add_listings`
        }
    }

    /// A listing says of each name whether it exists, also of names that it does not contain.
    fn add_listings(&mut self, history: &History, verdict: &mut HistoryVerdict) {
        for (at, call) in history.calls.iter().enumerate() {
            let set = match &call.operation {
                ClientOperation::List { set } | ClientOperation::Count { counter: set } => *set,
                _change_or_other => continue,
            };
            let CallAnswer::Elements { elements } = &call.answer else {
                continue;
            };
            let listed: BTreeSet<u64> = elements.iter().copied().collect();
            if listed.len() < elements.len() {
                verdict.findings.push(CheckFinding {
                    about: format!("directory {set}"),
                    what: format!("a listing has a name twice\n{}", explain::calls([call])),
                    calls: vec![call.id],
                });
            }
            for (_, events) in self.elements.range_mut((set, 0)..=(set, u64::MAX)) {
                events.push((at, event(call, element::ElementAction::Seen(false))));
            }
            for element in listed {
                let events = self.elements.entry((set, element)).or_default();
                if events.last().is_some_and(|(last, _)| *last == at) {
                    events.pop();
                }
                events.push((at, event(call, element::ElementAction::Seen(true))));
            }
        }
    }
}

fn event<A>(call: &RecordedCall, action: A) -> ObjectEvent<A> {
    let unknown = matches!(call.answer, CallAnswer::Unknown { .. });
    ObjectEvent {
        called: call.called,
        answered: (!unknown).then_some(call.answered),
        action,
    }
}

/// Whether a change took effect, may have, or why it was refused. `None` if the answer reveals
/// nothing.
fn ending(call: &RecordedCall) -> Option<Result<(), RefusalKind>> {
    match &call.answer {
        CallAnswer::Done | CallAnswer::Unknown { .. } => Some(Ok(())),
        CallAnswer::Refused { why } => Some(Err(*why)),
        CallAnswer::Value { .. }
        | CallAnswer::Elements { .. }
        | CallAnswer::Found { .. }
        | CallAnswer::Parents { .. }
        | CallAnswer::Failed { .. }
        | CallAnswer::Wrong { .. } => None,
    }
}

fn register_action(call: &RecordedCall) -> Option<register::RegisterAction> {
    use register::RegisterAction;
    let refused = |why| match why {
        RefusalKind::Exists => RegisterAction::WasThere,
        RefusalKind::NotFound | RefusalKind::Loop => RegisterAction::WasNotThere,
    };
    match &call.operation {
        ClientOperation::Create { value, .. } => ending(call)
            .map(|ending| ending.map_or_else(refused, |()| RegisterAction::Create(*value))),
        ClientOperation::Replace { value, .. } | ClientOperation::RenameOver { value, .. } => {
            ending(call)?.ok().map(|()| RegisterAction::Replace(*value))
        }
        ClientOperation::Clear { .. } => ending(call)?.ok().map(|()| RegisterAction::Clear),
        ClientOperation::Delete { .. } => {
            ending(call).map(|ending| ending.map_or_else(refused, |()| RegisterAction::Delete))
        }
        _read => match &call.answer {
            CallAnswer::Value { value } => Some(RegisterAction::Read(*value)),
            _nothing_learned => None,
        },
    }
}

fn element_action(call: &RecordedCall) -> Option<element::ElementAction> {
    use element::ElementAction;
    match (&call.operation, ending(call)?) {
        (ClientOperation::Remove { .. }, Ok(())) => Some(ElementAction::Remove),
        (ClientOperation::Remove { .. }, Err(_)) => Some(ElementAction::Seen(false)),
        (_add, Ok(())) => Some(ElementAction::Add),
        (_add, Err(_)) => Some(ElementAction::Seen(true)),
    }
}

fn token_action(call: &RecordedCall) -> Option<token::TokenAction> {
    use token::TokenAction;
    match &call.operation {
        ClientOperation::Place { at, .. } => ending(call)?.ok().map(|()| TokenAction::Place(*at)),
        ClientOperation::Move { from, to, .. } => Some(match ending(call)? {
            Ok(()) => TokenAction::Move {
                from: *from,
                to: *to,
            },
            Err(RefusalKind::Exists) => TokenAction::Seen {
                at: *to,
                found: true,
            },
            Err(RefusalKind::NotFound | RefusalKind::Loop) => TokenAction::Seen {
                at: *from,
                found: false,
            },
        }),
        ClientOperation::Look { at, .. } => match &call.answer {
            CallAnswer::Found { found } => Some(TokenAction::Seen {
                at: *at,
                found: *found,
            }),
            _nothing_learned => None,
        },
        _other => None,
    }
}

fn tree_action(call: &RecordedCall) -> Option<tree::TreeAction> {
    use tree::TreeAction;
    match &call.operation {
        ClientOperation::Plant { parents, .. } => ending(call)?
            .ok()
            .map(|()| TreeAction::Plant(parents.clone())),
        ClientOperation::Graft { dir, from, to, .. } => {
            let (dir, from, to) = (*dir, *from, *to);
            let seen = |at, found| TreeAction::Seen { dir, at, found };
            Some(match ending(call)? {
                Ok(()) => TreeAction::Graft { dir, from, to },
                Err(RefusalKind::Loop) => TreeAction::WouldLoop { dir, from, to },
                Err(RefusalKind::Exists) => seen(to, true),
                Err(RefusalKind::NotFound) => seen(from, false),
            })
        }
        ClientOperation::Peek { dir, at, .. } => match &call.answer {
            CallAnswer::Found { found } => Some(TreeAction::Seen {
                dir: *dir,
                at: *at,
                found: *found,
            }),
            _nothing_learned => None,
        },
        ClientOperation::Survey { .. } => match &call.answer {
            CallAnswer::Parents { parents } => Some(TreeAction::Surveyed(parents.clone())),
            _nothing_learned => None,
        },
        _other => None,
    }
}

struct JudgeContext<'a> {
    history: &'a History,
}

impl JudgeContext<'_> {
    fn check<M: ObjectModel>(
        &self,
        model: &M,
        initial: M::State,
        placed: &[PlacedEvent<M::Action>],
        about: &str,
        verdict: &mut HistoryVerdict,
    ) where
        M::Action: Clone,
    {
        let events: Vec<_> = placed.iter().map(|(_, event)| event.clone()).collect();
        verdict.objects += 1;
        verdict.events += events.len();
        match search(model, initial, &events, STATES_MAX) {
            Linearity::Yes => {}
            Linearity::Undecided => verdict.undecided.push(about.to_owned()),
            Linearity::No { stuck } => {
                let calls: Vec<&RecordedCall> = stuck
                    .iter()
                    .map(|at| &self.history.calls[placed[*at].0])
                    .collect();
                let before = self.before(placed, &calls);
                verdict.findings.push(CheckFinding {
                    about: about.to_owned(),
                    what: format!(
                        "no order of events explains the answers; none of these can come next\n{}\nbefore that\n{}",
                        explain::calls(calls.iter().copied()),
                        explain::calls(before),
                    ),
                    calls: calls.iter().map(|call| call.id).collect(),
                });
            }
        }
    }

    /// The latest earlier calls for the same object.
    fn before<A>(&self, placed: &[PlacedEvent<A>], stuck: &[&RecordedCall]) -> Vec<&RecordedCall> {
        const SHOWN: usize = 6;
        let first = stuck.iter().map(|call| call.called).min().unwrap_or(0);
        let mut earlier: Vec<&RecordedCall> = placed
            .iter()
            .map(|(at, _)| &self.history.calls[*at])
            .filter(|call| call.called < first && !stuck.contains(call))
            .collect();
        earlier.sort_by_key(|call| call.called);
        earlier.split_off(earlier.len().saturating_sub(SHOWN))
    }
}

#[cfg(test)]
#[path = "judge_tests.rs"]
mod tests;
