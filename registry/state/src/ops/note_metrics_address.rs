//! A process reports where it serves its metrics.

use std::net::SocketAddr;

use eggs_proto::registry::ReportMetricsAddress;
use eggs_proto::{InvalidArgument, Refusal};

use crate::ADDRESS_BYTES_MAX;
use crate::record::MetricsRecord;
use crate::tables::{self, METRICS};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// Records the address, or removes it if the process serves no metrics.
impl ApplyRequest for ReportMetricsAddress {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        let Self { node, address } = self;
        tx.require_node(node)?;
        let Some(address) = address else {
            tables::remove(tx.store, METRICS, node);
            return Ok(());
        };
        let parsed = address.parse::<SocketAddr>();
        if address.len() > ADDRESS_BYTES_MAX || !parsed.is_ok_and(|address| address.port() != 0) {
            return Err(Refusal::Invalid(InvalidArgument::Range).into());
        }
        tables::put(tx.store, METRICS, node, &MetricsRecord { address });
        Ok(())
    }
}
