package examples

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
)

func TestExamples(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed; three of the examples use it")
	}
	checks, err := filepath.Glob("../../../examples/*/check")
	if err != nil || len(checks) != 8 {
		t.Fatalf("got check scripts %v (error: %v), want 8", checks, err)
	}
	c := cluster.Up(t, "--controllers", "3", "--nodes", "4", "--cpus", "4", "--mem", "2000", "--gres", "gpu:a100:2")
	env := c.Env()
	// The enclosing subtest returns only after its parallel subtests have finished, so the cluster
	// outlives them.
	t.Run("all", func(t *testing.T) {
		for _, check := range checks {
			t.Run(filepath.Base(filepath.Dir(check)), func(t *testing.T) {
				t.Parallel()
				runCheck(t, env, check)
			})
		}
	})
}

// runCheck runs the check script of one example and maps its verdict ("ok" or "skip") to the test
// result.
func runCheck(t *testing.T, env []string, check string) {
	path, err := filepath.Abs(check)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, path)
	cmd.Dir = t.TempDir()
	cmd.Env = env
	// The script creates its work directory under $PWD, which must match cmd.Dir.
	cmd.Env = append(cmd.Env, "PWD="+cmd.Dir)
	out, err := cmd.CombinedOutput()
	if reason, ok := strings.CutPrefix(string(out), "skip "); ok && err == nil {
		t.Skip(reason)
	}
	if err != nil || !strings.HasPrefix(string(out), "ok ") {
		t.Errorf("%v\n%s%s", err, out, jobOutputs(cmd.Dir))
	}
}

// jobOutputs returns the names and contents of the output files that a failed example left under
// dir.
func jobOutputs(dir string) string {
	var b strings.Builder
	files, _ := filepath.Glob(filepath.Join(dir, "*", "*.txt"))
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err == nil {
			b.WriteString("--- " + filepath.Base(f) + "\n" + string(text))
		}
	}
	return b.String()
}
