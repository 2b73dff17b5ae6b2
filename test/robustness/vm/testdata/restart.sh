# A job keeps its limits and its steps when the node daemon restarts.
id=$(as_user sbatch --parsable --mem=100M -o out --wrap '
	echo $$ >pid.new && mv pid.new pid
	until [ -e finish ]; do sleep 1; done
	srun echo next step')
await test -e pid
job=/sys/fs/cgroup$(sed 's/^0:://; s,\(/job_[^/]*\).*,\1,' "/proc/$(cat pid)/cgroup")
test "$(cat "$job/memory.max")" = 104857600

systemctl daemon-reload
systemctl restart muster-noded
await sh -c 'test "$(systemctl show -P NRestarts muster-noded)" != 0 || scontrol listpids'
test "$(systemctl show -P NRestarts muster-noded)" = 0
test "$(cat "$job/memory.max")" = 104857600

touch finish
await sh -c "sacct -nX -j $id -o End | grep :"
test "$(sacct -nXP --duplicates -j "$id" -o State,Restarts)" = 'COMPLETED|0'
test "$(cat out)" = 'next step'

# An idle daemon removes its cgroups when it stops, and must be able to create them again.
systemctl restart muster-noded
as_user srun --mem=100M grep muster-jobs.service /proc/self/cgroup
