package containers

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"muster/test/framework/images"
	"muster/test/framework/poll"
)

// mountDisk mounts a tmpfs of the given size on dir. It is unmounted after the clusters that start later have stopped.
func mountDisk(t *testing.T, dir, size string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "mode=755,size="+size); err != nil {
		t.Skipf("needs permission to mount: %v", err)
	}
	t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
}

// awaitOutput waits until the output of a command line contains want.
func (sh *shell) awaitOutput(line, want string) {
	sh.t.Helper()
	poll.UntilWithin(sh.t, commandTimeout, fmt.Sprintf("%q in the output of %s", want, line), func() bool {
		return strings.Contains(sh.start(line)().Stdout, want)
	})
}

func TestNode_ThatCannotStartContainers(t *testing.T) {
	t.Parallel()
	cache := sharedTempDir(t)
	mountDisk(t, cache+"/n2", "1g")
	s := newSite(t, fmt.Sprintf("[cache]\ndir = %q\n", cache))
	admin := s.newShell(t, os.Getuid())
	sh := s.newShell(t, ordinaryUID())
	remount := func(flags uintptr) {
		t.Helper()
		poll.Until(t, "the remount, which open files prevent", func() bool {
			return syscall.Mount("", cache+"/n2", "", syscall.MS_REMOUNT|flags, "") == nil
		})
	}
	remount(syscall.MS_RDONLY)

	// Without containers, nothing is wrong. Neither is a node at fault for a user's mistake.
	sh.expectFailure(`srun -w n1 --container-image=$IMAGE --container-mounts=/missing true`, "/missing")
	admin.expect(`muster doctor | grep -c 'containers cannot' || true; muster health | head -n 1`, "0\nNodes: 4 healthy")

	// Only the first task of an array tries the node.
	array := sh.run(`sbatch --parsable --wait -a 1-6 -x n[3-4] --exclusive -o /dev/null --wrap 'srun --container-image=$IMAGE true'`)
	sh.awaitOutput(`sacct -nXDP -o state,nodelist -j `+array+` | sort | uniq -c | xargs`, "6 COMPLETED|n1 1 NODE_FAIL|n2")
	for _, line := range []string{"muster health", "muster doctor", "sinfo -R -o %E"} {
		admin.awaitOutput(line, "containers cannot start: the cache is unusable")
	}
	sh.expect(`srun -Q -w n2 echo runs`, "runs")
	failed := sh.run(`sbatch --parsable --wait -w n2 -o /dev/null --wrap 'srun false' || true`)
	sh.awaitOutput(`sacct -nXDP -o state -j `+failed, "FAILED")

	waiting := sh.run(`sbatch --parsable -w n2 -o /dev/null --container-image=$IMAGE --wrap true`)
	sh.awaitOutput(`muster why `+waiting+` | xargs`, "avoids n2 (n2: containers cannot start")
	remount(0)
	sh.awaitOutput(`sacct -nXDP -o state -j `+waiting, "COMPLETED")
	admin.expect(`muster health | head -n 1`, "Nodes: 4 healthy")

	// A node other than the script's is blamed too.
	remount(syscall.MS_RDONLY)
	wide := sh.run(`sbatch --parsable --wait -N2 -x n4 -o /dev/null --wrap 'srun --container-image=$IMAGE true'`)
	sh.awaitOutput(`sacct -nXDP -o state,nodelist -j `+wide+` | tail -n 1`, "COMPLETED|n[1,3]")
}

func TestNode_WithNearlyFullCacheDisk(t *testing.T) {
	t.Parallel()
	cache := sharedTempDir(t)
	mountDisk(t, cache+"/n2", "20m")
	writeFile(t, cache+"/n2/other", strings.Repeat("x", 20<<20-256<<10))
	s := newSite(t, fmt.Sprintf("[cache]\ndir = %q\n", cache))
	sh := s.newShell(t, ordinaryUID())
	sh.expectFailure(`srun -w n2 --container-image=$IMAGE true`, "is full")
	sh.awaitOutput("sinfo -R -o %E", "is nearly full")
	sh.awaitOutput(`sacct -nXP -o state`, "NODE_FAIL")
}

