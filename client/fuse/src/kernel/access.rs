//! The kernel below a mount. It is missing until the file system is mounted.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use eggs_open_file::ProcessFacts;
use fuser::INodeNo;
use tokio_util::task::TaskTracker;

use crate::kernel::link::HostKernel;

#[derive(Default)]
pub(crate) struct KernelAccess {
    kernel: OnceLock<Arc<dyn HostKernel>>,
    /// The notifications that may wait for a request which the mount has not read.
    page_drops: TaskTracker,
}

impl KernelAccess {
    pub(crate) fn connect(&self, kernel: Arc<dyn HostKernel>) {
        self.kernel.get_or_init(|| kernel);
    }

    /// See [`HostKernel::read_queue`].
    pub(crate) async fn read_queue(&self) {
        if let Some(kernel) = self.kernel.get() {
            kernel.clone().read_queue().await;
        }
    }

    /// See [`HostKernel::drop_pages`].
    pub(crate) async fn drop_pages(&self, node: INodeNo, range: Range<u64>) {
        if let Some(kernel) = self.kernel.get() {
            let _counted = self.page_drops.token();
            kernel.clone().drop_pages(node, range).await;
        }
    }

    pub(crate) fn is_dropping_pages(&self) -> bool {
        !self.page_drops.is_empty()
    }

    /// Makes the kernel ask for the attributes of a file again. That never waits.
    pub(crate) fn drop_attributes(&self, file: INodeNo) {
        if let Some(kernel) = self.kernel.get() {
            kernel.drop_attributes(file);
        }
    }

    /// See [`HostKernel::inspect_closer`].
    pub(crate) fn inspect_closer(
        &self,
        thread: u32,
        creator: u32,
        numbers: &[u64],
    ) -> ProcessFacts {
        let kernel = self.kernel.get();
        kernel.map_or_else(ProcessFacts::default, |it| {
            it.inspect_closer(thread, creator, numbers)
        })
    }
}
