package failover

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
	"muster/test/framework/ports"
)

// declareControllers appends controllers to cluster.toml, and applies the file.
func declareControllers(t *testing.T, c *cluster.Cluster, votes bool, names ...string) {
	t.Helper()
	path := filepath.Join(c.Dir, "cluster.toml")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	const table = "\n[[controller]]\nname = %q\naddresses = [\"127.0.0.1\"]\nbind = \"127.0.0.1\"\nport = %d\nhttp_port = %d\nvotes = %t\n"
	for _, name := range names {
		text = fmt.Appendf(text, table, name, ports.Reserve(t), ports.Reserve(t), votes)
	}
	if err := os.WriteFile(path, text, 0o644); err != nil {
		t.Fatal(err)
	}
	c.MustRun(c.Dir, "muster", "conf", "apply", path)
}

// addController adds a controller with muster join, and returns the output.
func addController(t *testing.T, c *cluster.Cluster, name string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	out, err := c.AddController(ctx, name)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// runControllersCmd runs `muster controllers` and returns its output. It fails the test on error.
func runControllersCmd(t *testing.T, c *cluster.Cluster, args ...string) string {
	t.Helper()
	return c.MustRun(c.Dir, "muster", append([]string{"controllers"}, args...)...)
}

// controllerRole returns a controller's role from `muster controllers list`, or "" if it is not
// listed.
func controllerRole(t *testing.T, c *cluster.Cluster, name string) string {
	t.Helper()
	for line := range strings.Lines(runControllersCmd(t, c, "list")) {
		if f := strings.Fields(line); len(f) > 2 && f[0] == name {
			return f[2]
		}
	}
	return ""
}

// submit submits a trivial job and returns its ID. It fails the test if the job is not
// acknowledged.
func submit(t *testing.T, c *cluster.Cluster) string {
	t.Helper()
	return strings.TrimSpace(c.MustRun(c.Dir, "sbatch", "--parsable", "-o", "/dev/null", "--mem=10", "--wrap", "true"))
}

// isAccounted reports whether sacct lists the job.
func isAccounted(c *cluster.Cluster, id string) bool {
	return strings.Contains(c.MustRun(c.Dir, "sacct", "-n", "-X", "-P", "-o", "JobID", "-j", id), id)
}

// TestMembership_AddLoseRemove grows a cluster from three controllers to five and shrinks it to a
// different three while submitting jobs. No step may lose a job, and five controllers must survive
// the loss of two, including the leader.
func TestMembership_AddLoseRemove(t *testing.T) {
	t.Parallel()
	c := cluster.Up(t, "--controllers", "3", "--nodes", "2", "--cpus", "8")
	ids := []string{submit(t, c)}
	declareControllers(t, c, true, "c4", "c5")
	for _, step := range [][2]string{{"c4", "does not vote yet"}, {"c5", "tolerates 2 controller failures"}} {
		if out := addController(t, c, step[0]); !strings.Contains(out, step[1]) {
			t.Fatalf("muster join on %s printed %q, want %q", step[0], out, step[1])
		}
		ids = append(ids, submit(t, c))
	}
	leader := c.Leader()
	other := "c1"
	if leader == other {
		other = "c2"
	}
	c.Kill("ctld/" + leader)
	c.Kill("ctld/" + other)
	ids = append(ids, submit(t, c)) // three of five are still a quorum
	runControllersCmd(t, c, "delete", leader)
	runControllersCmd(t, c, "delete", other)
	ids = append(ids, submit(t, c))
	for _, name := range []string{leader, other} {
		if r := controllerRole(t, c, name); r != "" {
			t.Errorf("removed controller %s is still listed as %s", name, r)
		}
	}
	for _, id := range ids {
		if !isAccounted(c, id) {
			t.Errorf("acknowledged job %s is missing from sacct", id)
		}
	}
}

// TestMembership_NonVoter checks that leadership can be transferred to a named controller, and
// that a non-voter keeps up with the log but does not count toward a quorum.
func TestMembership_NonVoter(t *testing.T) {
	t.Parallel()
	c := cluster.Up(t, "--controllers", "3", "--nodes", "1", "--cpus", "8")
	leader := c.Leader()
	next := "c1"
	if leader == next {
		next = "c2"
	}
	runControllersCmd(t, c, "transfer", next)
	if now := c.Leader(); now != next {
		t.Fatalf("leader = %s, want %s", now, next)
	}
	runControllersCmd(t, c, "demote", "c3")
	if r := controllerRole(t, c, "c3"); r != "non-voter" {
		t.Fatalf("role of c3 = %q, want a non-voter", r)
	}
	id := submit(t, c)
	poll.Until(t, "all controllers have the job", func() bool { return allAtSameIndex(t, c) })
	c.Kill("ctld/c1")
	// One voter out of two is no quorum, and c3 does not count.
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(c.Bin, "sbatch"), "--wrap", "true")
	cmd.Dir = c.Dir
	cmd.Env = append(c.Env(), "MUSTER_TIMEOUT=3")
	if out, err := cmd.CombinedOutput(); err == nil {
		t.Errorf("job was acknowledged without a quorum: %s", out)
	}
	c.Start("ctld/c1")
	if !isAccounted(c, id) {
		t.Errorf("job %s is missing from sacct", id)
	}
}