func TestNode_WhoseCacheIsOpenToOneGroup(t *testing.T) {
	t.Parallel()
	const user = 1 // must exist, and differ from the user of the probe
	cache := sharedTempDir(t)
	if err := errors.Join(os.Chown(cache, 0, user), os.Chmod(cache, 0o750)); err != nil {
		t.Skipf("needs root: %v", err)
	}
	s := newSite(t, fmt.Sprintf("[cache]\ndir = %q\n", cache))
	s.newShell(t, user).expect(`srun -Q -w n1 --container-image=$IMAGE echo runs`, "runs")
	s.newShell(t, 0).expect(`muster doctor | grep -c 'containers cannot' || true`, "0")
}

func TestNode_WithStaleCDISpecification(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	spec := filepath.Join(s.dir, "cdi", "gpu.json")
	writeFile(t, spec, `{"cdiVersion": "0.6.0", "kind": "example.com/gpu", "devices": [{"name": "0", "containerEdits":
		{"mounts": [{"hostPath": "/missing/libgpu.so.1", "containerPath": "/libgpu.so.1"}]}}]}`)
	admin := s.newShell(t, os.Getuid())
	sh := s.newShell(t, ordinaryUID())
	sh.expectFailure(`srun -w n1 --gres=gpu:2 --container-image=$IMAGE true`, "/missing/libgpu.so.1")
	admin.awaitOutput("muster doctor", "/missing/libgpu.so.1")
	sh.awaitOutput(`sacct -nXP -o state`, "NODE_FAIL")
	if err := os.Remove(spec); err != nil {
		t.Fatal(err)
	}
	sh.run(`srun -w n1 --gres=gpu:2 --container-image=$IMAGE true`)
}

func TestNode_PullMessagesDoNotEndStartupTimeout(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	sh := s.newShell(t, ordinaryUID())
	sh.export("LOAD", "sleep 5; echo loaded")
	// Each job runs on another node, so that each pulls the image.
	for _, job := range []string{
		`-w n1 --container-image=$IMAGE --wrap "$LOAD"`,
		`-w n2 --wrap 'srun --label --container-image=$IMAGE sh -c "$LOAD"'`,
	} {
		id := sh.run(`sbatch --parsable --wait --no-requeue --hang-timeout=2s -o out ` + job + ` || true`)
		sh.expect(`sacct -nXP -o state -j `+id+`; grep -c -e 'pulled image' -e loaded out`, "COMPLETED\n2")
	}
}

func TestNode_ShowsPullProgress(t *testing.T) {
	t.Parallel()
	requirePrograms(t, "script")
	s := newSite(t, "")
	sh := s.newShell(t, ordinaryUID())
	sh.export("TERM", "xterm")
	for _, c := range []struct{ name, line, want string }{
		{"terminal", `script -qefc 'srun --container-image=$IMAGE cat /version' out </dev/null`, "\r\x1b[K\x1b[?7l[====="},
		{"pty", `script -qefc 'srun --pty --container-image=$IMAGE cat /version' out <>fifo`, "\r\x1b[K\x1b[?7l[====="},
		{"log", `srun --container-image=$IMAGE cat /version >out 2>&1`, "log:1: "},
	} {
		layer := versionLayer(t, c.name)
		sh.export("IMAGE", s.registry.Push(t, c.name+":1", images.New(t, images.Config{}, layer)))
		stall := s.registry.Stall(t, layer)
		sh.run(`rm -f out fifo; mkfifo fifo`)
		wait := sh.start(c.line)
		sh.awaitOutput("cat out", c.want)
		sh.awaitOutput("cat out", "s left")
		sh.awaitOutput("muster why $(squeue -h -t running -o %i)", "has been pulling image ")
		stall.Resume()
		code := wait().Code
		out := sh.run("cat out")
		if code != 0 || !strings.Contains(out, "pulled image") || strings.Contains(out, "\x1b") == (c.name == "log") {
			t.Errorf("%s: exit code %d, output %q", c.name, code, out)
		}
	}
}

