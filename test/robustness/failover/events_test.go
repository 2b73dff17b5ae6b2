package failover

import (
	"bufio"
	"context"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
)

// A reader that follows the events while the leader is killed, and then all controllers, sees every
// event once and with the cursor that a later reader sees.
func TestEvents_FollowAcrossFailover(t *testing.T) {
	t.Parallel()
	c := cluster.Up(t, "--controllers", "3", "--nodes", "1", "--cpus", "4")
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	follower := exec.CommandContext(ctx, filepath.Join(c.Bin, "muster"), "events", "--follow", "--json")
	follower.Env = c.Env()
	stdout, err := follower.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := follower.Start(); err != nil {
		t.Fatal(err)
	}
	defer follower.Wait()
	defer cancel()

	lines := bufio.NewScanner(stdout)
	var followed []string
	counts := map[string]int{}
	readUntil := func(eventType string, count int) {
		t.Helper()
		for counts[eventType] < count {
			var e struct {
				Cursor int
				Type   string
			}
			if !lines.Scan() || json.Unmarshal(lines.Bytes(), &e) != nil || e.Cursor != len(followed)+1 {
				t.Fatalf("after %v, got %q, want the event with cursor %d", counts, lines.Text(), len(followed)+1)
			}
			followed = append(followed, lines.Text())
			counts[e.Type]++
		}
	}
	const tasks = 12
	submitArray := func() {
		c.MustRun(c.Dir, "sbatch", "--array=1-12", "--mem=10", "-o", "/dev/null", "--wrap", "sleep 0.1")
	}

	submitArray()
	readUntil("job.started", 1)
	c.Kill("ctld/leader")
	readUntil("job.ended", tasks)

	c.Start("")
	submitArray()
	for _, name := range []string{"c1", "c2", "c3"} {
		c.Kill("ctld/" + name)
	}
	c.Start("")
	readUntil("job.ended", 2*tasks)
	readUntil("controller.elected", 2)

	if counts["job.submitted"] != 2 || counts["job.started"] != 2*tasks {
		t.Errorf("got the events %v, want 2 submissions and %d starts", counts, 2*tasks)
	}
	report := c.MustRun(c.Dir, "muster", "report", "--period", "this-month", "--format", "csv", "reliability")
	if !regexp.MustCompile(`(?m)^cluster,controllers,[1-9]`).MatchString(report) {
		t.Errorf("the reliability report counts no election:\n%s", report)
	}
	listed := strings.Split(c.MustRun(c.Dir, "muster", "events", "--json"), "\n")
	expected := listed[:min(len(listed), len(followed))]
	if actual := followed; !slices.Equal(actual, expected) {
		t.Errorf("events:\n%q\nwant:\n%q", actual, expected)
	}
}