// With two voters, muster join promotes a third controller, unless its table forbids that.
func TestMembership_JoinObeysVotes(t *testing.T) {
	t.Parallel()
	c := cluster.Up(t, "--controllers", "3", "--nodes", "1")
	runControllersCmd(t, c, "demote", "c3")
	if _, err := c.JoinController(t.Context(), "c3"); err != nil || controllerRole(t, c, "c3") == "non-voter" {
		t.Fatalf("muster join did not promote c3 again: %v", err)
	}
	runControllersCmd(t, c, "delete", "c3")
	c.Kill("ctld/c3")
	declareControllers(t, c, false, "c4")
	if out := addController(t, c, "c4"); !strings.Contains(out, "votes = false") || controllerRole(t, c, "c4") != "non-voter" {
		t.Errorf("c4 is a %s; muster join printed %q", controllerRole(t, c, "c4"), out)
	}
}

// TestMembership_ReplaceAfterTornLog checks that a controller with a torn log refuses to start,
// logs how to recover, and rejoins that way. The victim is the leader, so its peers may not know
// the new leader yet.
func TestMembership_ReplaceAfterTornLog(t *testing.T) {
	t.Parallel()
	c := cluster.Up(t, "--controllers", "3", "--nodes", "1", "--cpus", "8")
	ids := []string{submit(t, c)}
	victim := c.Leader()
	c.Kill("ctld/" + victim)
	data := filepath.Join(c.Dir, "ctld", victim, "data")
	for _, tail := range []string{"tail-0", "tail-1"} {
		if err := os.Truncate(filepath.Join(data, tail), 100); err != nil {
			t.Fatal(err)
		}
	}
	c.Muster("dev", "start", "--dir", c.Dir, "ctld/"+victim)
	log := filepath.Join(c.Dir, "log", victim+".log")
	poll.Until(t, "the controller logs how to recover", func() bool {
		text, _ := os.ReadFile(log)
		return strings.Contains(string(text), "muster join")
	})
	if err := os.RemoveAll(data); err != nil {
		t.Fatal(err)
	}
	addController(t, c, victim)
	ids = append(ids, submit(t, c))
	poll.Until(t, victim+" is a voter again", func() bool { return controllerRole(t, c, victim) == "follower" })
	for _, id := range ids {
		if !isAccounted(c, id) {
			t.Errorf("job %s is missing from sacct", id)
		}
	}
}

// TestMembership_RecoverFromQuorumLoss permanently loses two of three controllers. Recovery makes
// the survivor the only member, but only while the others are unreachable; two new controllers
// then join it.
func TestMembership_RecoverFromQuorumLoss(t *testing.T) {
	t.Parallel()
	c := cluster.Up(t, "--controllers", "3", "--nodes", "1", "--cpus", "8")
	id := submit(t, c)
	poll.Until(t, "all controllers have the job", func() bool { return allAtSameIndex(t, c) })
	data := filepath.Join(c.Dir, "ctld", "c1", "data")
	recovery := []string{"controllers", "recover", "--data", data, "--conf", filepath.Join(c.Dir, "cluster.toml")}
	c.Kill("ctld/c1")
	if out, err := c.Muster(recovery...); err == nil || !strings.Contains(out, "c2") {
		t.Fatalf("want recovery to be refused while peers respond, got: %v %s", err, out)
	}
	c.Kill("ctld/c2")
	c.Kill("ctld/c3")
	for _, name := range []string{"c2", "c3"} {
		if err := os.RemoveAll(filepath.Join(c.Dir, "ctld", name, "data")); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := c.Muster(recovery...); err != nil {
		t.Fatalf("muster controllers recover: %v\n%s", err, out)
	}
	c.Muster("dev", "start", "--dir", c.Dir, "ctld/c1") // may fail: to `muster dev`, one of three is no quorum
	ids := []string{id, submit(t, c)}
	if len(ids[1]) <= len(id) {
		t.Errorf("the first job after the recovery has ID %s; want it far above %s", ids[1], id)
	}
	for _, name := range []string{"c2", "c3"} {
		addController(t, c, name)
	}
	c.Kill("ctld/c1")
	ids = append(ids, submit(t, c))
	for _, id := range ids {
		if !isAccounted(c, id) {
			t.Errorf("job %s is missing from sacct", id)
		}
	}
}

// allAtSameIndex reports whether all controllers are at the same Raft log index.
func allAtSameIndex(t *testing.T, c *cluster.Cluster) bool {
	t.Helper()
	indices := map[string]bool{}
	for i, line := range strings.Split(strings.TrimSpace(runControllersCmd(t, c, "list")), "\n") {
		if f := strings.Fields(line); i > 0 {
			indices[f[4]] = true // NAME ADDRESS ROLE UP INDEX
		}
	}
	return len(indices) == 1
}

// controllerAddress returns a controller's address from cluster.toml.
func controllerAddress(t *testing.T, c *cluster.Cluster, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(c.Dir, "cluster.toml"))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), fmt.Sprintf("name = %q", name))
	_, rest, _ = strings.Cut(rest, "port = ")
	port, _, _ := strings.Cut(rest, "\n")
	return "127.0.0.1:" + strings.TrimSpace(port)
}
