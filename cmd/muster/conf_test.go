package main

import (
	"path/filepath"
	"testing"

	"github.com/urfave/cli/v2"

	"muster/conf"
)

// TestConfInit checks that muster conf init creates the directory and lists all controllers.
func TestConfInit(t *testing.T) {
	file := filepath.Join(t.TempDir(), "etc", "cluster.toml")
	app := &cli.App{Commands: []*cli.Command{confCommand()}, ExitErrHandler: func(*cli.Context, error) {}}
	if err := app.Run([]string{"muster", "conf", "init", "--controllers", "c[1-3]", "--node", "gpu[001-128]", file}); err != nil {
		t.Fatal(err)
	}
	f, err := conf.Load(file)
	if err != nil || len(f.Controllers) != 3 || f.Controllers[2].Name != "c3" {
		t.Errorf("%+v %v", f, err)
	}
}
