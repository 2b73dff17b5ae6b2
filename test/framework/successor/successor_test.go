//go:build full

package successor

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestBuild_HasNextRelease(t *testing.T) {
	out, err := exec.Command(filepath.Join(Build(t), "bin", "musterd"), "--version").Output()
	if err != nil || !strings.Contains(string(out), Number) {
		t.Errorf("musterd --version = %q, %v; want %s", out, err, Number)
	}
}

func TestGenerate_RefusesAdditionsWithoutVersionMarks(t *testing.T) {
	files, err := newTree(false)
	if err != nil {
		t.Fatal(err)
	}
	if err = files.generate(t.TempDir()); err == nil {
		t.Fatal("wiregen accepts the additions")
	}
	additions := []string{
		"job.Request 999 (Project string)",
		"job.StragglerAction StragglerMark (3)",
		`conf/settings.Timers timers.project_ttl (key with default "0")`,
		"conf/settings.Timers 999 (ProjectTTL uint32)",
		"state.Kind KindMark (999)",
		"state.counters 999 (Marks uint64)",
		"api.Method mark (api.Method[*api.MarkRequest, *api.Empty])",
		"api/pb.NodeCommand 999 (Mark bool)",
		"noded/attempt/journal.Record 999 (IsMarked bool)",
	}
	const complaint = " is added without a version"
	for _, addition := range additions {
		if !strings.Contains(err.Error(), addition+complaint) {
			t.Errorf("wiregen does not name %s", addition)
		}
	}
	if t.Failed() || strings.Count(err.Error(), complaint) != len(additions) {
		t.Errorf("want %d complaints: %v", len(additions), err)
	}
}
