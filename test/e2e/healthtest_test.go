package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"

	v1 "muster/api/v1"
	"muster/cmd/muster/nodetest"
	"muster/test/framework/cluster"
)

// pairScript is a health test that runs on both nodes of a pair and reports the lower of the speeds
// in the files $1/NODE. A node without a file has speed 100.
const pairScript = `#!/bin/sh
speeds=$(srun sh -c 'cat "$0/$SLURMD_NODENAME" 2>/dev/null || echo 100' "$1") || exit 1
echo "$speeds"
echo "result: $(echo "$speeds" | sort -n | head -n 1) GB/s"
`

// startWithHealthTests starts a cluster of the given nodes. Each of tests is the body of a
// [[health.test]] table, which runs as the current user.
func (s *session) startWithHealthTests(nodes string, tests ...string) {
	s.t.Helper()
	current, err := user.Current()
	if err != nil {
		s.t.Fatal(err)
	}
	config := fmt.Sprintf("[[node]]\nnames = %q\ncpus = 2\nmemory = 2000\ngres = \"gpu:2\"\n", nodes)
	for _, test := range tests {
		config += fmt.Sprintf("[[health.test]]\nuser = %q\n%s\n", current.Username, test)
	}
	s.Cluster = cluster.Up(s.t, "--controllers", "1", "--conf", s.script("cluster.toml", config+adminPolicy(s.t)))
}

// runHealthTest runs one test with `muster health test`, and checks the exit status.
func (s *session) runHealthTest(wantStatus int, args ...string) v1.NodeTest {
	s.t.Helper()
	o := s.Run(s.t.Context(), s.dir, "", "muster", append([]string{"health", "test", "--json"}, args...)...)
	var output v1.List[v1.NodeTest]
	if err := json.Unmarshal([]byte(o.Stdout), &output); err != nil || o.Code != wantStatus || len(output.Items) != 1 {
		s.t.Fatalf("muster health test %v: got %+v, want one report and exit status %d", args, o, wantStatus)
	}
	return output.Items[0]
}

func TestHealthTest_IsolatesSlowNode(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	s.startWithHealthTests("n[1-5]", fmt.Sprintf("name = \"net\"\npair = true\nminimum = \"50 GB/s\"\nprogram = %q\nargs = [%q]", s.script("pair.sh", pairScript), s.dir))
	want := func(report v1.NodeTest, status, nodes, outOfService string) {
		t.Helper()
		if got := nodetest.NodesWith([]v1.NodeTest{report}, status); got != nodes {
			t.Fatalf("got %s nodes %q, want %q:\n%s", status, got, nodes, nodetest.Format([]v1.NodeTest{report}, 0))
		}
		if got := strings.TrimSpace(s.MustRun(s.dir, "sinfo", "-R", "-h", "-o", "%N %E")); got != outOfService {
			t.Fatalf("sinfo -R shows %q, want %q", got, outOfService)
		}
	}

	s.script("n4", "70\n")
	want(s.runHealthTest(2, "n[1-5]"), nodetest.Slow, "n4", "")
	s.script("n4", "20\n")
	want(s.runHealthTest(2, "n[1-5]"), nodetest.Failed, "n4", "n4 net: health test failed")
	if err := os.Remove(filepath.Join(s.dir, "n4")); err != nil {
		t.Fatal(err)
	}
	want(s.runHealthTest(0, "n4"), nodetest.Passed, "n4", "")

	s.await("sacct shows the measurement", func() bool {
		return strings.Contains(s.MustRun(s.dir, "sacct", "-X", "-P", "-o", "JobName,State,SystemComment"), "health-test.net|COMPLETED|result: 70 GB/s")
	})
	if got := s.MustRun(s.dir, "muster", "health", "n4"); !strings.Contains(got, "probation") {
		t.Errorf("muster health n4 does not show the probation:\n%s", got)
	}
}
