# Snapshots are taken and cleaned up on NFS. Commands in /srv/export bypass the client's caches, like those on another
# login host.
here() { as_user sh -ec "cd /nfs/stored; export HOME=/nfs/storehome; $1"; }
there() { as_user sh -ec "cd /srv/export/stored; export HOME=/srv/export/storehome; $1"; }
hold='sbatch --parsable --snapshot --hold --mem=100M --wrap "cat version.py"'
age='find $HOME/.local -exec touch -d "31 days ago" {} +'

as_user mkdir -m 700 /nfs/storehome /nfs/stored
here 'for i in $(seq 20); do echo "$i" >"$i.py"; done; echo first >version.py; sleep 3'
waiting=$(here "$hold")

# An edit on the other host is in the next snapshot, although this client has just seen the file.
here 'echo unused >version.py; sleep 3; sbatch --snapshot --test-only --mem=100M --wrap true'
edited=$(here "cat version.py >/dev/null; echo second >/srv/export/stored/version.py; $hold")

# Both hosts clean the store and submit at once. The project has another path there, so its snapshots differ.
submitted=
for _ in 1 2; do
	there "$age"
	there "$hold" >/tmp/there &
	submitted="$submitted $(here "$hold & $hold; wait")"
	wait $!
	submitted="$submitted $(cat /tmp/there)"
done
if there 'grep -rx unused $HOME/.local'; then exit 1; fi

there 'echo third >version.py'
for id in $waiting $edited $submitted; do
	scontrol release "$id"
	await sh -c "test -z \"\$(squeue -h -j $id)\""
	want=second
	if test "$id" = "$waiting"; then want=first; fi
	test "$(there "grep -v ^slurmstepd slurm-$id.out")" = "$want"
done
