package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestGresShow(t *testing.T) {
	file := filepath.Join(t.TempDir(), "topo")
	text := "\tGPU0\tGPU1\tCPU Affinity\tNUMA Affinity\nGPU0\tX\tNV4\t0-3\t0\nGPU1\tNV4\tX\t4-7\t1\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	app := &cli.App{Writer: &out, Commands: []*cli.Command{gresCommand()}, ExitErrHandler: func(*cli.Context, error) {}}
	if err := app.RunContext(context.Background(), []string{"muster", "gres", "show", "--from", file}); err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(out.String(), text+"\nLegend:") {
		t.Errorf("%s", out.String())
	}
	if err := os.WriteFile(file, []byte("GPU0\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := app.RunContext(context.Background(), []string{"muster", "gres", "show", "--from", file})
	if err == nil || !strings.Contains(err.Error(), file) {
		t.Errorf("invalid file: got error %v, want one that names the file", err)
	}
}

// Nodes must get the GPUs that the topology file describes.
func TestGresForTopology(t *testing.T) {
	file := filepath.Join(t.TempDir(), "topo")
	if err := os.WriteFile(file, []byte("\tGPU0\tGPU1\tCPU Affinity\nGPU0\t X \tNV4\t0-3\nGPU1\tNV4\t X \t0-3\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for requested, want := range map[string]string{
		"": "[gpu:2] <nil>", "gpu:a100:2": "[gpu:a100:2] <nil>", "nic:1": "[nic:1 gpu:2] <nil>",
		"gpu:4": "[] --topology " + file + " describes 2 GPUs, but --gres gives each node 4",
	} {
		got, err := gresForTopology(file, strings.Fields(requested), false)
		if text := fmt.Sprint(got, " ", err); text != want {
			t.Errorf("--gres %s: %s, want %s", requested, text, want)
		}
	}
}
