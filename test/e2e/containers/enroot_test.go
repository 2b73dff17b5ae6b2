package containers

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"muster/test/framework/images"
)

// jobPrelude defines the shell functions of the scripts in this file. "keep" starts a step in the background that creates
// /tmp/mine in its container and then lasts as long as the job. "fails" prints the output of a command that must exit with 1.
const jobPrelude = `#!/bin/bash
set -eu -o pipefail
step() { srun -Q --overlap "$@"; }
keep() {
	rm -f ready
	step --container-image=$IMAGE --container-mounts=.:/project "$@" sh -c 'cd /opt; echo tmp >/tmp/mine; touch /project/ready; exec sleep 600' 2>keep.err &
	until [ -e ready ]; do kill -0 $! || { cat keep.err; exit 1; }; sleep 0.05; done
}
pid_of() { enroot list -f | awk -v name="$1" '$1 == name { print $2 }'; }
fails() { local code=0; "$@" 2>&1 || code=$?; [ $code = 1 ]; }
`

// enrootCase is a batch script and its output, in which UID stands for the user's ID and JOB for the job's.
type enrootCase struct {
	name, script, want string
	needsSquashfs      bool
}

var enrootCases = []enrootCase{
	{name: "list shows stopped, running and unnamed containers", script: `
		step --container-image=$IMAGE --container-name=stopped true
		keep --container-name=running
		keep
		until [ "$(enroot list -f | grep -c 'sleep 600$')" = 2 ]; do sleep 0.05; done
		enroot list -f | awk '{ print $1, ($2 + 0 > 1), $3, $9 }'
		scancel $SLURM_JOB_ID.2; wait $! || true
		until [ "$(enroot list | xargs)" = "pyxis_running pyxis_stopped" ]; do sleep 0.05; done`,
		want: "NAME 0 COMM COMMAND\npyxis_JOB.2 1 sleep sleep\npyxis_running 1 sleep sleep\npyxis_stopped 0"},
	{name: "exec has the namespaces, directory and environment of the process", script: `
		keep --container-name=a --container-remap-root --container-unshare=net
		pid=$(pid_of pyxis_a)
		PASSED=2 OTHER=3 enroot exec -e SET=1 --env=PASSED $pid sh -c 'cat /tmp/mine; id -u; pwd; echo $FROM_IMAGE $SET $PASSED ${OTHER-none}; chown 5 /tmp/mine'
		[ $(enroot exec $pid readlink /proc/self/ns/net) = $(readlink /proc/$pid/ns/net) ]
		echo input | step enroot exec $pid sh -c 'cat; exit 7' || echo $?
		fails enroot exec $$ true | grep -c 'not in a container'
		fails enroot exec 99999999 true | grep -c 'Process not found'`,
		want: "tmp\n0\n/opt\nimage 1 2 none\ninput\nsrun: error: n1: task 0: Exited with exit code 7\n7\n1\n1"},
	{name: "a removed name can be created again", script: `
		for i in 1 2; do
			step --container-image=$IMAGE --container-name=k:create sh -c 'test ! -e /old && touch /old'
			echo n | enroot remove pyxis_k 2>/dev/null; enroot list
			step enroot remove -f pyxis_k
		done
		fails enroot remove -f pyxis_k | grep -c 'No such file'`,
		want: "pyxis_k\npyxis_k\n1"},
	{name: "a running container survives its removal", script: `
		keep --container-name=a
		pid=$(pid_of pyxis_a)
		echo y | enroot remove pyxis_a 2>/dev/null; enroot list
		step --container-image=$IMAGE --container-name=a:create sh -c 'test ! -e /tmp/mine'
		enroot exec $pid sh -c 'echo new >/opt/bin/only-in-image; cat /opt/bin/only-in-image'
		step --container-name=a only-in-image`,
		want: "new\nfound"},
	{name: "import, create and export", needsSquashfs: true, script: `
		enroot import docker://$IMAGE 2>/dev/null
		fails enroot import docker://$IMAGE | grep -c 'already exists'
		enroot create base+1.sqsh
		enroot create --name pyxis_x base+1.sqsh
		fails enroot create -n pyxis_x base+1.sqsh | grep -c 'already exists'
		enroot export -o fresh.sqsh base+1; rm base+1.sqsh; enroot list
		step --container-name=x sh -c 'echo $FROM_IMAGE $PWD; echo stopped >/file; rm /opt/bin/entrypoint'
		enroot export pyxis_x
		fails enroot export pyxis_x | grep -c 'already exists'
		step --container-image=./pyxis_x.sqsh sh -c 'cat /file; ls /opt/bin; echo $FROM_IMAGE $PWD'
		keep --container-name=x
		step --container-name=x sh -c 'echo running >/file'
		ENROOT_FORCE_OVERRIDE=y enroot export pyxis_x
		step --container-image=./pyxis_x.sqsh sh -c 'cat /file; test ! -e /tmp/mine -a ! -e /project'
		enroot create -f -n pyxis_x fresh.sqsh
		step --container-name=x sh -c 'test ! -e /file'
		fails enroot create -f -n pyxis_x job | grep -c 'not a squashfs'; enroot list | grep x`,
		want: "1\n1\nbase+1\npyxis_x\nimage /workspace\n1\nstopped\nonly-in-image\nimage /workspace\nrunning\n1\npyxis_x"},
	{name: "another enroot gets everything else", script: `
		fails enroot start x | grep -c 'srun --container'
		step --container-image=$IMAGE --container-name=ours true
		mkdir other; PATH=$PATH:$PWD/other
		printf '#!/bin/sh\n[ $1 = list ] && echo theirs || echo other "$@" >&2\n' >other/enroot; chmod +x other/enroot
		enroot create -n x x.sqsh; enroot start x; enroot list; enroot remove -f pyxis_ours theirs; enroot list`,
		want: "1\nother create -n x x.sqsh\nother start x\npyxis_ours\ntheirs\nother remove -f theirs\ntheirs"},

	{name: "a step joins despite other options", script: `
		keep --container-name=j --container-remap-root
		step -O -n2 --container-name=j --container-mounts=/var:/b --no-container-remap-root sh -c '
			[ $SLURM_PROCID = 1 ] || { cat /tmp/mine; id -u; ls /project/ready; test ! -e /b; }' 2>err
		grep -o 'ignoring [a-z-]*' err
		step --container-name=j --container-mounts=.:/project --container-remap-root true`,
		want: "tmp\n0\n/project/ready\nignoring --container-mounts\nignoring --no-container-remap-root"},
	{name: "an unnamed container is joined as JOB.STEP", script: `
		keep
		step --container-name=$SLURM_JOB_ID.0 sh -c 'cat /tmp/mine; echo root >/file'
		step --container-name=$SLURM_JOB_ID.0:no_exec sh -c 'test ! -e /tmp/mine && cat /file'
		scancel $SLURM_JOB_ID.0; wait $! || true
		until [ -z "$(enroot list)" ]; do sleep 0.05; done
		fails step --container-name=$SLURM_JOB_ID.0 true | grep -c 'does not exist'`,
		want: "tmp\nroot\n1"},

	{name: "variables are defaults for the options", script: `
		touch ~/file
		in_image() { step --container-image=$IMAGE "$@"; }
		ENROOT_REMAP_ROOT=yes in_image id -u
		ENROOT_REMAP_ROOT=yes in_image --no-container-remap-root id -u
		ENROOT_MOUNT_HOME=n ENROOT_ROOTFS_WRITABLE=no in_image sh -c 'test ! -e ~/file && ! touch /new 2>/dev/null'
		[ $(ENROOT_UNSHARE_IPC=y in_image readlink /proc/self/ns/ipc) != $(readlink /proc/self/ns/ipc) ]
		ENROOT_DATA_PATH=/x ENROOT_RESTRICT_DEV=y in_image -O -n2 true 2>&1 | grep -o 'ignoring.*:'`,
		want: "0\nUID\nignoring ENROOT_DATA_PATH, ENROOT_RESTRICT_DEV:"},
	{name: "the user's configuration directories", script: `
		export ENROOT_CONFIG_PATH=$PWD/config GIVEN=job FOO=job
		mkdir -p config/{environ,mounts,hooks}.d 'my data'; echo data >'my data/file'
		printf 'FOO=1\nFROM_IMAGE="${GIVEN}"\n' >config/environ.d/a.env; echo FOO=2 >config/environ.d/a.env.old
		printf '# comment\n${PWD}/my\\040data /data none x-create=dir,bind,ro\nproc /p proc defaults\n' >config/mounts.d/a.fstab
		touch config/hooks.d/a.sh
		step --container-image=$IMAGE sh -c 'echo $FOO $FROM_IMAGE; cat /data/file; ! touch /data/x 2>/dev/null' 2>err
		grep -o -e 'type proc is not supported' -e 'hooks.d/a.sh' err`,
		want: "1 job\ndata\ntype proc is not supported\nhooks.d/a.sh"},
}

