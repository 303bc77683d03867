//! Values that only the process that made them may use.
//!
//! After fork(2) a child has a copy of the memory, but only one thread. Work of the other threads
//! never ends, and their locks stay locked. So the child must not use such a value, and must not
//! even drop it.

use std::process;
use std::sync::Arc;

use arc_swap::ArcSwap;

/// A value and the process that made it.
#[derive(Debug)]
pub(super) struct ProcessBound<T> {
    process: u32,
    /// `None` only during the drop.
    value: Option<T>,
}

impl<T> ProcessBound<T> {
    pub(super) fn new(value: T) -> Self {
        Self {
            process: process::id(),
            value: Some(value),
        }
    }

    /// The value; `None` in a child of the process that made it.
    pub(super) fn get(&self) -> Option<&T> {
        self.value.as_ref().filter(|_| self.is_ours())
    }

    /// Like [`ProcessBound::get`].
    pub(super) fn get_mut(&mut self) -> Option<&mut T> {
        let is_ours = self.is_ours();
        self.value.as_mut().filter(|_| is_ours)
    }

    fn is_ours(&self) -> bool {
        self.process == process::id()
    }
}

impl<T> Drop for ProcessBound<T> {
    fn drop(&mut self) {
        if !self.is_ours() {
            std::mem::forget(self.value.take());
        }
    }
}

/// A value that each process makes for itself.
#[derive(Debug)]
pub(super) struct PerProcess<T>(ArcSwap<ProcessBound<Arc<T>>>);

impl<T> PerProcess<T> {
    pub(super) fn new(value: Arc<T>) -> Self {
        Self(ArcSwap::from_pointee(ProcessBound::new(value)))
    }

    /// Returns the value of this process, and makes it first if necessary. If two threads make it
    /// at once, the later one wins. Takes no lock, because a thread of the parent might have held
    /// it during the fork.
    pub(super) fn get<E>(&self, make: impl FnOnce() -> Result<Arc<T>, E>) -> Result<Arc<T>, E> {
        if let Some(value) = self.0.load().get() {
            return Ok(value.clone());
        }
        let value = make()?;
        self.0.store(Arc::new(ProcessBound::new(value.clone())));
        Ok(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_from_another_process_is_neither_used_nor_dropped() {
        let value = Arc::new(7);
        let mut bound = ProcessBound::new(value.clone());
        assert_eq!(bound.get().map(|seven| **seven), Some(7));
        bound.process += 1;
        assert_eq!(bound.get(), None);
        assert_eq!(bound.get_mut(), None);
        drop(bound);
        assert_eq!(Arc::strong_count(&value), 2, "it is still there");
        drop(ProcessBound::new(value.clone()));
        assert_eq!(Arc::strong_count(&value), 2, "our own is gone");
    }

    #[test]
    fn each_process_makes_its_own_value_once() {
        let per_process = PerProcess::new(Arc::new(1));
        let known: Result<_, ()> = per_process.get(|| Err(()));
        assert_eq!(known, Ok(Arc::new(1)));
        let mut of_parent = ProcessBound::new(Arc::new(1));
        of_parent.process += 1;
        per_process.0.store(Arc::new(of_parent));
        assert_eq!(per_process.get(|| Err("refused")), Err("refused"));
        assert_eq!(
            per_process.get(|| Ok::<_, ()>(Arc::new(2))),
            Ok(Arc::new(2))
        );
        assert_eq!(per_process.get(|| Err(())), Ok(Arc::new(2)));
    }
}
