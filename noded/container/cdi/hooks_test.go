package cdi

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	oci "github.com/opencontainers/runtime-spec/specs-go"
)

func shellHook(script string) []oci.Hook {
	return []oci.Hook{{Path: "/bin/sh", Args: []string{"sh", "-c", script}, Env: []string{"STAGE=container"}}}
}

func readJSON(t *testing.T, path string, value any) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, value)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestRunCreateHooks_DescribesContainer(t *testing.T) {
	dir := t.TempDir()
	edits := &Edits{Hooks: oci.Hooks{
		CreateRuntime:   shellHook("cat >runtime"),
		CreateContainer: shellHook("cp runtime $STAGE"),
	}}
	if err := edits.RunCreateHooks(t.Context(), "/container/root", dir); err != nil {
		t.Fatal(err)
	}
	var state oci.State
	readJSON(t, filepath.Join(dir, "container"), &state)
	var config oci.Spec
	readJSON(t, filepath.Join(state.Bundle, "config.json"), &config)
	if state.Status != oci.StateCreating || state.Pid == 0 || config.Root.Path != "/container/root" {
		t.Errorf("state %+v, root %+v", state, config.Root)
	}
}

func TestRunStartHooks_ReportsFailure(t *testing.T) {
	tests := []struct{ name, script, want string }{
		{"exit code", "echo no ldconfig >&2; exit 3", "exit status 3: no ldconfig"},
		{"timeout", "exec sleep 60", "timed out after 1s"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			hooks := shellHook(tt.script)
			hooks[0].Timeout = new(1)
			edits := &Edits{Hooks: oci.Hooks{StartContainer: hooks}}
			wantError(t, edits.RunStartHooks(t.Context(), ""), "CDI hook /bin/sh", tt.want)
		})
	}
}
