//! The flags with which `sim sweep` and `sim merge` choose their pictures.

use clap::Args;

use crate::study::sweep::{Drawing, Label};

#[derive(Debug, Args)]
pub(super) struct PictureFlags {
    /// Draw a heat map of this figure, named as in table.csv: split_merged, event.deploy.t100. Can be repeated
    #[arg(long, value_name = "FIGURE")]
    map: Vec<String>,
    /// What pictures and maps call an axis: 'fault[0].for=length of the cut'. Can be repeated
    #[arg(long, value_name = "KEY=TEXT")]
    label: Vec<Label>,
}

impl PictureFlags {
    pub(super) fn drawing(&self) -> Drawing {
        Drawing { figures: self.map.clone(), labels: self.label.clone() }
    }
}
