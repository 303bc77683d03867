//! Decides when the power is cut.

use rustix::io::Errno;

/// Number of changes until the power is cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PowerBudget {
    left: u64,
    spent: u64,
    off: bool,
}

impl PowerBudget {
    /// Power for `count` changes. The next change fails.
    pub const fn for_changes(count: u64) -> Self {
        Self {
            left: count,
            spent: 0,
            off: false,
        }
    }

    pub const fn endless() -> Self {
        Self::for_changes(u64::MAX)
    }

    /// Number of changes so far.
    pub const fn spent(&self) -> u64 {
        self.spent
    }

    /// Whether the power was cut.
    pub const fn is_off(&self) -> bool {
        self.off
    }

    pub const fn cut(&mut self) {
        self.off = true;
    }

    pub(crate) const fn check(&self) -> Result<(), Errno> {
        if self.off { Err(Errno::IO) } else { Ok(()) }
    }

    /// Uses power for one change. Fails if there is none left.
    pub(crate) fn spend(&mut self) -> Result<(), Errno> {
        self.off |= self.left == 0;
        self.check()?;
        self.left -= 1;
        self.spent += 1;
        Ok(())
    }
}
