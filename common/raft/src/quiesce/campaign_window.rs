//! Limits how many groups of this process campaign at the same time.
//!
//! A vote counts only if its answer arrives within an election timeout. If hundreds of groups
//! campaign on a machine with little processor time, each answer queues behind all others and comes
//! too late. All groups then campaign again, and none ever wins: a congestion collapse.
//!
//! So groups campaign in turns, within a window like that of [TCP's congestion
//! control](https://www.rfc-editor.org/rfc/rfc5681). A turn that ends without a leader shrinks the
//! window to a quarter. The time between two campaigns of a group thus backs off exponentially.
//! Each group that gets a leader widens the window by one.
//!
//! **Invariant:** the window has no limit until a turn fails, and again once no group wants to
//! campaign. So it does not delay a failover on a healthy machine.
//!
//! **Invariant:** a group that lacks a leader gets a turn before any other group gets two.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_proto::GroupId;
use tokio::time::Instant;

#[derive(Debug, Default)]
struct GroupTurns {
    /// End of the last turn; `None` before the first one has ended.
    ended: Option<Instant>,
    /// Beginning of the current turn; `None` while the group waits.
    began: Option<Instant>,
}

/// The turns of the groups that lack a leader.
#[derive(Debug)]
pub(super) struct CampaignWindow {
    turn: Duration,
    /// Maximum number of groups that have a turn.
    size: usize,
    /// Turns that began before this time belong to a wider window. They do not shrink it again.
    shrunk: Option<Instant>,
    groups: BTreeMap<GroupId, GroupTurns>,
}

impl CampaignWindow {
    /// A window in which each turn lasts `turn`.
    pub(super) const fn new(turn: Duration) -> Self {
        Self {
            turn,
            size: usize::MAX,
            shrunk: None,
            groups: BTreeMap::new(),
        }
    }

    /// Ends and begins turns. `leaderless` has the groups that want to campaign, in the order in
    /// which they should begin. Returns the new size if the window has shrunk.
    pub(super) fn update_turns(&mut self, leaderless: &[GroupId], now: Instant) -> Option<usize> {
        let mut before = std::mem::take(&mut self.groups);
        let keep = |group: &GroupId| (*group, before.remove(group).unwrap_or_default());
        self.groups = leaderless.iter().map(keep).collect();
        let led = before.values().filter(|turns| turns.began.is_some());
        self.size = self.size.saturating_add(led.count());
        if leaderless.is_empty() {
            self.size = usize::MAX;
        }
        let shrunk = self.end_turns(now);

        let mut waiting = leaderless.to_vec();
        waiting.retain(|group| !self.has_turn(*group));
        let room = self.size.saturating_sub(leaderless.len() - waiting.len());
        // A stable sort: groups that have waited equally long stay in their order.
        waiting.sort_by_key(|group| self.groups[group].ended);
        for group in waiting.into_iter().take(room) {
            self.groups.entry(group).or_default().began = Some(now);
        }
        shrunk
    }

    fn end_turns(&mut self, now: Instant) -> Option<usize> {
        let running = self.groups.values().filter(|turns| turns.began.is_some());
        let smaller = (running.count() / 4).max(1);
        let mut shrinks = false;
        for turns in self.groups.values_mut() {
            if let Some(began) = turns.began.take_if(|began| now >= *began + self.turn) {
                turns.ended = Some(now);
                shrinks |= self.shrunk.is_none_or(|shrunk| began >= shrunk);
            }
        }
        (shrinks && smaller < self.size).then(|| {
            (self.size, self.shrunk) = (smaller, Some(now));
            smaller
        })
    }

    /// True if the group may campaign now.
    pub(super) fn has_turn(&self, group: GroupId) -> bool {
        let turns = self.groups.get(&group);
        turns.is_some_and(|turns| turns.began.is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TURN: Duration = Duration::from_secs(1);

    fn groups(count: u16) -> Vec<GroupId> {
        (0..count).map(GroupId).collect()
    }

    fn running(window: &CampaignWindow, groups: &[GroupId]) -> Vec<GroupId> {
        let groups = groups.iter().copied();
        groups.filter(|group| window.has_turn(*group)).collect()
    }

    #[test]
    fn failed_turns_shrink_the_window_until_all_groups_have_leaders() {
        let (mut window, all, begin) = (CampaignWindow::new(TURN), groups(256), Instant::now());
        for (turns, size) in (0..).zip([256, 64, 16, 4, 1, 1]) {
            window.update_turns(&all, begin + TURN * turns);
            assert_eq!(running(&window, &all).len(), size);
        }
        window.update_turns(&[], begin + TURN * 6);
        window.update_turns(&all, begin + TURN * 6);
        assert_eq!(running(&window, &all), all);
    }

    #[test]
    fn all_groups_get_leaders_on_a_machine_that_bears_three_campaigns() {
        let (mut window, mut now) = (CampaignWindow::new(TURN), Instant::now());
        let mut leaderless = groups(256);
        for _ in 0..1000 {
            window.update_turns(&leaderless, now);
            let campaigns = running(&window, &leaderless);
            if campaigns.len() <= 3 {
                leaderless.retain(|group| !campaigns.contains(group));
            }
            now += TURN / 4;
        }
        assert_eq!(leaderless, []);
    }

    #[test]
    fn groups_that_never_win_do_not_keep_the_window() {
        let (mut window, all, begin) = (CampaignWindow::new(TURN), groups(4), Instant::now());
        for turns in 0..100 {
            window.update_turns(&all[..1], begin + TURN * turns);
        }
        // The groups that come later have had fewer turns, but each gets only one in a row.
        for (turns, group) in (100..).zip([1, 2, 3, 0, 1]) {
            window.update_turns(&all, begin + TURN * turns);
            assert_eq!(running(&window, &all), [GroupId(group)]);
        }
    }
}
