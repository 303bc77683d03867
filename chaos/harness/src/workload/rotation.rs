//! Retires objects after a number of operations.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::Random;

/// Objects in use, and all earlier ones.
pub(super) struct ObjectRotation<T> {
    uses_max: u64,
    slots: Mutex<Vec<Arc<UsedObject<T>>>>,
    all: Mutex<Vec<Arc<UsedObject<T>>>>,
}

/// An object with its use count.
pub(super) struct UsedObject<T> {
    pub object: T,
    uses: AtomicU64,
}

impl<T> ObjectRotation<T> {
    /// Starts with these objects. Each is due for retirement after `uses_max` operations.
    pub fn new(objects: Vec<T>, uses_max: u64) -> Self {
        let used = |object| {
            Arc::new(UsedObject {
                object,
                uses: AtomicU64::new(0),
            })
        };
        let slots: Vec<_> = objects.into_iter().map(used).collect();
        Self {
            uses_max,
            all: Mutex::new(slots.clone()),
            slots: Mutex::new(slots),
        }
    }

    /// Picks an object in use. If the flag is set, the caller must replace it.
    pub fn choose(&self, random: &mut Random) -> (usize, Arc<UsedObject<T>>, bool) {
        let slots = self.slots.lock();
        let at = random.below(slots.len());
        let chosen = slots[at].clone();
        // Only one use in `uses_max` sets the flag, so only one worker sees it. If that worker
        // fails, a later one tries again.
        let uses = chosen.uses.fetch_add(1, Ordering::Relaxed);
        let due = uses > 0 && uses.is_multiple_of(self.uses_max);
        (at, chosen, due)
    }

    pub fn replace(&self, at: usize, object: T) {
        let used = Arc::new(UsedObject {
            object,
            uses: AtomicU64::new(0),
        });
        let mut slots = self.slots.lock();
        slots[at] = used.clone();
        drop(slots);
        let mut all = self.all.lock();
        all.push(used);
    }

    pub fn current(&self) -> Vec<Arc<UsedObject<T>>> {
        let slots = self.slots.lock();
        slots.clone()
    }

    /// All objects, including retired ones.
    pub fn all(&self) -> Vec<Arc<UsedObject<T>>> {
        let all = self.all.lock();
        all.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_are_retired_and_remembered() {
        let mut random = Random::of(1, "rotation");
        let rotation = ObjectRotation::new(vec![0], 3);
        let mut made = 1;
        for _ in 0..40 {
            let (at, _, due) = rotation.choose(&mut random);
            if due {
                rotation.replace(at, made);
                made += 1;
            }
        }
        assert_eq!(made, 11);
        let all: Vec<_> = rotation.all().iter().map(|used| used.object).collect();
        assert_eq!(all, (0..11).collect::<Vec<_>>());
        assert_eq!(rotation.current()[0].object, 10);
    }
}
