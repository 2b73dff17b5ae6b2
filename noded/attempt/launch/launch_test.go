package launch

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"muster/api/pb"
	"muster/internal/nss"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/attempt/journal"
	"muster/noded/attempt/spool"
	"muster/noded/hook"
	"muster/noded/host/cgroup"
	"muster/noded/host/inventory"
	"muster/slurm"
	"muster/test/framework/poll"
)

// newPreparer returns the preparer of a node with four GPUs, no cgroups and no controller.
func newPreparer(t *testing.T) *Preparer {
	dir := t.TempDir()
	log := slog.New(slog.DiscardHandler)
	spoolDir, err1 := spool.Open(dir, "boot", log)
	records, _, err2 := journal.OpenLaunches(dir, "boot", log)
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(records.Close)
	names := nss.NewResolver(nss.System{}, time.Now)
	t.Cleanup(func() { names.Close() })
	inv := new(inventory.Inventory)
	for i := range uint32(4) {
		inv.Devices = append(inv.Devices, inventory.Device{Name: "gpu", Index: i, File: fmt.Sprint("/dev/gpu", i)})
	}
	return NewPreparer(Config{
		Node: "n1.example.com", BootID: "boot", DataDir: dir, Socket: "/run/agent", Spool: spoolDir, Records: records, Names: names, Log: log,
		Inventory:  func() *inventory.Inventory { return inv },
		Controller: func(context.Context) (pb.ControllerClient, error) { return nil, errors.New("no controller") },
	})
}

func newAttempt() *hook.Attempt {
	req := &job.Request{Batch: job.Batch{WorkDir: "/project", Stderr: "%N-%j.err"}}
	return &hook.Attempt{Launch: &pb.Launch{
		Attempt: &pb.Attempt{Job: 7}, Batch: true, Uid: uint32(os.Getuid()), Gid: uint32(os.Getgid()),
		Info:   &pb.JobInfo{ArrayTask: job.NoTask, Request: wire.Encode(nil, req)},
		Script: &pb.BatchScript{ScriptData: []byte("#!/bin/sh\n"), EnvironmentData: []byte("KEPT=1\x00STALE=1\x00MUSTER_SOCKET=/other")},
		Nodes:  []*pb.AllocatedNode{{Name: "n1", Cpus: 1, Tasks: 1}},
	}}
}

func storedRecords(t *testing.T, p *Preparer) []journal.Record {
	l, records, err := journal.OpenLaunches(p.cfg.DataDir, "boot", p.cfg.Log)
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	return records
}

func TestPrepare(t *testing.T) {
	p := newPreparer(t)
	a := newAttempt()
	a.ProcessEnv = []string{"HOOK=1"}
	a.Unset = []string{"STALE"}
	state := new(journal.State)
	state.Deadlines.EndMS = 9000 // changed since the launch
	prepared, err := p.Prepare(t.Context(), a, journal.Record{Instance: "shepherd"}, func() *journal.State { return state })
	if err != nil {
		t.Fatal(err)
	}
	s := prepared.Spec
	if script, _ := os.ReadFile(s.Path); string(script) != "#!/bin/sh\n" || s.Stdout != "/project/slurm-7.out" || s.Stderr != "/project/n1-7.err" {
		t.Errorf("the script is %q, with the output in %s and %s", script, s.Stdout, s.Stderr)
	}
	env := slurm.SplitEnvironment(s.Env)
	for entry, want := range map[string]bool{
		"KEPT=1": true, "HOOK=1": true, "MUSTER_SOCKET=/run/agent": true, "SLURM_JOB_END_TIME=9": true, "STALE=1": false, "MUSTER_SOCKET=/other": false,
	} {
		if slices.Contains(env, entry) != want {
			t.Errorf("%s is set: %v, want %v", entry, !want, want)
		}
	}
	if r := storedRecords(t, p); len(r) != 1 || r[0].Instance != "shepherd" || r[0].State.Deadlines.EndMS != 9000 || r[0].Launch.Script != nil {
		t.Errorf("stored %+v", r)
	}
}

