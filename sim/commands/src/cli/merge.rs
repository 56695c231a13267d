//! `sim merge`: the parts of a sweep become the whole.

use std::path::PathBuf;

use clap::Args;

use super::picture_flags::PictureFlags;
use super::{Console, Exit, sweep};
use crate::study::sweep::merge_and_draw;

const EXAMPLES: &str = "\
Examples:
  sim merge sweeps/part* --out sweeps/whole
      writes the same bytes as one sweep without --shard
  sim merge sweeps/whole --map whole_again --out sweeps/whole
      draws a heat map of a finished sweep

Exit codes:
  0  done
  2  shards are missing, unfinished or from different sweeps, or --map names no figure
  3  a file could not be read or written";

/// Arguments of `sim merge`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct MergeArgs {
    /// Directories that `sim sweep --shard` wrote: all shards of one sweep
    #[arg(required = true, value_name = "DIR")]
    dirs: Vec<PathBuf>,
    /// Output directory; created if missing
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    #[command(flatten)]
    pictures: PictureFlags,
    /// Do not print the table
    #[arg(long)]
    quiet: bool,
}

pub(super) fn merge(args: &MergeArgs, console: &mut Console) -> Exit {
    match merge_and_draw(&args.dirs, &args.out, &args.pictures.drawing()) {
        Ok((manifest, table)) => {
            if !args.quiet {
                sweep::show(&table, &manifest, console);
                console.line("");
                console.line(format!("results in {}", args.out.display()));
            }
            Exit::Met
        }
        Err(error) => sweep::failed(&error, console),
    }
}
