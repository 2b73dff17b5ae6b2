package containers

import (
	"strconv"
	"strings"
	"testing"

	"muster/test/framework/images"
)

// optionPrelude defines the shell functions of the cases: "in_image" runs a step in $IMAGE, and "on_n1"
// runs a step on a fixed node, because named containers are local to a node.
const optionPrelude = `
in_image() { srun -Q --container-image="$IMAGE" "$@"; }
on_n1() { srun -Q -w n1 "$@"; }
`

// optionCases are scripts and their output, in which UID stands for the user's ID.
var optionCases = []struct{ name, script, want string }{
	{"image", `in_image ls ` + images.Marker, images.Marker},
	{"pyxis syntax", `srun -Q --container-image "$(echo "$IMAGE" | sed 's,/,#,')" only-in-image`, "found"},
	{"variables as options", `PYXIS_CONTAINER_IMAGE=$IMAGE PYXIS_CONTAINER_WORKDIR=/opt srun -Q sh -c 'pwd; only-in-image'`, "/opt\nfound"},
	{"mounts of a job without an image", `echo text > file; step="srun -Q --container-image=$IMAGE cat /data/file"
		sbatch -Q --wait -o out --container-mounts=$PWD:/data --wrap "$step" >/dev/null; tail -1 out
		salloc -Q --container-mounts=$PWD:/data $step`, "text\ntext"},
	{"exit code", `in_image sh -c 'exit 7' || echo $?`, "7"},
	{"input", `echo text | in_image cat`, "text"},
	{"arguments that are not UTF-8", `in_image sh -c 'printf %s "$1"' - "$(printf '\377')" | od -An -to1`, "377"},
	{"descriptors", `in_image ls /proc/self/fd`, "0\n1\n2\n3"},

	{"mounts", `mkdir data; echo a > data/a; echo b > b
		in_image --container-mounts=./data:/data,$PWD/b:/etc/b --container-mounts=$PWD/data sh -c "cat /data/a /etc/b $PWD/data/a; echo c > /data/c"
		cat data/c`, "a\nb\na\nc"},
	{"relative mount", `mkdir input; touch input/x; in_image --container-mounts=./input --container-workdir=./input sh -c 'pwd; ls'`, "/input\nx"},
	{"read-only mount", `in_image --container-mounts=.:/project:ro+rprivate touch /project/x 2>&1 | grep -c 'Read-only'`, "1"},
	{"tmpfs mount", `in_image --container-mounts=tmpfs:/fast:size=1m grep -c ' /fast tmpfs .*size=1024k' /proc/mounts`, "1"},
	{"unmount", `touch home/file; in_image --container-mounts=umount:$HOME ls $HOME`, ""},
	{"mount over /tmp", `mkdir tmp; in_image --container-mounts=./tmp:/tmp sh -c 'touch /tmp/x; test -S $MUSTER_SOCKET'; ls tmp/x`, "tmp/x"},

	{"image's working directory", `in_image pwd`, "/workspace"},
	{"workdir", `in_image --container-workdir=/opt/bin sh -c 'echo $PWD; ./only-in-image'`, "/opt/bin\nfound"},

	{"program relative to workdir", `in_image --container-workdir=/opt/bin ./only-in-image`, "found"},
	{"program relative to the step's directory", `printf '#!/bin/sh\necho local\n' > prog; chmod +x prog; in_image --container-mounts=$PWD ./prog`, "local"},
	{"mount over /run", `in_image --container-mounts=/run only-in-image`, "found"},
	{"umask", `umask 277; in_image sh -c umask`, "0277"},

	{"home is mounted by default", `echo mine > home/file; in_image sh -c 'cat ~/file'`, "mine"},
	{"mount-home", `echo mine > home/file; in_image --container-mount-home --container-remap-root sh -c 'cat ~/file; echo $HOME'`, "mine\n/root"},
	{"no-mount-home", `touch home/file; in_image --no-container-mount-home sh -c 'ls ~'`, ""},

	{"remap-root", `in_image --container-remap-root sh -c 'id -u; id -un; touch /x; chown 5:5 /x'`, "0\nroot"},
	{"no-remap-root", `test "$(in_image --no-container-remap-root id -un)" = "$(id -un)"; in_image id -u`, "UID"},
	{"owner changes succeed without remap-root", `in_image sh -c 'touch /x; chown 5:5 /x'`, ""},
	{"shadow entry", `in_image sh -c 'grep -c "^$(id -un):" /etc/shadow'`, "1"},

	{"entrypoint is skipped by default", `in_image sh -c 'echo "[$FROM_ENTRYPOINT]"'`, "[]"},
	{"no-entrypoint", `PYXIS_CONTAINER_ENTRYPOINT=1 in_image --no-container-entrypoint sh -c 'echo "[$FROM_ENTRYPOINT]"'`, "[]"},
	{"entrypoint", `GIVEN=x in_image -n2 -N1 --container-entrypoint sh -c 'echo $SLURM_PROCID $FROM_ENTRYPOINT $PWD' 2>err | sort; ! grep banner err`, "0 set- /opt\n1 set- /opt"},
	{"entrypoint with container-env", `GIVEN=x in_image --container-entrypoint --container-env=GIVEN sh -c 'echo $FROM_ENTRYPOINT'`, "set-x"},
	{"entrypoint-log", `in_image -n2 -N1 --container-entrypoint --container-entrypoint-log true 2>&1 | grep -c banner`, "1"},

	{"writable", `in_image --container-writable touch /new; in_image sh -c 'test ! -e /new'`, ""},
	{"readonly", `in_image --container-readonly sh -c 'touch /tmp/x; touch /new' 2>&1 | grep -c 'Read-only'`, "1"},
	{"volume of a read-only image", `in_image --container-readonly touch /volume/x /var/lock/x /var/run/x`, ""},

	{"environment", `FROM_IMAGE=job FROM_JOB=job LANG=xx in_image sh -c 'echo $FROM_IMAGE $FROM_JOB $PATH "[$LANG]"'`, "image job /opt/bin:/usr/bin:/bin:/.muster/bin []"},
	{"container-env", `FROM_IMAGE=job LANG=C in_image --container-env=FROM_IMAGE,LANG sh -c 'echo $FROM_IMAGE $LANG'`, "job C"},
	{"container-env of an unset variable", `in_image --container-env=FROM_IMAGE sh -c 'echo $FROM_IMAGE'`, "image"},
	{"Slurm's commands", `in_image sh -c 'scontrol show hostnames a[1-2]'`, "a1\na2"},
	{"job variables", `in_image -N2 -n2 sh -c 'test $SLURM_TASK_PID = $$ && touch $MUSTER_SCRATCH/x && echo $SLURM_PROCID $SLURM_NTASKS' | sort`, "0 2\n1 2"},

	{"host namespaces by default", `ns='cd /proc/self/ns; readlink net ipc uts pid'
		on_n1 sh -c "$ns" > host; on_n1 --container-image=$IMAGE sh -c "$ns" | cmp - host`, ""},
	{"unshare", `ns='cd /proc/self/ns; readlink net ipc uts pid'
		on_n1 sh -c "$ns" > host; on_n1 --container-image=$IMAGE --container-unshare=net,ipc,uts sh -c "$ns" | grep -vFf host | cut -d: -f1`, "net\nipc\nuts"},
	{"tasks share a container", `in_image -N1 -n4 sh -c 'echo $(readlink /proc/self/ns/mnt /proc/self/ns/user)' | sort | uniq -c | awk '{print $1}'`, "4"},

	{"name", `on_n1 --container-image=$IMAGE --container-name=kept sh -c 'echo state > /file'
		on_n1 --container-name=kept cat /file
		on_n1 --container-image=$IMAGE --container-name=kept cat /file
		on_n1 --container-image=$IMAGE --container-name=other sh -c 'test ! -e /file'`, "state\nstate"},
	{"/etc/environment", `on_n1 --container-image=$IMAGE --container-name=edited sh -c 'grep FROM_IMAGE /etc/environment; echo FROM_IMAGE=edited >> /etc/environment'
		on_n1 --container-name=edited sh -c 'echo $FROM_IMAGE; only-in-image'`, "FROM_IMAGE=image\nedited\nfound"},
	{"name with another image", `on_n1 --container-image=$IMAGE --container-name=first true
		on_n1 --container-image=/missing.sqsh --container-name=first only-in-image 2>err; grep -c 'warning: reusing' err`, "found\n1"},
	{"running named container", `mkfifo ready end; cat > job <<'END'
step() { srun -Q --overlap "$@"; }
step --container-image=$IMAGE --container-name=running --container-mounts=.:/project sh -c 'touch /on-root /tmp/in-tmp; echo > /project/ready; cat /project/end' &
cat ready > /dev/null
step --container-name=running ls /on-root /tmp/in-tmp
step --container-name=running:exec ls /tmp/in-tmp
step --container-name=running:no_exec sh -c 'test ! -e /tmp/in-tmp && touch /from-second'
step --container-name=running:no_exec --container-mounts=.:/other ls /from-second /other/job
step --container-name=running:exec --container-mounts=.:/other true 2>&1 | grep -c 'ignoring --container-mounts'
: > end
wait
END
		salloc -Q -N1 sh -e job`, "/on-root\n/tmp/in-tmp\n/tmp/in-tmp\n/from-second\n/other/job\n1"},
	{"concurrent steps create a name once", `salloc -Q -N1 sh -c 'for i in 1 2 3 4; do srun -Q --overlap --container-image=$IMAGE --container-name=raced touch /opt/f$i & done; wait
		srun -Q --container-name=raced ls /opt'`, "bin\nf1\nf2\nf3\nf4"},

	{"sbatch directives", `cat > job <<END
#!/bin/bash
#SBATCH --container-image $(echo "$IMAGE" | sed 's,/,\\#,')
#SBATCH --container-mounts=.:/project
#SBATCH --container-workdir=/project
#SBATCH --container-remap-root
#SBATCH --nodes=2
only-in-image > result
id -u >> result
srun sh -c 'only-in-image; pwd' >> result
END
		sbatch -Q --wait job >/dev/null || cat slurm-*.out; sort result`, "/project\n/project\n0\nfound\nfound\nfound"},
	{"salloc", `salloc -Q --container-image=$IMAGE --container-workdir=/opt srun -Q sh -c 'only-in-image; pwd'`, "found\n/opt"},

	{"pty", `script -qec 'srun -Q --container-image=$IMAGE --pty sh -c "exec 3<>/dev/ptmx; tty"' /dev/null | grep -c /dev/pts/`, "1"},
	{"signal", `mkfifo ready; salloc -Q -N1 sh -c '
		srun -Q --container-image=$IMAGE --container-mounts=.:/project sh -c "trap \"echo signaled; exit\" USR1; echo > /project/ready; sleep 600 >/dev/null 2>&1 & wait" &
		cat ready > /dev/null; scancel --signal=USR1 $SLURM_JOB_ID.0; wait'`, "signaled"},
	{"wait-for-children", `in_image --wait-for-children sh -c '(sleep 0.2; echo child) & echo parent'`, "parent\nchild"},
	{"task prolog runs on the host", `printf '#!/bin/sh\ntest -e ` + images.Marker + ` || echo export WHERE=host\n' > prolog; chmod +x prolog
		in_image --task-prolog=./prolog sh -c 'echo $WHERE; only-in-image'`, "host\nfound"},
	{"task prolog overrides the image", `printf '#!/bin/sh\necho export FROM_IMAGE=site+$FROM_IMAGE; echo export PATH=/site:$PATH\n' > prolog; chmod +x prolog
		in_image --task-prolog=./prolog sh -c 'echo $FROM_IMAGE ${PATH%%/bin*}'`, "site+image /site:/opt"},
	{"cgroup", `on_n1 --container-image=$IMAGE sh -c '! grep -v ":/$" /proc/self/cgroup'`, ""},
}

