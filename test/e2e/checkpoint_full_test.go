//go:build full

package e2e

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// The opening example of the user guide continues past its time limit.
func TestCheckpoint_UserGuide(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed")
	}
	t.Parallel()
	guide, err := os.ReadFile("../../docs/user/checkpoints.md")
	if err != nil {
		t.Fatal(err)
	}
	firstBlock := func(language string) string {
		return string(regexp.MustCompile("(?s)```" + language + "\n(.*?)```").FindSubmatch(guide)[1])
	}
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "1"), t: t, dir: t.TempDir()}
	s.script("train.py", firstBlock("python"))
	id := s.submit("--output=out", s.script("train.sh", firstBlock("bash")))
	s.await("the job saves", func() bool { return s.exists("checkpoint.txt") })
	s.wantAttempts(id, "REQUEUED COMPLETED")
	out := s.read("out")
	t.Log(out)
	if !strings.HasSuffix(out, "starting at step "+s.read("checkpoint.txt")+"\ndone\n") {
		t.Error("the job did not continue from its checkpoint")
	}
}
