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
    /// On a terminal, show all tables and not only the answer. Piped output always has them
    #[arg(long)]
    verbose: bool,
}

pub(super) fn merge(args: &MergeArgs, console: &mut Console) -> Exit {
    match merge_and_draw(&args.dirs, &args.out, &args.pictures.drawing()) {
        Ok((manifest, completed)) => {
            if !args.quiet {
                let rows =
                    sweep::rows(&completed, &manifest, &args.out, console.width(), args.verbose);
                console.rows(rows, args.verbose);
            }
            Exit::Met
        }
        Err(error) => sweep::failed(&error, console),
    }
}
