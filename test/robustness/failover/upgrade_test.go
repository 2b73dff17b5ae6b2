//go:build full

package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "muster/api/v1"
	"muster/internal/hostlist"
	"muster/internal/version"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
	"muster/test/framework/successor"
)

// The daemons of a test bed, as muster dev names them, in two orders that mix their kinds.
var (
	upgradeOrder  = []string{"noded/n1", "ctld/c1", "login", "noded/n4", "ctld/c2", "gateway", "noded/n2", "ctld/c3", "noded/n3"}
	rollbackOrder = []string{"ctld/c2", "noded/n4", "gateway", "noded/n1", "ctld/c1", "noded/n3", "ctld/c3", "login", "noded/n2"}
)

// upgradeBed is a test bed whose daemons can be replaced with those of another release. Until finish, n1 to n3 each run a
// job that waits for a gate named after its node, a step spans n1 and n3, and n1 has the replica of a service.
type upgradeBed struct {
	*testBed
	older, newer *cluster.Cluster // the same cluster, with the programs of each release

	step    chan cluster.Output
	key     string // of the service
	replica string // what the service has answered at first
}

func newUpgradeBed(t *testing.T, olderBin, newerBin string) *upgradeBed {
	t.Setenv("MUSTER_BIN", olderBin)
	b := &upgradeBed{testBed: newTestBed(t, "--ctld=--snapshot-commands=20"), step: make(chan cluster.Output, 1)}
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	t.Cleanup(cancel)
	b.ctx = ctx
	newer := *b.c
	newer.Bin = newerBin
	b.older, b.newer = b.c, &newer

	for _, node := range []string{"n1", "n2", "n3"} {
		b.submit(node, "-w", node)
	}
	go func() {
		b.step <- b.older.Run(ctx, b.dir, "", "srun", "-N2", "-w", "n1,n3", "--mem=100", "sh", "-c",
			"echo before; touch step-$SLURM_PROCID; until [ -e step ]; do sleep 0.2; done; echo after")
	}()
	b.older.MustRun(b.dir, "muster", "service", "create", "chat", "--replicas=1", "--ready=/", b.writeFile("replica", cluster.ReplicaScript))
	b.key = strings.TrimSpace(b.older.MustRun(b.dir, "muster", "service", "key", "create", "chat", "test"))
	b.replica = b.callService()
	waitForLines(t, b.proofFile, 3)
	poll.Until(t, "the step's tasks", func() bool {
		started, _ := filepath.Glob(filepath.Join(b.dir, "step-*"))
		return len(started) == 2
	})
	return b
}

func (b *upgradeBed) writeFile(name, text string) string {
	b.t.Helper()
	path := filepath.Join(b.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		b.t.Fatal(err)
	}
	return path
}

func (b *upgradeBed) readFile(path ...string) string {
	b.t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		b.t.Fatal(err)
	}
	return string(text)
}

func (b *upgradeBed) runJSON(c *cluster.Cluster, result any, args ...string) {
	b.t.Helper()
	if err := json.Unmarshal([]byte(c.MustRun(b.dir, "muster", append(args, "--json")...)), result); err != nil {
		b.t.Fatalf("muster %v: %v", args, err)
	}
}

// install restarts daemons one by one with the programs of a release. After each, the commands of both releases must work,
// and a controller must lead.
func (b *upgradeBed) install(release *cluster.Cluster, daemons ...string) {
	b.t.Helper()
	for _, daemon := range daemons {
		b.t.Logf("restart %s with %s", daemon, release.Bin)
		release.Kill(daemon)
		release.Start(daemon)
		var where []string
		switch kind, name, _ := strings.Cut(daemon, "/"); kind {
		case "ctld":
			b.makeLeader(name)
		case "noded":
			where = []string{"-w", name}
		}
		selected := b.c
		for _, b.c = range []*cluster.Cluster{b.newer, b.older} {
			b.submit("", where...)
			b.c.MustRun(b.dir, "srun", append(where, "--mem=100", "true")...)
		}
		b.c = selected
	}
}