// The cgroups are created while the script is fetched.
func TestPrepare_RemovesCgroupsIfScriptIsMissing(t *testing.T) {
	tree, err := cgroup.Open("", fmt.Sprint("muster_test_launch_", os.Getpid()), nil)
	if err != nil {
		t.Skipf("needs cgroups: %v", err)
	}
	defer tree.Close()
	p := newPreparer(t)
	p.cfg.Tree = tree
	p.cfg.Controller = func(context.Context) (pb.ControllerClient, error) {
		poll.Until(t, "the cgroups exist", func() bool { return len(tree.List()) > 0 })
		return nil, errors.New("no controller")
	}
	a := newAttempt()
	hash := sha256.Sum256([]byte("unknown"))
	a.Launch.Script = &pb.BatchScript{ScriptHash: hash[:]}
	if _, err := p.Prepare(t.Context(), a, journal.Record{}, func() *journal.State { return new(journal.State) }); err == nil {
		t.Error("prepared a job without a script")
	}
	if left := tree.List(); len(left) > 0 {
		t.Errorf("cgroups %q remain", left)
	}
}

func TestResolveBlob_UsesEarlierLaunch(t *testing.T) {
	p := newPreparer(t)
	sum := sha256.Sum256([]byte("script"))
	if _, err := p.resolveBlob(t.Context(), sum[:16], nil); err == nil {
		t.Error("resolved an unknown blob without a controller")
	}
	p.CacheBlobs(&pb.BatchScript{ScriptHash: sum[:16], ScriptData: []byte("script")})
	if got, err := p.resolveBlob(t.Context(), sum[:16], nil); err != nil || string(got) != "script" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestProbe_ReportsUnusableSpool(t *testing.T) {
	p := newPreparer(t)
	if err := os.Chmod(p.cfg.DataDir, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := p.Probe(t.Context(), nil, nil); err == nil || !strings.HasPrefix(err.Error(), "cannot launch jobs") {
		t.Errorf("got %v", err)
	}
}

func TestRunEpilog_Environment(t *testing.T) {
	p := newPreparer(t)
	a := newAttempt()
	epilog := filepath.Join(t.TempDir(), "epilog")
	if err := os.WriteFile(epilog, []byte("#!/bin/sh\necho $SLURM_JOB_EXIT_CODE2; exit 1\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	a.Settings.Programs.Epilog = []string{epilog}
	a.Settings.Programs.Timeout = 60
	for want, env := range map[string]*pb.EpilogEnv{"3:0": nil, "0:9": {Env: [][]byte{[]byte("SLURM_JOB_EXIT_CODE2=0:9")}}} {
		if got := p.RunEpilog(t.Context(), a, env, 3, 0); got != "Epilog error: "+want {
			t.Errorf("the drain reason is %q, want the exit code %s", got, want)
		}
	}
}

// An epilog that calls squeue must not get the answer of a Slurm that is still installed.
func TestSiteProgramEnv_FindsOwnCommandsFirst(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	env := newPreparer(t).SiteProgramEnv(&pb.Launch{Attempt: &pb.Attempt{}})
	want := "PATH=" + filepath.Dir(self) + ":"
	if !slices.ContainsFunc(env, func(entry string) bool { return strings.HasPrefix(entry, want) }) {
		t.Errorf("got %q, want an entry that begins with %s", env, want)
	}
}

func TestSiteProgramEnv_UsesNodeGPUIndexes(t *testing.T) {
	env := newPreparer(t).SiteProgramEnv(&pb.Launch{Attempt: &pb.Attempt{}, Resources: &pb.NodeResources{Devices: []*pb.AllocatedGres{
		{Name: "gpu", Type: "t4", Index: []uint32{1}}, {Name: "gpu", Type: "v100", Index: []uint32{2, 3}}}}})
	for _, name := range []string{"SLURM_JOB_GPUS", "CUDA_VISIBLE_DEVICES", "ROCR_VISIBLE_DEVICES"} {
		if !slices.Contains(env, name+"=1,2,3") {
			t.Errorf("no %s=1,2,3 in %q", name, env)
		}
	}
}

func TestDefaultMaxPIDs(t *testing.T) {
	for pidMax, want := range map[string]uint64{"32768\n": 16_384, "4194304\n": 32_768} {
		if got := DefaultMaxPIDs(fstest.MapFS{"pid_max": {Data: []byte(pidMax)}}); got != want {
			t.Errorf("with pid_max %q a job may have %d processes, want %d", pidMax, got, want)
		}
	}
}
