package main

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/view"
	"muster/internal/hostlist"
	"muster/internal/stdio"
	"muster/internal/table"
	"muster/slurm"
)

const (
	// autoReadingNodes is the number of GPU nodes up to which a selection lists its GPUs without --by.
	autoReadingNodes = 16
	minTopInterval   = time.Second
)

func topCommand() *cli.Command {
	return &cli.Command{
		Name:      "top",
		Usage:     "show the live use of GPUs, CPUs and memory by node and by job",
		UsageText: "muster top [--user USERS] [--job JOBS] [--by TABLES] [--idle] [--once] [--json] [NODES]",
		Description: `Refreshes on a terminal until you press Ctrl-C, and prints once otherwise.
Nodes report their use with each heartbeat. If you name nodes or jobs that span
at most 16 nodes, their GPUs are also listed one by one, fetched from the nodes.
The summary says how many GPUs of each type are free, and who uses GPUs outside Muster.

GPUS      allocated GPUs (of a node: allocated/total)
FREE      GPUs that are not allocated, reserved, used outside Muster or out of service
BUSY      GPUs with a utilization above 0 (of a node: also those shared as shards)
IDLE      allocated GPUs that have not been used for a minute
UTIL      mean utilization
TEMP      temperature of the hottest GPU
CPUS      CPUs in use by jobs/allocated
MEM       memory in use by jobs/allocated (of a node: in use/total)
NODES     nodes of a job, as reporting/allocated if some are not reporting

A dash marks a value that was not measured. Low utilization never triggers an action.`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "user", Aliases: []string{"u"}, Usage: "show only the jobs of these comma-separated `USERS`, and their nodes"},
			&cli.StringFlag{Name: "job", Aliases: []string{"j"}, Usage: "show only these comma-separated `JOBS`, by ID or name, and their nodes"},
			&cli.StringFlag{Name: "by", Usage: "comma-separated `TABLES` to show: node, job, gpu"},
			&cli.BoolFlag{Name: "idle", Usage: "show only idle GPUs, and the nodes and jobs that have some"},
			&cli.BoolFlag{Name: "once", Usage: "print once and exit, even on a terminal"},
			&cli.BoolFlag{Name: "json", Usage: "print one JSON object and exit; it omits the values that were not measured"},
			&cli.DurationFlag{Name: "interval", Value: 5 * time.Second, Usage: "`TIME` between refreshes"},
		},
		Action: runTop,
	}
}

// topRequest is a parsed command line of muster top.
type topRequest struct {
	query        api.TopQuery
	tables       convert.TelemetryTables
	requiresGPUs bool // --by names the GPU table
	onlyIdle     bool
}

func parseTopRequest(c *cli.Context) (*topRequest, error) {
	r := &topRequest{tables: convert.TelemetryTables{Nodes: true, Jobs: true}, onlyIdle: c.Bool("idle")}
	var err error
	r.query.Nodes, err = hostlist.Expand(strings.Join(c.Args().Slice(), ","))
	if err != nil {
		return nil, err
	}
	r.query.Users = splitCommas(c.String("user"))
	ids, err := resolveJobFlag(c, toEnter)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		refs, err := slurm.ParseJobRefs(id)
		if err != nil || slices.ContainsFunc(refs, func(ref api.JobRef) bool { return ref.HasStep }) {
			return nil, fmt.Errorf("--job %s: want a job's name or an ID such as 12 or 12_3; for steps, use sstat", id)
		}
		r.query.Jobs = append(r.query.Jobs, refs...)
	}
	if !c.IsSet("by") {
		if len(r.query.Nodes) > 0 || len(r.query.Jobs) > 0 {
			r.tables.GPUs = true
			r.query.MaxReadingNodes = autoReadingNodes
		}
		return r, nil
	}
	r.tables, err = convert.ParseTelemetryTables(c.String("by"))
	if err != nil {
		return nil, fmt.Errorf("--by %w", err)
	}
	if r.tables.GPUs {
		r.requiresGPUs = true
		r.query.MaxReadingNodes = api.MaxReadingNodes
	}
	return r, nil
}

// splitCommas returns the non-empty items of a list. Commas in brackets, as in 12_[1,3], do not
// separate items.
func splitCommas(list string) []string {
	return slices.DeleteFunc(slurm.SplitOutsideBrackets(list, ','), func(item string) bool { return item == "" })
}

// fetch queries the controllers and returns the view to display.
func (r *topRequest) fetch() (*view.Top, error) {
	var reply api.TopReply
	if err := invoke(api.MethodTop, &r.query, &reply); err != nil {
		return nil, err
	}
	if r.requiresGPUs && reply.GPUNodes > api.MaxReadingNodes {
		return nil, fmt.Errorf("--by gpu: %d nodes with GPUs are selected, but the limit is %d; name fewer nodes or jobs", reply.GPUNodes, api.MaxReadingNodes)
	}
	if len(r.query.Jobs) > 0 && len(reply.Jobs) == 0 {
		return nil, errNoRunningJob
	}
	return view.NewTop(&reply, r.tables, r.onlyIdle), nil
}

var errNoRunningJob = errors.New("--job: no running job matches; for a job that has ended, use seff")

func runTop(c *cli.Context) error {
	r, err := parseTopRequest(c)
	if err != nil {
		return err
	}
	if c.Duration("interval") < minTopInterval {
		return fmt.Errorf("--interval %v: want at least %v", c.Duration("interval"), minTopInterval)
	}
	display, err := r.fetch()
	if err != nil {
		return err
	}
	out := c.App.Writer
	switch {
	case c.Bool("json"):
		return cmdline.PrintJSON(c, (*v1.Telemetry)(display))
	case c.Bool("once") || !stdio.IsTerminal(out):
		return display.WriteText(out, table.Width(out), 0)
	}
	return r.refresh(c, display)
}

// refresh redraws the terminal until the command is interrupted or the named jobs have ended. While
// the controllers do not respond, it shows the error in place of outdated figures.
func (r *topRequest) refresh(c *cli.Context, display *view.Top) error {
	const (
		clearScreen = "\x1b[H\x1b[J"
		// Wrapped lines would scroll the summary off a narrow terminal.
		disableWrap = "\x1b[?7l"
		enableWrap  = "\x1b[?7h"
	)
	var fetchErr error
	for {
		screen := bytes.NewBufferString(clearScreen + disableWrap)
		width, height := table.Size(c.App.Writer)
		if fetchErr != nil {
			fmt.Fprintf(screen, "muster top: %v; retrying\n", fetchErr)
		} else if err := display.WriteText(screen, width, height-1); err != nil { // the cursor takes a line
			return err
		}
		screen.WriteString(enableWrap)
		if _, err := screen.WriteTo(c.App.Writer); err != nil {
			return err
		}
		time.Sleep(c.Duration("interval"))
		display, fetchErr = r.fetch()
		if errors.Is(fetchErr, errNoRunningJob) {
			return nil
		}
	}
}
