# The node is ready, and jobs work, on an NFS mount that root cannot read.
findmnt --types nfs4 --options vers=4.2 /nfs
if ls /nfs; then exit 1; fi
await sh -c 'test "$(sinfo -h -o %t)" = idle'

as_user sh -c 'cd /nfs && mkdir -m 700 work && cd work &&
	sbatch --wait --mem=100M -o batch.out --wrap "pwd && srun -o step.out pwd"'
test "$(as_user cat /nfs/work/batch.out)" = /nfs/work
test "$(as_user cat /nfs/work/step.out)" = /nfs/work
test "$(sacct -anXP --duplicates -o State,Restarts)" = 'COMPLETED|0'
await sh -c 'test "$(sinfo -h -o %t)" = idle'
