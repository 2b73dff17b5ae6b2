package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/conf"
	"muster/test/framework/cluster"
)

// TestDynamicNodes grows a cluster from no nodes and shrinks it again, through a reconfiguration and
// a failover.
func TestDynamicNodes(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--nodes", "0"), t: t, dir: t.TempDir()}
	startNode := func(name string, options ...string) {
		t.Helper()
		args := append([]string{"dev", "start", "--dir", s.Dir, "--dynamic", "--cpus", "2", "--mem", "1000"}, options...)
		if out, err := s.Muster(append(args, "node/"+name)...); err != nil {
			t.Fatalf("start node %s: %v\n%s", name, err, out)
		}
	}
	wantMembers := func(want string) {
		t.Helper()
		got := strings.Fields(s.MustRun(s.dir, "sinfo", "-h", "-N", "-o", "%N:%R"))
		slices.Sort(got)
		if strings.Join(got, " ") != want {
			t.Fatalf("nodes and partitions: got %v, want %s", got, want)
		}
	}
	const tables = "[[nodeset]]\nname = \"gpus\"\nfeature = \"a100\"\n[[partition]]\nname = \"gpu\"\nnodes = \"gpus\"\n[limits]"
	config := s.editedConfig("[limits]", tables)
	s.MustRun(s.dir, "muster", "conf", "apply", config)
	id := s.submit("-p", "gpu", "--gres", "gpu:2", "-C", "a100", "--wrap", "true")

	startNode("x1")
	s.checkContains("squeue", s.MustRun(s.dir, "squeue", "-h", "-j", id, "-o", "%T"), "PENDING")
	s.Kill("ctld/leader")
	startNode("x2", "--features", "a100", "--gres", "gpu:a100:2")
	s.await("the job to complete on x2", func() bool {
		return strings.TrimSpace(s.MustRun(s.dir, "sacct", "-nXP", "-j", id, "-o", "State,NodeList")) == "COMPLETED|x2"
	})
	s.MustRun(s.dir, "muster", "conf", "apply", s.editedConfig("[limits]", tables+"\nmax_jobs = 1000"))
	wantMembers("x1:main x2:gpu x2:main")
	s.checkContains("scontrol show node", s.MustRun(s.dir, "scontrol", "show", "node", "x2"), "DYNAMIC_NORM", "CPUTot=2", "RealMemory=1000", "gpu:a100:2")
	s.checkContains("srun", s.MustRun(s.dir, "srun", "-N2", "printenv", "SLURMD_NODENAME"), "x1", "x2")

	s.await("x1 to be deleted once it is idle", func() bool {
		return s.Run(t.Context(), s.dir, "", "scontrol", "delete", "nodename=x1").Code == 0
	})
	s.await("x1 to log how it can return", func() bool {
		log, _ := os.ReadFile(filepath.Join(s.Dir, "log", "x1.log"))
		return strings.Contains(string(log), "muster join --renew")
	})
	wantMembers("x2:gpu x2:main")
	startNode("x1", "--features", "a100")
	wantMembers("x1:gpu x1:main x2:gpu x2:main")

	s.MustRun(s.dir, "scontrol", "create", "nodename=x3", "cpus=1", "realmemory=1000", "state=future")
	s.Start("node/x3")
	s.await("x3 to register", func() bool {
		return strings.Contains(s.MustRun(s.dir, "sinfo", "-h", "-n", "x3", "-o", "%t"), "idle")
	})
	s.checkContains("srun", s.MustRun(s.dir, "srun", "-w", "x3", "printenv", "SLURMD_NODENAME"), "x3")

	file, err := conf.Load(config)
	if err != nil {
		t.Fatal(err)
	}
	var controllers []string
	for _, c := range file.Controllers {
		controllers = append(controllers, c.Endpoints()...)
	}
	token := strings.TrimSpace(s.MustRun(s.dir, "muster", "token", "create", "--dynamic"))
	for name, want := range map[string]string{"c1": "name of a controller", "x2": "another token", "x3": "defined by an administrator"} {
		out := s.Run(t.Context(), s.dir, token, "muster", "join", "--controllers", strings.Join(controllers, ","), "--name", name, "--no-start", "--dir", t.TempDir())
		s.checkContains("muster join as "+name, out.Stderr, want)
	}
}