func (b *upgradeBed) makeLeader(name string) {
	b.t.Helper()
	poll.Until(b.t, name+" to lead", func() bool {
		b.c.Run(b.ctx, b.dir, "", "muster", "controllers", "transfer", name) // refused until it has caught up
		return b.c.Leader() == name
	})
}

// callService returns the answer of the service through the gateway.
func (b *upgradeBed) callService() string {
	b.t.Helper()
	var service struct{ URL string }
	b.runJSON(b.c, &service, "service", "show", "chat")
	var answer []byte
	err := poll.Succeeds(poll.Timeout, func() (err error) {
		answer, err = exec.Command("curl", "-sSf", "-m", "30", "--noproxy", "*", "-H", "Authorization: Bearer "+b.key, service.URL).CombinedOutput()
		return err
	})
	if err != nil {
		b.t.Fatalf("call the service: %v: %s", err, answer)
	}
	return string(answer)
}

// finish ends the workload, and checks that none of it was lost or restarted, whichever controller leads.
func (b *upgradeBed) finish() {
	b.t.Helper()
	b.c = b.newer
	if got := b.callService(); got != b.replica {
		b.t.Errorf("the service is answered by %q, want the original %q", got, b.replica)
	}
	b.c.MustRun(b.dir, "muster", "service", "delete", "chat")
	for _, gate := range []string{"n1", "n2", "n3", "step"} {
		b.openGate(gate)
	}
	if o := <-b.step; o.Code != 0 || o.Stdout != "before\nbefore\nafter\nafter\n" {
		b.t.Errorf("the step ended with %+v", o)
	}
	poll.Until(b.t, "the drains for the upgrade have ended", func() bool {
		return !strings.Contains(b.c.MustRun(b.dir, "sinfo", "-h", "-R", "-o", "%E"), "Finishing upgrade")
	})
	for _, name := range []string{"c1", "c2", "c3"} {
		b.makeLeader(name)
		b.drainAndVerify()
		if log := b.readFile(b.c.Dir, "log", name+".log"); strings.Contains(log, "diverged") {
			b.t.Errorf("%s has diverged:\n%s", name, log)
		}
	}
	checkFirstAttemptsOnly(b.t, b.testBed)
	poll.Until(b.t, "all controllers are at the same log index", func() bool { return allAtSameIndex(b.t, b.c) })
}

// expectTexts fails the test unless output, which is that of action, contains all texts.
func (b *upgradeBed) expectTexts(action, output string, texts ...string) {
	b.t.Helper()
	b.t.Logf("%s:\n%s", action, output)
	for _, text := range texts {
		if !strings.Contains(output, text) {
			b.t.Errorf("the output of %s lacks %q", action, text)
		}
	}
}

// expectRefusal runs a command that must fail with an error that contains all texts.
func (b *upgradeBed) expectRefusal(release *cluster.Cluster, command string, texts ...string) {
	b.t.Helper()
	args := strings.Fields(command)
	o := release.Run(b.ctx, b.dir, "", args[0], args[1:]...)
	if o.Code == 0 {
		b.t.Fatalf("%s succeeds: %s", command, o.Stdout)
	}
	b.expectTexts(command, o.Stderr, texts...)
}

// expectRefusalToStart kills a daemon, and checks that its older release exits with an error that names both versions
// and leaves file, in its data directory, unchanged. Then it starts the newer release.
func (b *upgradeBed) expectRefusalToStart(daemon, file string) {
	b.t.Helper()
	b.newer.Kill(daemon)
	log := filepath.Join(b.c.Dir, "log", filepath.Base(daemon)+".log")
	before, logged := b.readFile(b.c.Dir, daemon, "data", file), len(b.readFile(log))
	b.older.Muster("dev", "start", "--dir", b.c.Dir, daemon) // it may return before the daemon exits
	program := fmt.Sprintf("/proc/%d/exe", b.c.PID(filepath.Base(daemon)))
	poll.Until(b.t, "the older "+daemon+" to exit", func() bool {
		_, err := os.Readlink(program)
		return err != nil
	})
	b.expectTexts("the older "+daemon, b.readFile(log)[logged:], unsupportedText)
	if b.readFile(b.c.Dir, daemon, "data", file) != before {
		b.t.Errorf("the older %s has changed %s", daemon, file)
	}
	b.newer.Start(daemon)
}

