package cmdline

import (
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestCheckDurations_RefusesANumberWithoutAUnit(t *testing.T) {
	commands := []*cli.Command{{
		Name: "wait", Action: func(*cli.Context) error { return nil },
		Flags: []cli.Flag{&cli.DurationFlag{Name: "timeout"}, &cli.StringFlag{Name: "name"}},
	}}
	for line, isRefused := range map[string]bool{
		"--timeout 5": true, "n1 --timeout=5": true, "--timeout 5m": false, "--timeout 0": false, "--timeout": false,
		"--name --timeout 5": false, "-- --timeout 5": false,
	} {
		err := CheckDurations(commands, HoistFlags(commands, strings.Fields("muster wait "+line)))
		if (err != nil) != isRefused {
			t.Errorf("%s: got %v", line, err)
		}
	}
}
