# The view of a snapshot works with the project and the store on NFS that root cannot read. Changes in /srv/export
# bypass the client's caches, like those from a login host.
if ls /nfs; then exit 1; fi
remote() { as_user sh -ec "cd /srv/export/project; $1"; }
submit() { as_user sh -c 'cd /nfs/project && HOME=/nfs/home exec sbatch --parsable --snapshot --mem=200M "$@"' sh "$@"; }
await_end() { await sh -c "test -z \"\$(squeue -h -j $1)\""; }
state() { sacct -nXP --duplicates -j "$1" -o State; }
trap 'tail -n 30 /srv/export/project*/*.out; journalctl --no-pager --lines=30' EXIT

as_user mkdir -m 700 /nfs/home /nfs/project /nfs/project/pkg /nfs/project/cache
as_user sh -ec 'cd /nfs/project
	echo "print(\"old\")" >pkg/model.py
	echo old | tee config.yaml >features.json
	echo data | tee cache/data >cache/CACHEDIR.TAG
	cat >job.sh' <<'END'
#!/bin/sh -ex
grep -q ' /nfs/project fuse.muster-snapshot ' /proc/self/mounts
test "$(stat -f -c %T cache)" = nfs
test "$(cat cache/data)" = data
touch started
until ls | grep -qx edited; do sleep 1; done
test "$(python3 -m pkg.model)" = old
test "$(srun cat /nfs/project/config.yaml)" = old
if sed -i s/old/job/ config.yaml; then exit 1; fi
echo fresh >features.json
mkdir -p outputs/1
echo result >outputs/1/tmp && sync outputs/1/tmp outputs/1 && mv outputs/1/tmp outputs/1/result
for i in $(seq 50); do echo "$i" >>appended; done &
for i in $(seq 50); do echo "$i" >>appended; done
wait
flock lock python3 -c '
import fcntl, sys
try:
    fcntl.lockf(open("/srv/export/project/lock", "r+"), fcntl.LOCK_EX | fcntl.LOCK_NB)
    sys.exit("the lock has not reached the NFS server")
except BlockingIOError:
    pass
'
python3 -c '
import mmap, os, sqlite3
db = sqlite3.connect("study.db")
db.execute("create table trial as select 1")
db.commit()
with open("mapped", "w+b") as f:
    f.truncate(6)
    with mmap.mmap(f.fileno(), 6) as m:
        m[:] = b"mapped"
with open("deleted", "w+") as f:
    os.unlink("deleted")
    f.write("kept")
    f.seek(0)
    assert f.read() == "kept"
'
END

# The code is edited while the job runs and noded restarts. The job that waits for it gets its features.json.
first=$(submit -o first.out job.sh)
second=$(submit -o second.out -d "afterok:$first" --kill-on-invalid-dep=yes --wrap 'cat features.json config.yaml')
await remote 'test -e started'
remote 'rm -r pkg; echo edited >new; mv new config.yaml'
systemctl restart muster-noded
remote 'touch edited'
await_end "$first"
await_end "$second"
test "$(state "$first") $(state "$second")" = 'COMPLETED COMPLETED'
test "$(remote 'cat outputs/1/result config.yaml features.json mapped' | xargs)" = 'result edited fresh mapped'
test "$(remote 'wc -l <appended')" = 100
test "$(remote 'grep -v ^slurmstepd second.out' | xargs)" = 'fresh old'

# The server is killed.
id=$(submit -o killed.out --wrap 'echo synced >checkpoint; sync checkpoint; touch synced; sleep 600')
await remote 'test -e synced'
server=$(pgrep -n -u alice -f 'muster-user-helper serve-view')
if grep /job_ "/proc/$server/cgroup"; then exit 1; fi
kill -KILL "$server"
await_end "$id"
test "$(state "$id") $(remote 'cat checkpoint')" = 'FAILED synced'
as_user muster why "$id" | xargs | grep 'served the snapshot.*was killed'

# Another client replaces the folder, upon which Linux removes the mount.
id=$(submit -o replaced.out --wrap 'touch waiting; cd /; until grep -q replaced /nfs/project/config.yaml; do ls /nfs >/dev/null; sleep 1; done')
await remote 'test -e waiting'
remote 'cd ..; mv project project.old; mkdir project; echo replaced >project/config.yaml'
await_end "$id"
test "$(state "$id")" = FAILED
as_user muster why "$id" | xargs | grep 'no longer led to the snapshot'

# The project is below /tmp, of which the job has its own.
id=$(as_user sh -c 'mkdir /tmp/project && cd /tmp/project && echo old >config.yaml &&
	sbatch --parsable --snapshot --mem=200M --hold --wrap "cat config.yaml >result" && echo edited >config.yaml')
scontrol release "$id"
await_end "$id"
test "$(cat /tmp/project/result)" = old

# The store has gone.
id=$(submit -o lost.out --hold --wrap 'touch ran')
as_user rm -r /nfs/home/.local
scontrol release "$id"
await_end "$id"
test "$(state "$id")" = FAILED
remote 'test ! -e ran; grep "cannot read snapshot" lost.out'
await sh -c 'test "$(sinfo -h -o %t)" = idle && ! pgrep -u alice -f serve-vie[w]'