// runJob runs a script after jobPrelude, and returns its output without the progress of pulls, and with JOB for the job's ID.
func (sh *shell) runJob(options, script string) string {
	sh.t.Helper()
	writeFile(sh.t, filepath.Join(sh.dir, "job"), jobPrelude+script+"\n")
	return sh.run(`id=$(sbatch --parsable --wait -o out ` + options + ` job) || { cat out; exit 1; }
		sed -e '/^muster-user-helper: \(pull\|unpack\)/d' -e "s/pyxis_${id}_/pyxis_JOB_/; s/_$id\./_JOB./; s/ *$//" out`)
}

// removeAll is a command that removes the user's containers from n1 and n2. Those of a job that is ending may
// disappear meanwhile.
const removeAll = `srun -Q -w n1,n2 sh -c 'for name in $(enroot list); do enroot remove -f $name || ! enroot list | grep -qx $name || exit; done'`

func TestEnroot(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	forEachUser(t, func(t *testing.T, uid int) {
		for _, c := range enrootCases {
			t.Run(c.name, func(t *testing.T) {
				if c.needsSquashfs {
					requirePrograms(t, "mksquashfs", "unsquashfs")
				}
				sh := s.newShell(t, uid)
				sh.run(removeAll)
				want := strings.ReplaceAll(c.want, "UID", strconv.Itoa(uid))
				if got := sh.runJob("-w n1", c.script); got != want {
					t.Errorf("got:\n%s\nwant:\n%s", got, want)
				}
			})
		}
	})
	t.Run("import outside a job", func(t *testing.T) { testImportOutsideJob(t, s) })
	t.Run("launchers", func(t *testing.T) { testLaunchers(t, s) })

	// A restart in place must keep containers even if there is no scratch directory to keep.
	s.newShell(t, os.Getuid()).run(`muster conf show |
		sed -e 's/^\[containers\]/&\nscope = "job"/; /^\[scratch\]/d; /^base = /d' >new.toml; muster conf apply new.toml`)
	t.Run("launchers with job scope", func(t *testing.T) { testLaunchers(t, s) })
	t.Run("job scope", func(t *testing.T) { testJobScope(t, s) })
}

