#!/usr/bin/env bash
# An experiment as a job array: each task runs one shard, on all the cores that it gets.
#
#   sbatch --array=1-8 deploy/slurm/array.sh links.toml
#   sbatch --array=3,6 deploy/slurm/array.sh links.toml  # resume shards 3 and 6 of the 8
#   gossip merge-results links-part-* --out links        # when all are done
#
# Slurm's variables describe only the current submission, so the first one pins its range of tasks
# in links.shards, and later ones select shards from that range.
#SBATCH --job-name=gossip
#SBATCH --cpus-per-task=4
#SBATCH --time=01:00:00
#SBATCH --requeue
set -euo pipefail

fail() {
  echo "array.sh: $*" >&2
  exit 2
}

[[ $# -ge 1 && -n ${SLURM_ARRAY_TASK_ID-} ]] || fail "usage: sbatch --array=1-8 array.sh FILE.toml"
name=$(basename "$1" .toml)
pin=$name.shards
task=$SLURM_ARRAY_TASK_ID

if [[ ! -e $pin ]]; then
  first=${SLURM_ARRAY_TASK_MIN:?} count=${SLURM_ARRAY_TASK_COUNT:?}
  last=${SLURM_ARRAY_TASK_MAX:-$((first + count - 1))}
  ((last - first + 1 == count && (count > 1 || first <= 1))) ||
    fail "$pin does not exist yet; submit the whole range first, such as --array=1-8"
  # Tasks start together, and a rename lets none of them read a partial file.
  echo "$first-$last" > "$pin.$task"
  mv "$pin.$task" "$pin"
fi

[[ $(< "$pin") =~ ^([0-9]+)-([0-9]+)$ ]] || fail "$pin must contain a range of tasks, such as 1-8"
first=${BASH_REMATCH[1]} last=${BASH_REMATCH[2]}
((SLURM_ARRAY_TASK_MIN >= first && ${SLURM_ARRAY_TASK_MAX:-$task} <= last)) ||
  fail "$pin pins tasks $first-$last; to start over with others, remove it and $name-part-*"
exec gossip run-experiment "$1" --shard "$((task - first + 1))/$((last - first + 1))" \
  --out "$name-part-$task"
