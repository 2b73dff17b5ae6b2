#!/bin/bash
# A task of a real node. It behaves like those of package swarm, and rank 0 shows progress until the file hang appears.
pmi() { echo "cmd=$*" >&"$PMI_FD" && read -r reply <&"$PMI_FD"; }
fence() {
	pmi init pmi_version=1 pmi_subversion=1
	pmi get_my_kvsname
	[[ $reply =~ kvsname=[^\ ]+ ]]
	printf -v value %032d "$SLURM_PROCID"
	pmi put "${BASH_REMATCH[0]}" "key=k$SLURM_PROCID" "value=$value"
	pmi barrier_in && echo fenced
}
trap 'is_due=1' USR1
exec 9<>idle # a FIFO on which read waits without starting a process
echo started
while :; do
	read -rt 0.5 <&9
	[ "$is_due" ] && is_due= && fence
	[ "$SLURM_PROCID" = 0 ] && [ ! -e hang ] && echo step
done