// TestNodeTables names nodes in cluster.toml before and after they join, without declaring their hardware.
func TestNodeTables(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--nodes", "0", "--controllers", "1"), t: t, dir: t.TempDir()}
	apply := func(table string, wantCode int) string {
		t.Helper()
		const debug = "[[partition]]\nname = 'debug'\nnodes = 'gpu3'\n"
		out := s.Run(t.Context(), s.dir, "", "muster", "conf", "apply", s.editedConfig("[limits]", debug+table+"\n[limits]"))
		if out.Code != wantCode {
			t.Fatalf("apply %q: %+v", table, out)
		}
		return out.Stdout + out.Stderr
	}
	awaitJob := func(id, want string) {
		t.Helper()
		s.await("job "+id+" to be "+want, func() bool {
			return strings.Contains(s.MustRun(s.dir, "scontrol", "show", "job", id), "JobState="+want)
		})
	}
	showNode := func() string { return s.MustRun(s.dir, "scontrol", "show", "node", "gpu3") }

	s.checkContains("conf apply", apply("", 0), "node gpu3: the file names it, but it has not joined")
	running := s.submit("-p", "debug", "-G1", "--wrap", "sleep 600")
	if out, err := s.Muster("dev", "start", "--dir", s.Dir, "--dynamic", "--cpus", "4", "--mem", "4000", "--gres", "gpu:a100:2", "node/gpu3"); err != nil {
		t.Fatalf("start gpu3: %v\n%s", err, out)
	}
	awaitJob(running, "RUNNING")

	const table = "[[node]]\nnames = 'gpu3'\n"
	apply(table+"restricted_cores_per_gpu = 1\nmem_spec = 500", 0)
	s.checkContains("scontrol show node", showNode(), "CPUTot=4", "RealMemory=4000", "gpu:a100:2", "MemSpecLimit=500", "RestrictedCoresPerGPU=1")
	s.MustRun(s.dir, "srun", "-G1", "true")
	s.checkContains("conf apply", apply(table+"gres = ['scratch:4']", 1), "node gpu3: will offer no GPUs")
	s.checkContains("conf apply", apply(table+"mem_spec = 5000", 1), "node gpu3: mem_spec: 5000 MB of 4000 MB")

	s.checkContains("conf apply", apply("[[node]]\nnames = 'new1'\nfeatures = ['new']", 0), "node gpu3: stays in the cluster")
	if node := showNode(); strings.Contains(node, "MemSpecLimit=500") || !strings.Contains(node, "RealMemory=4000") {
		t.Errorf("without its table, the node is:\n%s", node)
	}
	s.checkContains("scontrol show job", s.MustRun(s.dir, "scontrol", "show", "job", running), "JobState=RUNNING", "Restarts=0")

	s.checkContains("sinfo", s.MustRun(s.dir, "sinfo", "-h", "-N", "-o", "%N %R %t"), "new1 main unk")
	oversized := s.Run(t.Context(), s.dir, "", "sbatch", "--mem=9T", "--wrap", "true")
	s.checkContains("sbatch", oversized.Stderr, "have at most", "waits for further nodes")
	waiting := s.submit("-C", "new", "--wrap", "true")
	s.await("the job to say what it waits for", func() bool {
		return strings.Contains(s.MustRun(s.dir, "muster", "why", waiting), "not reported their hardware yet: new1")
	})
	if err := os.Rename(filepath.Join(s.dir, "new.toml"), filepath.Join(s.Dir, "cluster.toml")); err != nil {
		t.Fatal(err)
	}
	s.Start("node/new1")
	awaitJob(waiting, "COMPLETED")
}

// TestJobsWaitForFirstReport submits jobs of many shapes while the size of the only node is unknown.
func TestJobsWaitForFirstReport(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--nodes", "0", "--controllers", "1"), t: t, dir: t.TempDir()}
	config := s.editedConfig("[limits]", "[[node]]\nnames = 'n1'\ngres = ['gpu:2']\n[limits]")
	s.MustRun(s.dir, "muster", "conf", "apply", config)
	var ids []string
	for _, option := range []string{"-n1", "-G1", "--exclusive", "--mem=0", "-wn1"} {
		id := s.submit(option, "--wrap", "true")
		s.checkContains("muster why after "+option, s.MustRun(s.dir, "muster", "why", id), "n1")
		s.checkContains("scontrol show job", s.MustRun(s.dir, "scontrol", "show", "job", id), "JobState=PENDING")
		ids = append(ids, id)
	}
	s.checkContains("scontrol show node", s.MustRun(s.dir, "scontrol", "show", "node", "n1"), "State=UNKNOWN", "CPUTot=0")
	if err := os.Rename(config, filepath.Join(s.Dir, "cluster.toml")); err != nil {
		t.Fatal(err)
	}
	s.Start("node/n1")
	s.await("the jobs to complete", func() bool {
		return strings.Count(s.MustRun(s.dir, "sacct", "-nXP", "-j", strings.Join(ids, ","), "-o", "State"), "COMPLETED") == len(ids)
	})
}
