//! Observes and controls the background work of the garbage collectors.

pub(crate) mod convert;
mod scrub;
mod status;

pub use convert::{
    ConversionList, ConversionPreview, cancel_conversion, list_conversions, preview_conversion,
    start_conversion,
};
pub use scrub::{ScrubReport, scrub_files};
pub use status::{WorkControl, WorkReport, control_work, fetch_work_report, list_work};