func TestSquashfs_OverwritingSparesRunningStep(t *testing.T) {
	t.Parallel()
	requirePrograms(t, "mksquashfs", "unsquashfs")
	sh := newSite(t, "").newShell(t, ordinaryUID())
	sh.run(`for name in a b; do srun -Q -w n1 --container-image=$IMAGE --container-save=$name.sqsh sh -c "echo $name > /file"; done`)
	wait := sh.start(`srun -Q -w n1 --container-image=./a.sqsh --container-mounts=.:/host bash -c 'echo > /host/ready; until [ -e /host/done ]; do sleep 0.1; done; cat /file'`)
	sh.awaitFile("ready")
	sh.expect(`cp b.sqsh a.sqsh; srun -Q -w n1 --container-image=./a.sqsh cat /file; touch done`, "b")
	if out := wait(); out.Stdout != "a\n" {
		t.Errorf("the running step printed %q and %q, want the old contents", out.Stdout, out.Stderr)
	}
}

func TestScratch_IsBounded(t *testing.T) {
	t.Parallel()
	disk := sharedTempDir(t)
	mountDisk(t, disk, "60m")
	s := newSite(t, fmt.Sprintf(`copy = ["/bin/cp", "-a"]
[[node]]
names = "small"
cpus = 2
memory = 2000
scratch = %q
[[partition]]
name = "small"
nodes = "small"
def_mem_per_cpu = 500
`, disk))
	admin := s.newShell(t, os.Getuid())
	sh := s.newShell(t, ordinaryUID())
	sh.export("SBATCH_PARTITION", "small")
	state := func(id string) string { return `sacct -nXP -o state,systemcomment -j ` + id }
	const fill = `head -c 100M /dev/zero > $MUSTER_SCRATCH/f`
	const await = `until [ -e done ]; do sleep 0.1; done`

	// A job that has the node to itself may fill the disk, which then gets no jobs until it has room.
	alone := sh.run(`sbatch --parsable -o /dev/null --wrap '` + fill + `; ` + await + `'`)
	admin.awaitOutput("muster health", "file system is nearly full")
	next := sh.run(`sbatch --parsable -o /dev/null --wrap 'echo x > $MUSTER_SCRATCH/f'`)
	sh.awaitOutput(`muster why `+next+` | xargs`, "down or drained: small")
	sh.run(`touch done`)
	sh.awaitOutput(state(alone), "COMPLETED")
	sh.awaitOutput(state(next), "COMPLETED")

	neighbor := sh.run(`rm done; sbatch --parsable -o /dev/null --wrap 'head -c 7M /dev/zero > $MUSTER_SCRATCH/f; touch ready; ` + await + `'`)
	sh.awaitFile("ready")
	offender := sh.run(`sbatch --parsable -o out --wrap '` + fill + `; sleep 600'`)
	sh.awaitOutput(state(offender), "FAILED|scratch space exceeded on node small")
	sh.awaitOutput(`cat out`, "scratch space exceeded on node small")
	sh.run(`touch done`)
	sh.awaitOutput(state(neighbor), "COMPLETED")
}

func TestScratch_ConfiguredSize(t *testing.T) {
	t.Parallel()
	copier := filepath.Join(sharedTempDir(t), "copy")
	writeFile(t, copier, "#!/bin/sh\nhead -c 5M /dev/zero > $MUSTER_SCRATCH/f; sleep 600\n")
	s := newSite(t, fmt.Sprintf("size = \"2M\"\ncopy = [%q]\n", copier))
	sh := s.newShell(t, ordinaryUID())
	const fill = `head -c 5M /dev/zero > $MUSTER_SCRATCH/f`
	raised := sh.run(`sbatch --parsable --tmp=6M -o /dev/null --wrap '` + fill + `; touch ready; until [ -e done ]; do sleep 0.1; done'`)
	sh.awaitFile("ready")
	sh.expectFailure(`srun -N2 sh -c '[ $SLURM_PROCID = 0 ] || `+fill+`; sleep 600'`, "scratch space exceeded", "its limit is 2.0 MiB")
	staging := sh.run(`sbatch --parsable --stage-in=/etc/passwd -o /dev/null --wrap true`)
	sh.awaitOutput(`sacct -nXP -o state,systemcomment -j `+staging, "FAILED|scratch space exceeded")
	sh.run(`touch done`)
	sh.awaitOutput(`sacct -nXP -o state -j `+raised, "COMPLETED")
}
