//! The files of a report. They contain no wall time, local path or system font, so the same run always gives the same bytes.

pub mod overlay {
    //! Real agents over the simulated band: the same quantity measured both ways, in one chart and in one table.

    pub use uwasa_sim_report::overlay::{Measured, MeasuredError, Overlay, OverlayError, draw};

    #[doc(hidden)]
    pub use crate::compat::report::write_overlay as write;
}

pub use uwasa_sim_report::{ReportError, SCHEMA};

#[doc(hidden)]
pub use crate::compat::report::{write, write_all, write_with, write_with_servers};
