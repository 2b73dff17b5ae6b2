package hostio

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// hostWithTool returns a host on which example-smi is a shell script, and the script's path.
func hostWithTool(t *testing.T, script string) (Host, string) {
	root := t.TempDir()
	tool := filepath.Join(root, "usr/local/bin/example-smi")
	if err := errors.Join(os.MkdirAll(filepath.Dir(tool), 0o755), os.WriteFile(tool, []byte("#!/bin/sh\n"+script), 0o755)); err != nil {
		t.Fatal(err)
	}
	return Local(root), tool
}

func TestLocal_Run(t *testing.T) {
	host, _ := hostWithTool(t, `read answer; echo "$1 $answer"`)
	if output, err := host.RunWithInput(t.Context(), "y\n", "example-smi", "info"); string(output) != "info y\n" || err != nil {
		t.Errorf("got %q, %v", output, err)
	}
	if _, err := host.Run(t.Context(), "absent-smi"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing tool: %v", err)
	}
}

func TestLocal_RunFails(t *testing.T) {
	for script, want := range map[string]string{
		"echo no driver; exit 3": `exit status 3: "no driver"`,
		"kill -SEGV $$":          "segmentation fault",
		"yes":                    "more than 1 MiB",
		"sleep 600 & sleep 600":  "did not answer",
	} {
		host, _ := hostWithTool(t, script)
		timeout := time.Minute
		if want == "did not answer" {
			timeout = 100 * time.Millisecond
		}
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		if _, err := host.Run(ctx, "example-smi"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", script, err, want)
		}
		cancel()
	}
}

func TestLocal_RefusesToolThatUsersCanChange(t *testing.T) {
	for _, name := range []string{".", ".."} {
		host, tool := hostWithTool(t, "true")
		if err := os.Chmod(filepath.Join(tool, name), 0o777); err != nil {
			t.Fatal(err)
		}
		if _, err := host.Run(t.Context(), "example-smi"); err == nil || !strings.Contains(err.Error(), "will not run") {
			t.Errorf("%s is writable: got %v", filepath.Join(tool, name), err)
		}
	}
}

func TestLocal_StuckToolBlocksOthers(t *testing.T) {
	_, tool := hostWithTool(t, "true")
	result := make(chan error, 1)
	r := &runner{root: strings.TrimSuffix(tool, "/usr/local/bin/example-smi"), stuck: []chan error{result}}
	if _, err := r.run(t.Context(), "", "example-smi"); err == nil {
		t.Error("started a tool while another was stuck")
	}
	result <- nil
	if _, err := r.run(t.Context(), "", "example-smi"); err != nil {
		t.Errorf("after the stuck tool has exited: %v", err)
	}
}

func TestLocal_ErrorDoesNotQuoteTheListOfProcesses(t *testing.T) {
	host, _ := hostWithTool(t, "seq 100; echo cmdline : train --token hunter2; exit 1")
	if _, err := host.Run(t.Context(), "example-smi"); err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v, want an error without the command line", err)
	}
}