func testImportOutsideJob(t *testing.T, s *site) {
	requirePrograms(t, "mksquashfs", "unsquashfs")
	sh := s.newShell(t, ordinaryUID())
	layered := images.New(t, images.Config{}, images.Layer(t, images.Files{"/gone": {Data: "x"}}), images.Layer(t, images.Files{"/.wh.gone": {}}))
	sh.export("LAYERED", s.registry.Push(t, "team/layered:2", layered))
	sh.expect(`export ENROOT_TEMP_PATH=$PWD/temp ENROOT_ALLOW_HTTP=y
		enroot import docker://$LAYERED; srun -Q --container-image=./team+layered+2.sqsh sh -c 'test ! -e /gone'
		MUSTER_SOCKET=/no/agent enroot import --output=alone.sqsh docker://$IMAGE
		! enroot import docker://$LAYERED-missing
		ls -A . temp | xargs; enroot list`, ".: alone.sqsh home team+layered+2.sqsh temp temp:")
	sh.expectFailure("enroot create alone.sqsh", "through srun")

	t.Run("an interrupted import leaves nothing", func(t *testing.T) {
		sh := s.newShell(t, ordinaryUID())
		layer := noiseLayer(t, 1<<20)
		sh.export("IMAGE", s.registry.Push(t, "stalled:1", images.New(t, images.Config{}, layer)))
		s.registry.Stall(t, layer)
		sh.expect(`ENROOT_TEMP_PATH=$HOME ENROOT_ALLOW_HTTP=y enroot import docker://$IMAGE &
			until ls home/*/fill-layer-* >/dev/null 2>&1; do sleep 0.05; done
			kill $!; wait $! || echo $?; ls -A . home | xargs`, "1\n.: home home:")
	})

	// A login on a node has none of a job's variables.
	sh.expect(`socket=$(srun -Q -w n3 printenv MUSTER_SOCKET)
		export MUSTER_SOCKET=$socket; enroot import -o node.sqsh docker://$IMAGE; enroot create -n pyxis_login node.sqsh
		srun -Q -w n3 --container-name=login only-in-image`, "found")

	foreign := "ppc64le"
	var index v1.ImageIndex = empty.Index
	for _, arch := range []string{runtime.GOARCH, foreign} {
		img := images.FromLayers(t, images.Config{}, images.Layer(t, images.Files{"/arch": {Data: arch}}))
		config, err := img.ConfigFile()
		if err == nil {
			config.Architecture = arch
			img, err = mutate.ConfigFile(img, config)
		}
		if err != nil {
			t.Fatal(err)
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}}})
	}
	sh.export("BOTH", s.registry.Push(t, "both:1", index))
	sh.expect(`srun -Q -w n3 sh -ec 'enroot import -o native.sqsh docker://$BOTH; enroot import -a ppc64le -o foreign.sqsh docker://$BOTH'
		for name in native foreign; do unsquashfs -d $name $name.sqsh >/dev/null; cat $name/arch; echo; done`, runtime.GOARCH+"\n"+foreign)
}

