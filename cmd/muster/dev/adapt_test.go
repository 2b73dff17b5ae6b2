package dev

import (
	"os"
	"path/filepath"
	"testing"

	"muster/conf"
)

// A file imported from Slurm often has two controllers and the user of another host.
func TestAdaptConfig_ImportedFile(t *testing.T) {
	const text = `user = "no-such-user"
[[controller]]
name = "primary"
[[controller]]
name = "backup"
votes = false
`
	path := filepath.Join(t.TempDir(), "cluster.toml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	adapted, err := adaptConfig(Options{Conf: path})
	if err != nil {
		t.Fatal(err)
	}
	file, err := conf.Parse("adapted", adapted)
	if err != nil {
		t.Fatal(err)
	}
	if file.User != "" || len(file.Controllers) != 2 || file.Controllers[1].Voter {
		t.Errorf("want no user and a non-voting second controller:\n%s", adapted)
	}
}
