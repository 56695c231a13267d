//! `sim merge`: the parts of a sweep become the whole.

use std::path::PathBuf;

use clap::Args;

use super::{Console, Exit, sweep};
use crate::study::sweep::merge as join;

const EXAMPLES: &str = "\
Example:
  sim merge sweeps/part* --out sweeps/whole
      writes the same bytes as one sweep without --shard

Exit codes:
  0  done
  2  shards are missing, unfinished or from different sweeps; the output lists them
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
    /// Do not print the table
    #[arg(long)]
    quiet: bool,
}

pub(super) fn merge(args: &MergeArgs, console: &mut Console) -> Exit {
    match join(&args.dirs, &args.out) {
        Ok(table) => {
            if !args.quiet {
                table.lines().for_each(|line| console.line(line));
                console.line("");
                console.line(format!("results in {}", args.out.display()));
            }
            Exit::Met
        }
        Err(error) => sweep::failed(&error, console),
    }
}
