#!/bin/bash
# One sweep as a Slurm array: task i of 1-n runs shard i/n. The arguments are a shared directory, the scenario,
# and whatever else `sim sweep` takes:
#
#   sbatch --array=1-8 deploy/sim/slurm.sbatch /shared/loss scenarios/52-nodes.toml --grid network.loss=0,0.1 --seeds 100
#
# A task that is killed, preempted or requeued resumes where it stopped. To rerun single tasks, give the total number of
# shards: SHARDS=8 sbatch --array=3,5 …
#
#SBATCH --job-name=sim-sweep
#SBATCH --cpus-per-task=1
#SBATCH --requeue
#SBATCH --open-mode=append
set -euo pipefail

folder=${1:?a folder for the results}
shift
shards=${SHARDS:-${SLURM_ARRAY_TASK_MAX:?submit this with --array=1-n}}
exec "${SIM:-sim}" sweep "$@" \
  --shard "$SLURM_ARRAY_TASK_ID/$shards" \
  --jobs "${SLURM_CPUS_PER_TASK:-1}" \
  --out "$folder/shard-$SLURM_ARRAY_TASK_ID" \
  --quiet
