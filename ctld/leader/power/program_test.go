package power

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/partition"
)

func TestResumeProgram(t *testing.T) {
	dir := t.TempDir()
	script := filepath.Join(dir, "resume")
	const text = `echo "$1 $MUSTER_CONTROLLERS"; cat "$SLURM_RESUME_FILE" "$MUSTER_JOIN_TOKENS_FILE"; stat -c %a "$MUSTER_JOIN_TOKENS_FILE"; exit 3`
	if err := os.WriteFile(script, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	m := newMachine(t, "resume_program = '/bin/sh "+script+"'")
	startJob(t, m, "c2")
	snap := m.Snapshot()
	nodes := []*partition.Node{snap.NodeByName("c1"), snap.NodeByName("c2")}
	p := newProgram(snap, partition.PowerResume, nodes)
	p.resumeFile = resumeFile(snap, nodes)
	p.controllers = []string{"a:1", "b:1"}
	p.tokens = []nodeToken{{"c1", "secret1"}, {"c2", "secret2"}}

	files := filepath.Join(dir, "files")
	err := p.run(files)
	if err == nil {
		t.Fatal("the program's failure is not reported")
	}
	for _, want := range []string{
		"exit status 3", "c[1-2] a:1,b:1", `"all_nodes_resume":"c[1-2]"`, `"job_id":1,"nodes_alloc":"c2","nodes_resume":"c2"`,
		"c1 (token)\nc2 (token)\n600",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error lacks %q:\n%v", want, err)
		}
	}
	if left, _ := os.ReadDir(files); len(left) > 0 {
		t.Errorf("%s is left behind", left[0].Name())
	}
}
