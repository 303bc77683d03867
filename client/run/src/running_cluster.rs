//! Facts about the running cluster, for `status`, `stop` and scripts.

use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::layout::ClusterLayout;
use crate::{files, lock};

/// Written at each start.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunningCluster {
    pub names: Vec<String>,
    pub registry: Vec<SocketAddr>,
    pub http: Vec<SocketAddr>,
    pub mount: Option<PathBuf>,
    /// The client secret published in the user's configuration directory.
    pub published_secret: Option<PathBuf>,
}

impl RunningCluster {
    pub fn write(&self, layout: &ClusterLayout) -> Result<()> {
        files::write_json(&layout.state_file(), self)
    }

    pub fn read(layout: &ClusterLayout) -> Result<Option<Self>> {
        files::read_json(&layout.state_file(), "remove it")
    }

    /// Like [`RunningCluster::read`], but fails unless the supervisor is alive.
    pub fn read_supervised(layout: &ClusterLayout) -> Result<Self> {
        let dir = layout.dir().display();
        let current = lock::holder(layout)?.and(Self::read(layout)?);
        current.with_context(|| {
            format!("no cluster is running in {dir}: start it with 'eggsrun --dir {dir}'")
        })
    }
}