// awaitStatus waits until muster upgrade status shows the given versions, and exactly the given daemons as supporting the
// successor's. They are named as in "node n1".
func (b *upgradeBed) awaitStatus(current, finalizeTo version.Cluster, upgraded ...string) {
	b.t.Helper()
	err := poll.Succeeds(poll.Timeout, func() error {
		var status v1.UpgradeStatus
		b.runJSON(b.older, &status, "upgrade", "status")
		got, want := map[string]version.Cluster{}, map[string]version.Cluster{}
		for _, group := range status.Daemons {
			names, err := hostlist.Expand(group.Hosts)
			if err != nil {
				return err
			}
			for _, name := range names {
				got[group.Kind+" "+name] = version.Cluster(group.NewestVersion)
			}
		}
		for _, name := range slices.Concat(controlPlane, []string{"node n1", "node n2", "node n3", "node n4"}) {
			want[name] = version.Newest
		}
		for _, name := range upgraded {
			want[name] = successor.Newest
		}
		if status.ClusterVersion != uint32(current) || status.FinalizeTo != uint32(finalizeTo) || !maps.Equal(got, want) {
			return fmt.Errorf("muster upgrade status = %+v, want version %d, finalize to %d, and %v", status, current, finalizeTo, want)
		}
		return nil
	})
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *upgradeBed) awaitState(id, state string) {
	b.t.Helper()
	poll.Until(b.t, "job "+id+" to be "+state, func() bool { return b.jobState(id) == state })
}

func (b *upgradeBed) jobState(id string) string {
	return strings.TrimSpace(b.c.MustRun(b.dir, "squeue", "-h", "-t", "all", "-j", id, "-o", "%T"))
}

// writeConfig writes a copy of cluster.toml with one timer.
func (b *upgradeBed) writeConfig(name, timer string) {
	b.writeFile(name, b.readFile(b.c.Dir, "cluster.toml")+"\n[timers]\n"+timer+"\n")
}

// controlPlane lists the daemons other than nodes, as awaitStatus names them.
var controlPlane = []string{"controller c1", "controller c2", "controller c3", "agent login", "gateway login"}

// Parts of errors that name both versions.
var (
	unsupportedText = fmt.Sprintf("it has cluster version %d, but Muster %s supports version", successor.Newest, version.Number)
	needsTexts      = []string{fmt.Sprint("needs cluster version ", successor.Newest), fmt.Sprint("the cluster has version ", version.Newest), "muster upgrade finalize"}
)

