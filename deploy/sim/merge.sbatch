#!/bin/bash
# Merges the shards of a sweep in DIR/whole. Submit it so that it waits for the array:
#
#   sbatch --dependency=afterok:ARRAY_JOB_ID deploy/sim/merge.sbatch DIR
#
#SBATCH --job-name=sim-merge
#SBATCH --cpus-per-task=1
#SBATCH --open-mode=append
set -euo pipefail

folder=${1:?the folder of the shards}
exec "${SIM:-sim}" merge "$folder"/shard-* --out "$folder/whole"
