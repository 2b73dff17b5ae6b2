package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// runApp runs the command with args and returns its standard output.
func runApp(args ...string) ([]byte, error) {
	var out bytes.Buffer
	app := newApp()
	app.Writer = &out
	err := app.Run(append([]string{"baselines"}, args...))
	return out.Bytes(), err
}

func TestPrintTable_JSON(t *testing.T) {
	const swf = "; MaxProcs: 4\n" +
		"1 0 -1 600 4 -1 -1 4 600 -1 1 1 1 -1 -1 -1 -1 -1\n" +
		"2 1 -1 6000 4 -1 -1 4 6000 -1 1 1 1 -1 -1 -1 -1 -1\n" +
		"3 2 -1 60 4 -1 -1 4 60 -1 1 1 1 -1 -1 -1 -1 -1\n"
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "KTH-SP2-1996.swf"), []byte(swf), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		policy string
		jobs   any // top-level field, present only for a single row
		rows   int
	}{
		{"easy", 3.0, 1},
		{"", nil, 4},
	} {
		out, err := runApp("sc15-kth", "--data", dir, "--policy", c.policy, "--format", "json")
		if err != nil {
			t.Fatal(err)
		}
		var got map[string]any
		if err := json.Unmarshal(out, &got); err != nil {
			t.Fatalf("%v in %s", err, out)
		}
		if got["table"] != "sc15-kth" || got["jobs"] != c.jobs || len(got["rows"].([]any)) != c.rows {
			t.Errorf("policy %q: got %v, want jobs %v and %d rows", c.policy, got, c.jobs, c.rows)
		}
	}
}

func TestPrintTable_RejectsNegativeSeeds(t *testing.T) {
	_, err := runApp("fgd", "--data", t.TempDir(), "--seeds", "-1")
	if err == nil || !strings.Contains(err.Error(), "--seeds") {
		t.Errorf("got error %v, want one about --seeds", err)
	}
}