// TestRollingUpgrade upgrades a busy cluster to the successor, rolls it back, upgrades it again and finalizes.
func TestRollingUpgrade(t *testing.T) {
	b := newUpgradeBed(t, cluster.BinDir(t), filepath.Join(successor.Build(t), "bin"))
	const before, after = version.Newest, successor.Newest
	b.writeConfig("old.toml", `kill_wait = "31s"`)
	b.writeConfig("new.toml", `project_ttl = "30s"`)
	b.writeConfig("default.toml", `project_ttl = "0s"`)
	b.awaitStatus(before, before)
	b.expectRefusal(b.newer, "sbatch --on-straggler=mark --wrap true", fmt.Sprint(`"job.StragglerMark" of cluster version `, after), version.String())
	b.expectRefusal(b.newer, "sbatch --project=x --wrap true", fmt.Sprint("supports cluster version ", after), version.String())
	b.expectRefusal(b.newer, "muster mark", fmt.Sprint("for version ", after), version.String())

	// Only the leader is new. Of the nodes, n1 keeps its shepherd for its jobs.
	b.install(b.newer, upgradeOrder[:4]...)
	b.makeLeader("c1")
	b.awaitStatus(before, before, "controller c1", "agent login", "node n4")
	b.expectTexts("muster upgrade status", b.older.MustRun(b.dir, "muster", "upgrade", "status"), successor.Number, version.Number, "upgrade c[2-3]")
	b.expectRefusal(b.newer, "muster upgrade finalize", "controller c2 runs "+version.Number, "controller c3 runs "+version.Number)
	b.expectNewFeaturesRefused()
	b.newer.MustRun(b.dir, "muster", "conf", "apply", "old.toml")
	b.newer.MustRun(b.dir, "muster", "mark", "n1")
	b.expectRefusal(b.newer, "muster mark n2", version.String(), "upgrade the node")

	b.install(b.newer, upgradeOrder[4:]...)
	b.awaitStatus(before, after, append(controlPlane, "node n4")...)
	b.expectNewFeaturesRefused()
	b.older.MustRun(b.dir, "muster", "backup", "--no-certs", "backup")

	// The rollback also meets a job that the newer daemon and shepherd have launched.
	b.awaitState(b.submit("rollback", "-w", "n4"), "RUNNING")
	b.install(b.older, rollbackOrder...)
	b.openGate("rollback")
	b.awaitStatus(before, before)
	b.older.MustRun(b.dir, "muster", "backup", "--no-certs", "--force", "backup")

	b.install(b.newer, upgradeOrder[:len(upgradeOrder)-1]...) // all but n3
	b.newer.Kill("ctld/c2")
	b.expectRefusal(b.newer, "muster upgrade finalize", "controller c2 does not respond")
	b.newer.Start("ctld/c2")
	b.awaitStatus(before, after, append(controlPlane, "node n4")...)
	b.expectTexts("muster upgrade finalize", b.newer.MustRun(b.dir, "muster", "upgrade", "finalize"), fmt.Sprintf("from %d to %d", before, after),
		fmt.Sprintf("need version %d: n3\n", after), "old shepherd on n[1-2]: run muster upgrade drain")
	b.awaitStatus(after, after, append(controlPlane, "node n4")...)

	b.c = b.newer
	b.checkPlacement()
	b.newer.MustRun(b.dir, "muster", "mark")
	b.checkNewSetting()
	b.checkOlderReleaseRefusesData()
	b.finish()
	b.awaitStatus(after, after, append(controlPlane, "node n1", "node n2", "node n3", "node n4")...)
}

func (b *upgradeBed) expectNewFeaturesRefused() {
	b.t.Helper()
	for _, command := range []string{
		"sbatch --project=x --wrap true", "sbatch --on-straggler=mark --wrap true", "muster conf apply new.toml", "muster conf apply default.toml", "muster mark",
	} {
		b.expectRefusal(b.newer, command, needsTexts...)
	}
}

// checkPlacement checks that jobs with a new option avoid n2, which has an old shepherd, and n3, which has an old daemon too.
// The job that requires n3 can start only during finish.
func (b *upgradeBed) checkPlacement() {
	b.t.Helper()
	waiting := map[string]string{}
	for node, option := range map[string]string{"n2": "--on-straggler=mark", "n3": "--project=x"} {
		waiting[node] = b.submit("", option, "-w", node)
		b.awaitState(b.submit("", "-w", node), "COMPLETED")
	}
	anywhere := b.submit("", "--project=x")
	b.awaitState(anywhere, "COMPLETED")
	b.expectTexts("scontrol show job", b.newer.MustRun(b.dir, "scontrol", "show", "job", anywhere), "Project=x", " NodeList=n4")
	b.older.MustRun(b.dir, "scontrol", "show", "job", anywhere)
	b.expectTexts("the older sacct", b.older.MustRun(b.dir, "sacct", "-j", anywhere), "COMPLETED")
	for node, id := range waiting {
		if state := b.jobState(id); state != "PENDING" {
			b.t.Errorf("the job with a new option for %s is %s", node, state)
		}
	}
	b.expectTexts("muster why", b.newer.MustRun(b.dir, "muster", "why", waiting["n3"]), needsTexts[0], "avoids n[1-3]")
	b.expectTexts("muster why", b.newer.MustRun(b.dir, "muster", "why", waiting["n2"]), "installed on n[1-2]", "muster upgrade drain")
	b.expectTexts("muster upgrade status", b.newer.MustRun(b.dir, "muster", "upgrade", "status"), "old shepherd on n[1-2]:")
	b.expectTexts("muster upgrade drain", b.newer.MustRun(b.dir, "muster", "upgrade", "drain", "n[2-4]"), "old shepherd on n1:", "Draining n2.")
	b.expectTexts("muster upgrade drain", b.newer.MustRun(b.dir, "muster", "upgrade", "drain"), "Draining n[1-2].")
	b.newer.MustRun(b.dir, "muster", "conf", "apply", filepath.Join(b.c.Dir, "cluster.toml")) // must not affect the drains
	b.expectTexts("sinfo -R", b.newer.MustRun(b.dir, "sinfo", "-h", "-R", "-o", "%N %T %E"), "n[1-2] draining Finishing upgrade")
	b.submit("step", "-w", "n2") // without the drain, it would keep the old shepherd alive
	b.openGate("n2")
	b.awaitState(waiting["n2"], "COMPLETED") // once the idle shepherd has been replaced
}

