package containers

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/test/framework/images"
	"muster/test/framework/poll"
)

// bundlePrelude defines the shell function "in_bundle", which runs a step in $BUNDLE.
const bundlePrelude = `
in_bundle() { srun -Q --container="$BUNDLE" "$@"; }
`

// bundleCDISpec gives the first GPU a device file, a variable and a hook.
const bundleCDISpec = `
cdiVersion: 0.5.0
kind: example.com/gpu
devices:
- name: "0"
  containerEdits:
    env: [FROM_CDI=gpu0]
    deviceNodes: [{path: /dev/example0, hostPath: /dev/zero}]
    hooks: [{hookName: createContainer, path: /bin/sh, args: [sh, -c, "echo hook > etc/from-hook"]}]
`

// bundleCases are scripts and their output.
var bundleCases = []struct{ name, script, want string }{
	{"tasks", `FROM_JOB=job in_bundle -N2 -n2 sh -c 'ls ` + images.Marker + ` >/dev/null && touch $MUSTER_SCRATCH/x && echo $SLURM_PROCID $FROM_JOB $PWD' | sort`,
		"0 job /\n1 job /"},
	{"input and exit code", `echo text | in_bundle sh -c 'cat; exit 7' || echo $?`, "text\n7"},
	{"killed by a signal", `in_bundle sh -c 'kill -USR2 $$' 2>&1 | grep -c 'User defined signal 2'`, "1"},
	{"program of the host", `in_bundle sed 2>&1 | grep -c 'execve(): sed: No such file'`, "1"},
	{"signal without a handler", `mkfifo ready; salloc -Q -N1 sh -c '
		srun -Q --container=$BUNDLE sh -c "echo; exec sleep 600" > ready &
		head -1 ready > /dev/null; scancel --signal=USR1 $SLURM_JOB_ID.0; wait $!; echo $?'`, "138"},
	{"cgroups and limits", `ulimit -Sn 500; umask 027
		export SHOW='cat /proc/self/cgroup; grep Cpus_allowed_list /proc/self/status; ulimit -n; umask'
		salloc -Q -N1 sh -c 'srun -Q sh -c "$SHOW" > host; srun -Q --container=$BUNDLE sh -c "$SHOW" | sed s/step_1/step_0/ | diff - host'`, ""},
	{"PMI", `in_bundle --mpi=pmi2 bash -c 'echo cmd=init pmi_version=1 pmi_subversion=1 >&$PMI_FD; read -u $PMI_FD reply; echo ${reply%% *}'`,
		"cmd=response_to_init"},
	{"GPU", `in_bundle --gres=gpu:2 sh -c 'test -c /dev/example0 && echo $FROM_CDI; cat /etc/from-hook'`, "gpu0\nhook"},
	{"batch script", `sbatch -Q --wait -o out --container=$BUNDLE --wrap 'ls ` + images.Marker + `; squeue -h -j $SLURM_JOB_ID -o %T' >/dev/null; cat out`,
		images.Marker + "\nRUNNING"},
}

// newBundle returns a bundle with the configuration that `runc spec` writes with the given options.
func newBundle(t *testing.T, options ...string) string {
	t.Helper()
	dir := sharedTempDir(t)
	images.WriteRoot(t, filepath.Join(dir, "rootfs"))
	cmd := exec.Command("runc", append([]string{"spec", "--bundle", dir}, options...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", cmd, err, out)
	}
	return dir
}

// listTree returns the path and the modification time of everything in dir.
func listTree(t *testing.T, dir string) []string {
	t.Helper()
	var files []string
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			files = append(files, path+" "+info.ModTime().String())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// hasProcess reports whether a process has exactly the given arguments.
func hasProcess(args ...string) bool {
	paths, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	return slices.ContainsFunc(paths, func(path string) bool {
		text, _ := os.ReadFile(path)
		return string(text) == strings.Join(args, "\x00")+"\x00"
	})
}

// Verifies: srun option container
// Verifies: sbatch option container
func TestBundle(t *testing.T) {
	t.Parallel()
	requirePrograms(t, "runc")
	s := newSite(t, "")
	writeFile(t, filepath.Join(s.dir, "cdi", "gpu.yaml"), bundleCDISpec)
	rootful := newBundle(t)
	rootless := newBundle(t, "--rootless")
	before := slices.Concat(listTree(t, rootful), listTree(t, rootless))

	forEachUser(t, func(t *testing.T, uid int) {
		for _, c := range bundleCases {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				sh := s.newShell(t, uid)
				sh.export("BUNDLE", rootful)
				sh.expect(bundlePrelude+c.script, c.want)
			})
		}
		t.Run("rootless configuration", func(t *testing.T) {
			t.Parallel()
			s.newShell(t, uid).expect("srun -Q --container="+rootless+" ls "+images.Marker, images.Marker)
		})
		t.Run("pty", func(t *testing.T) {
			t.Parallel()
			requirePrograms(t, "script") // srun ignores --pty without a terminal
			s.newShell(t, uid).expect(`script -qec "srun -Q --container=`+rootful+` --pty sh -c 'tty > /dev/tty'" /dev/null | grep -c /dev/console`, "1")
		})
		t.Run("not a bundle", func(t *testing.T) {
			t.Parallel()
			s.newShell(t, uid).expectFailure("srun -Q --container=home echo ran", "has no config.json")
		})
		t.Run("SIGKILL", func(t *testing.T) {
			t.Parallel()
			sh := s.newShell(t, uid)
			wait := sh.start("srun -Q -J " + filepath.Base(sh.dir) + " --container=" + rootful + ` bash -c "exec -a $PWD sleep 600"`)
			poll.UntilWithin(t, commandTimeout, "the task", func() bool { return hasProcess(sh.dir, "600") })
			sh.run("scancel --signal=KILL $(squeue -h -o %i -n " + filepath.Base(sh.dir) + ").0")
			wait()
			poll.UntilWithin(t, commandTimeout, "the end of the container", func() bool { return !hasProcess(sh.dir, "600") })
		})
	})
	if after := slices.Concat(listTree(t, rootful), listTree(t, rootless)); !slices.Equal(after, before) {
		t.Errorf("the bundles changed from\n%q to\n%q", before, after)
	}
}