// testLaunchers uses containers in the ways of SkyPilot and NeMo-Run, which work with either scope.
func testLaunchers(t *testing.T, s *site) {
	sh := s.newShell(t, ordinaryUID())
	sh.run(removeAll)
	sh.expect(`srun --help | grep -c '\[pyxis\]'`, "16")

	// The job keeps a container on each node, and removes them when it is terminated. The name can then be created again.
	writeFile(t, filepath.Join(sh.dir, "vm"), jobPrelude+`
		trap 'step enroot remove -f pyxis_vm 2>/dev/null || true; exit 0' TERM
		step --container-image=$IMAGE --container-name=vm:create --container-remap-root --no-container-mount-home sleep 600 &
		step bash -c 'until pid=$(enroot list -f | awk "\$1 ~ /^pyxis_(${SLURM_JOB_ID}_)?vm\$/ { print \$2 }"); [ -n "$pid" ]; do sleep 0.05; done; kill -0 $pid'
		touch up.$SLURM_JOB_ID
		wait`)
	for range 2 {
		id := sh.run("sbatch --parsable -w n1,n2 vm")
		sh.awaitFile("up." + id)
		sh.expect("srun -Q --jobid="+id+" --overlap -N1 -w n2 --container-remap-root --container-name=vm:exec id -u", "0")
		sh.expect("scancel --full --signal=TERM "+id+"; until [ -z \"$(squeue -hj "+id+")\" ]; do sleep 0.05; done; srun -Q -w n1,n2 enroot list", "")
	}

	// The job takes the first PID in the list for the head's container, and enters that from the script and from a step.
	got := sh.runJob("-w n1,n2 --gpus-per-node=2", `
		fails step --gres=gpu:1 true | grep -c 'mutually exclusive'
		keep -N1 -w n1 --gres=gpu:2 --container-name=head
		pid=$(step -N1 -w n1 enroot list -f | awk 'NR > 1 && $2 ~ /^[0-9]+$/ { print $2 }')
		enroot exec $pid only-in-image
		step -N1 -w n1 enroot exec $pid bash -c 'cd /project && cat /tmp/mine'`)
	if want := "1\nfound\ntmp"; got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func testJobScope(t *testing.T, s *site) {
	sh := s.newShell(t, ordinaryUID())
	sh.run(removeAll)
	for _, tag := range []string{"1", "2"} {
		sh.export("IMAGE", s.registry.Push(t, "scoped:"+tag, images.New(t, images.Config{}, versionLayer(t, tag))))
		got := sh.runJob("-w n1", `
			step --container-image=$IMAGE --container-name=head cat /version
			keep
			step --container-name=$SLURM_JOB_ID.1 cat /tmp/mine
			enroot list`)
		if want := tag + "\ntmp\npyxis_JOB_JOB.1\npyxis_JOB_head"; got != want {
			t.Errorf("got:\n%s\nwant:\n%s", got, want)
		}
	}
	const awaitEmptyQueue = `until [ -z "$(squeue -h)" ]; do sleep 0.05; done; `
	sh.expect(awaitEmptyQueue+"srun -Q -w n1 enroot list", "")

	// Neither the end of another job nor a restart of the node daemon removes a job's container.
	writeFile(t, filepath.Join(sh.dir, "idle"), jobPrelude+"step --container-image=$IMAGE --container-name=idle true; touch created; sleep 600")
	id := sh.run("sbatch --parsable -w n1 idle")
	sh.awaitFile("created")
	sh.run("srun -Q -w n1 --container-image=$IMAGE --container-name=idle true")
	s.Kill("noded/n1")
	s.Start("noded/n1")
	sh.run(`until [ "$(srun -Q -w n1 enroot list)" = pyxis_` + id + `_idle ]; do sleep 0.05; done`)
	sh.expect("scancel "+id+"; "+awaitEmptyQueue+"srun -Q -w n1 enroot list", "")

	admin := s.newShell(t, os.Getuid())
	for action, want := range map[string]string{"restart-step": "n1 x\nn3 x", "restart-job": "n1 xx\nn3 x"} {
		sh := s.newShell(t, ordinaryUID())
		writeFile(t, filepath.Join(sh.dir, "job"), `#!/bin/sh -e
			srun --container-image=$IMAGE --container-name=kept sh -c 'printf x >>/runs'
			srun --container-name=kept sh -c 'echo run ${SLURM_RESTART_COUNT:-0} $SLURMD_NODENAME $(cat /runs); [ -n "$SLURM_RESTART_COUNT" ] || sleep 600'`)
		wait := sh.start("sbatch --wait -N2 -w n1,n2 -x n4 -o out --on-node-fail=" + action + " job")
		sh.run("until grep -qs -e 'run 0 n2' -e error out; do sleep 0.1; done")
		admin.run("scontrol update NodeName=n2 State=DOWN Reason=test")
		if wait().Code != 0 {
			t.Fatalf("%s: the job has failed:\n%s", action, sh.run("cat out"))
		}
		sh.expect("sed -n 's/^run 1 //p' out | sort", want)
		admin.run("scontrol update NodeName=n2 State=RESUME")
		sh.run(awaitEmptyQueue + `until [ -z "$(srun -Q -w n[1-3] enroot list | grep kept)" ]; do sleep 0.1; done`)
	}
}