// checkNewSetting checks that n3, whose daemon cannot read the new setting, takes no jobs until it is upgraded.
func (b *upgradeBed) checkNewSetting() {
	b.t.Helper()
	b.newer.MustRun(b.dir, "muster", "conf", "apply", "new.toml")
	poll.Until(b.t, "n3 to refuse the configuration", func() bool {
		return strings.Contains(b.c.MustRun(b.dir, "sinfo", "-h", "-R", "-n", "n3", "-o", "%E"), version.String())
	})
	b.install(b.newer, "noded/n3")
}

// checkOlderReleaseRefusesData checks that a rollback after the finalization fails without harm.
func (b *upgradeBed) checkOlderReleaseRefusesData() {
	b.t.Helper()
	backup := b.readFile(b.dir, "backup")
	b.expectRefusal(b.older, "muster backup --no-certs --force backup", unsupportedText)
	if b.readFile(b.dir, "backup") != backup {
		b.t.Error("the older muster backup has replaced the last backup")
	}
	b.newer.MustRun(b.dir, "muster", "restore", "--name", "c1", "--dir", "from-older", "backup")
	b.newer.MustRun(b.dir, "muster", "backup", "--no-certs", "--force", "backup")
	b.expectRefusal(b.older, "muster restore --name c1 --dir from-newer backup", unsupportedText)

	b.expectRefusalToStart("ctld/c3", "raft.db")
	id := b.submit("refused", "-w", "n4")
	poll.Until(b.t, "job "+id+" to start", func() bool { return readAttempts(b.t, b.proofFile)[id] != nil })
	b.expectRefusalToStart("noded/n4", "launches")
	b.openGate("refused")
}

// TestRollingUpgrade_FromRelease does the same with the last release, or the commit $UPGRADE_FROM, and the working tree.
func TestRollingUpgrade_FromRelease(t *testing.T) {
	current := cluster.BinDir(t)
	b := newUpgradeBed(t, cluster.ReleaseBinDir(t), current)
	b.install(b.newer, upgradeOrder...)
	b.install(b.older, rollbackOrder...)
	b.install(b.newer, upgradeOrder...)
	b.newer.MustRun(b.dir, "muster", "upgrade", "finalize")
	b.finish()
}

// A node that was off during the upgrade cannot follow the newer rules, and must keep running jobs under the older ones.
func TestUpgrade_NodeOfTheReleaseRunsJobsAfterFinalize(t *testing.T) {
	b := newUpgradeBed(t, cluster.ReleaseBinDir(t), cluster.BinDir(t))
	b.install(b.newer, upgradeOrder[:len(upgradeOrder)-1]...) // all but n3
	b.newer.MustRun(b.dir, "muster", "upgrade", "finalize")
	b.newer.MustRun(b.dir, "sbatch", "--wait", "-w", "n[3-4]", "-o", "mixed.out", "--wrap", "srun echo ran")
	if got := b.readFile(filepath.Join(b.dir, "mixed.out")); got != "ran\nran\n" {
		t.Errorf("a step on an older and a newer node printed %q", got)
	}
}