// failureCases are scripts that must fail without running their program, and part of the message.
var failureCases = []struct{ name, script, want string }{
	{"unknown tag", `srun -Q --container-image=${IMAGE%:*}:missing echo ran`, ":missing"},
	{"missing file", `srun -Q --container-image=./missing.sqsh echo ran`, "missing.sqsh"},
	{"missing mount source", `in_image --container-mounts=/no/such/dir:/data echo ran`, "source path does not exist on this node: /no/such/dir"},
	{"file on a directory", `in_image --container-mounts=/etc/passwd:/opt echo ran`, "the source is a file, but the target is a directory"},
	{"missing workdir", `in_image --container-workdir=/nowhere echo ran`, "/nowhere: no such file or directory"},
	{"missing home", `HOME=/nowhere in_image --container-mount-home echo ran`, "--no-container-mount-home"},
	{"program of the host", `in_image sed -n 1p /etc/passwd`, "execve(): sed: No such file or directory"},
	{"unknown name", `on_n1 --container-name=unknown echo ran`, `name "unknown" does not exist`},
	{"create an existing name", `on_n1 --container-image=$IMAGE --container-name=once:create true && on_n1 --container-image=$IMAGE --container-name=once:create echo ran`, "already exists"},
	{"exec a stopped container", `on_n1 --container-image=$IMAGE --container-name=stopped true && on_n1 --container-name=stopped:exec echo ran`, "is not running"},
	{"failed task prolog", `printf '#!/bin/sh\nexit 3\n' > prolog; chmod +x prolog; in_image --task-prolog=./prolog echo ran`, "--task-prolog failed status=3"},
	{"batch script", `sbatch -Q --wait -o out --container-image=./missing.sqsh --wrap 'echo ran' >/dev/null || { grep -v ran out >&2; grep -x ran out; exit 1; }`, "missing.sqsh"},
}

// Verifies: srun option container-image container-mounts container-workdir container-name container-env container-unshare
// Verifies: srun option container-mount-home no-container-mount-home container-remap-root no-container-remap-root
// Verifies: srun option container-entrypoint no-container-entrypoint container-entrypoint-log container-writable container-readonly
func TestOptions(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	forEachUser(t, func(t *testing.T, uid int) {
		for _, c := range optionCases {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				s.newShell(t, uid).expect(optionPrelude+c.script, strings.ReplaceAll(c.want, "UID", strconv.Itoa(uid)))
			})
		}
		for _, c := range failureCases {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				s.newShell(t, uid).expectFailure(optionPrelude+c.script, c.want)
			})
		}
	})
	if got := s.MustRun(s.dir, "sinfo", "-h", "-R"); got != "" {
		t.Errorf("failed containers took nodes out of service:\n%s", got)
	}
}
