#!/bin/sh
# The prolog and epilog of the prolog suite, on nodes and controllers. It saves its environment in
# the job's directory, and blocks or fails if the probe has left a file there that asks for it.
PATH=/usr/bin:/bin
cd "$SLURM_JOB_WORK_DIR" || exit 0
echo "${SLURM_SCRIPT_CONTEXT}" >>"order.$SLURM_JOB_ID"
saved=$SLURM_SCRIPT_CONTEXT.$SLURM_JOB_ID.${SLURMD_NODENAME:-controller}
env >"$saved.new" && mv "$saved.new" "$saved.env"
while [ -e "block.$SLURM_SCRIPT_CONTEXT" ]; do
	sleep 0.2
done
[ ! -e "fail.$SLURM_SCRIPT_CONTEXT" ]
