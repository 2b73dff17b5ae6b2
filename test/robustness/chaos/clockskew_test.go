//go:build full

package chaos

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// TestClockSkew sets the wall clock of one controller an hour ahead and of another an hour behind,
// and rotates the skew among the three. Whichever controller leads, job timestamps must follow the
// middle clock and elapsed times must be right. CHAOS_ROUNDS sets the number of rotations.
func TestClockSkew(t *testing.T) {
	t.Setenv("MUSTER_BIN", buildFaultyBinaries(t))
	c := cluster.Up(t, "--controllers", "3", "--nodes", "2", "--cpus", "8")
	startTime := time.Now()
	clocks := []string{"clock-ahead", "", "clock-behind"} // one per controller, rotated each round
	const jobs = 10                                       // per round
	rounds := envInt(t, "CHAOS_ROUNDS", 4)
	restart := func(name, fault string) {
		c.Kill("ctld/" + name)
		t.Setenv("FAULTS", fault)
		c.Start("ctld/" + name)
		t.Setenv("FAULTS", "")
	}
	for i := range rounds {
		// Correct the clocks first: two that are both ahead would be a quorum, and move state time.
		if i > 0 {
			for _, name := range controllers {
				restart(name, "")
			}
		}
		for j, name := range controllers {
			if fault := clocks[(i+j)%3]; fault != "" {
				restart(name, fault)
			}
		}
		// A controller that has just restarted may not be able to take over yet.
		for leader, tries := controllers[i*2%3], 0; c.Leader() != leader; tries++ {
			if o := c.Run(t.Context(), c.Dir, "", "muster", "controllers", "transfer", leader); o.Code != 0 && tries > 10 {
				t.Fatalf("failed to transfer leadership to %s: %s", leader, o.Stderr)
			}
		}
		for range jobs {
			c.MustRun(c.Dir, "sbatch", "-o", "/dev/null", "--mem=10", "--wrap", "sleep 1")
		}
		if !poll.Happens(poll.Timeout, func() bool { return c.MustRun(c.Dir, "squeue", "-h") == "" }) {
			t.Fatalf("round %d: one-second jobs are still queued after a minute", i+1)
		}
	}
	checkJobTimes(t, c, startTime, rounds*jobs)
	if down := c.MustRun(c.Dir, "sinfo", "-h", "-N", "-t", "down", "-o", "%N"); down != "" {
		t.Errorf("nodes are down: %s", down)
	}
}

// checkJobTimes checks that accounting has the given number of one-second jobs, each with submit,
// start and end times in order between startTime and now.
func checkJobTimes(t *testing.T, c *cluster.Cluster, startTime time.Time, jobs int) {
	t.Helper()
	ended := time.Now()
	lines := strings.Fields(c.MustRun(c.Dir, "sacct", "-n", "-P", "-X", "-S", "1970-01-01", "-o", "Submit,Start,End,ElapsedRaw"))
	if len(lines) != jobs {
		t.Errorf("accounting has %d jobs, want %d", len(lines), jobs)
	}
	const slack = 2 * time.Second // times are whole seconds, and clocks are polled once a second
	for _, line := range lines {
		before := startTime.Add(-slack)
		f := strings.Split(line, "|")
		for _, text := range f[:3] {
			at, err := time.Parse("2006-01-02T15:04:05", text)
			if err != nil || at.Before(before) || at.After(ended.Add(slack)) {
				t.Errorf("%s: %s (%v) is not between %s and %s", line, text, err, before.UTC(), ended.UTC())
				break
			}
			before = at
		}
		if elapsed, err := strconv.Atoi(f[3]); err != nil || elapsed > 30 {
			t.Errorf("%s: one-second job has an elapsed time of %s s", line, f[3])
		}
	}
}
