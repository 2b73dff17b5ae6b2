package main

import (
	"fmt"
	"io"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"text/tabwriter"

	"github.com/urfave/cli/v2"

	"muster/internal/gctune"
)

func simCommand() *cli.Command {
	return &cli.Command{
		Name:        "sim",
		Usage:       "simulate clusters in virtual time",
		Subcommands: []*cli.Command{simRunCommand(), simReplayCommand(), simLiveCommand()},
		Before: func(*cli.Context) error {
			signal.Reset(syscall.SIGINT, syscall.SIGTERM) // simulations ignore the context and need no cleanup
			gctune.SetPercent(simGCPercent)
			return nil
		},
	}
}

// simGCPercent is a simulation's default of GOGC. Most of its allocations are short-lived, and each
// collection scans the whole trace.
const simGCPercent = 400

// classesFlag overrides the job length classes of the balanced order.
func classesFlag() cli.Flag {
	return &cli.StringFlag{Name: "classes", Usage: "ascending upper bounds of the balanced order's job length classes, in `SECONDS`, such as 120,2700"}
}

func parseClasses(c *cli.Context) ([]uint32, error) {
	var out []uint32
	for text := range strings.SplitSeq(c.String("classes"), ",") {
		if text == "" && len(out) == 0 {
			continue
		}
		n, err := strconv.ParseUint(text, 10, 32)
		if err != nil || len(out) > 0 && uint32(n) <= out[len(out)-1] {
			return nil, fmt.Errorf("--classes: %q, want ascending seconds such as 120,2700", c.String("classes"))
		}
		out = append(out, uint32(n))
	}
	return out, nil
}

func formatFlag(formats ...string) cli.Flag {
	return &cli.StringFlag{Name: "format", Value: formats[0], Usage: "output `FORMAT`: " + strings.Join(formats, ", ")}
}

// writeColumns prints rows as aligned columns, or comma-separated if asCSV is set.
func writeColumns(w io.Writer, lines [][]string, asCSV bool) error {
	if asCSV {
		for _, line := range lines {
			if _, err := fmt.Fprintln(w, strings.Join(line, ",")); err != nil {
				return err
			}
		}
		return nil
	}
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for _, line := range lines {
		fmt.Fprintln(t, strings.Join(line, "\t"))
	}
	return t.Flush()
}
