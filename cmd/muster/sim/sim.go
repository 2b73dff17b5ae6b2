// Package sim implements muster sim, the command line of the simulator in sched/sim.
package sim

import (
	"io"

	"github.com/urfave/cli/v2"

	"muster/internal/gctune"
	"muster/internal/table"
)

// Command returns the sim command.
func Command() *cli.Command {
	return &cli.Command{
		Name:        "sim",
		Usage:       "simulate clusters in virtual time",
		Subcommands: []*cli.Command{simRunCommand(), simReplayCommand(), simLiveCommand(), simFaultsCommand()},
		Before: func(*cli.Context) error {
			gctune.SetPercent(simGCPercent)
			return nil
		},
	}
}

// simGCPercent is a simulation's default of GOGC. Most of its allocations are short-lived, and each
// collection scans the whole trace.
const simGCPercent = 400

// writeColumns prints rows as aligned columns, or comma-separated if asCSV is set.
func writeColumns(w io.Writer, lines [][]string, asCSV bool) error {
	if asCSV {
		return table.WriteCSV(w, lines)
	}
	t := table.NewWriter(w, 1)
	for _, line := range lines {
		t.Row(line...)
	}
	return t.Flush()
}
