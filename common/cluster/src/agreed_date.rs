//! Finds the date that the replicas of the registry agree on. Pure: no clock, no network.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::Time;
use eggs_proto::clock::{ClockSample, clocks_agree};

/// The date of the cluster, from one sample per replica. `None` if no majority has answered.
///
/// If a majority of the voters agrees, the result is the median of their clocks. Otherwise, as when
/// one host is wrong and another is down, it is the clock that is nearest to the last recorded
/// date. A clock that has jumped ahead therefore never wins against one that is right.
pub fn agreed_date(samples: &[ClockSample]) -> Option<Time> {
    let voters = samples.iter().map(|sample| sample.voters).max()?;
    let majority = voters as usize / 2 + 1;
    if samples.len() < majority {
        return None;
    }
    let mut walls: Vec<Time> = samples.iter().map(|sample| sample.wall).collect();
    walls.sort_unstable();
    let mut runs = walls.windows(majority);
    let agreed = if let Some(run) = runs.find(|run| clocks_agree(run[0], run[majority - 1])) {
        Some(run[majority / 2])
    } else {
        let recorded = samples.iter().map(|sample| sample.recorded).min()?;
        let distance = |wall: &Time| wall.0.abs_diff(recorded.0);
        walls.iter().copied().min_by_key(distance)
    };
    match planted(Bug::LatestClockWins) {
        false => agreed,
        true => walls.last().copied(),
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{NodeId, ProcessRole};

    use super::*;

    /// All times are days.
    fn agreed(voters: u32, recorded: u64, walls: &[u64]) -> Option<u64> {
        const DAY_MS: u64 = 86_400_000;
        let sample = |(index, wall): (u32, &u64)| ClockSample {
            node: NodeId::new(ProcessRole::Registry, index),
            wall: Time(wall * DAY_MS),
            recorded: Time(recorded * DAY_MS),
            voters,
        };
        let samples: Vec<_> = (0..).zip(walls).map(sample).collect();
        agreed_date(&samples).map(|date| date.0 / DAY_MS)
    }

    #[test]
    fn a_majority_outvotes_wrong_clocks() {
        assert_eq!(agreed(3, 100, &[102, 100, 100]), Some(100));
        assert_eq!(agreed(3, 100, &[100, 0, 100]), Some(100));
        assert_eq!(agreed(5, 100, &[900, 100, 100, 900, 100]), Some(100));
    }

    #[test]
    fn a_majority_moves_the_date_in_both_directions() {
        assert_eq!(agreed(3, 100, &[107, 107, 100]), Some(107));
        assert_eq!(agreed(3, 102, &[100, 100]), Some(100));
        assert_eq!(agreed(1, 100, &[107]), Some(107));
    }

    #[test]
    fn the_recorded_date_breaks_a_tie() {
        assert_eq!(agreed(3, 100, &[102, 100]), Some(100));
        assert_eq!(agreed(3, 100, &[98, 100]), Some(100));
        assert_eq!(agreed(3, 100, &[109, 107, 0]), Some(107));
        assert_eq!(agreed(3, 0, &[102, 100]), Some(100));
    }

    #[test]
    fn minority_yields_no_date() {
        assert_eq!(agreed(3, 100, &[102]), None);
        assert_eq!(agreed(5, 100, &[102, 102]), None);
        assert_eq!(agreed(3, 100, &[]), None);
    }
}
