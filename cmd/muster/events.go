package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	"muster/api/eventformat"
	"muster/cmd/muster/cmdline"
	"muster/event"
	"muster/internal/retry"
	"muster/internal/wire"
	"muster/job"
)

const (
	// followInterval is the pause between two pages once the reader has caught up. It lets events
	// accumulate on a busy cluster.
	followInterval = 50 * time.Millisecond
	// followRetryDelay is the shortest pause before --follow retries an unreachable cluster.
	followRetryDelay = 500 * time.Millisecond
)

func eventsCommand() *cli.Command {
	return &cli.Command{
		Name:      "events",
		Usage:     "show job, node, health and controller events, and follow new ones",
		UsageText: "muster events [--follow] [--json] [--type TYPES] [--job JOBS] [--node NODES] [--since TIME] [--after CURSOR]",
		Description: "Prints the recent events, oldest first. Each has a cursor that is valid on every controller.\n" +
			"--follow continues through failovers and restarts without skipping or repeating an event;\n" +
			"add --since now to see only new events. If events are no longer retained, a line of type\n" +
			"\"dropped\" takes their place.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "keep printing events as they happen"},
			&cli.BoolFlag{Name: "json", Usage: "print one JSON object per line"},
			&cli.StringSliceFlag{Name: "type", Usage: "show these comma-separated `TYPES`, such as job.ended, or categories: job, node, health, controller"},
			&cli.StringFlag{Name: "job", Usage: "show events of these comma-separated `JOBS`: names, or the IDs of jobs, arrays or tasks (ID_INDEX)"},
			&cli.StringFlag{Name: "node", Usage: "show events of these `NODES`, such as n[1-4], and of the jobs on them"},
			&cli.StringFlag{Name: "since", Usage: "show events from `TIME` on, in local time and sacct -S format: 2026-10-31T14:00, 14:00, today, now-2hours, now"},
			&cli.Uint64Flag{Name: "after", Usage: "show events after the one with this `CURSOR`"},
		},
		Action: cmdline.WithArgs(0, 0, "none; filter with flags", runEvents),
	}
}

func runEvents(c *cli.Context) error {
	filter, err := parseEventFilter(c)
	if err != nil {
		return err
	}
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	if !c.Bool("follow") {
		client.TreatAsQuery()
	}
	stream := &eventStream{
		fetch: func(q *api.EventQuery) (*api.EventList, error) { return fetchEvents(client, q) },
		print: func(page *api.EventList) error { return writeEvents(c.App.Writer, page, c.Bool("json")) },
		warn:  func(err error) { fmt.Fprintf(c.App.ErrWriter, "muster events: %v; retrying\n", err) },
	}
	query := api.EventQuery{After: c.Uint64("after"), Filter: filter, Wait: c.Bool("follow")}
	return stream.run(query)
}

func parseEventFilter(c *cli.Context) (event.Filter, error) {
	filter := event.Filter{Types: c.StringSlice("type"), Nodes: c.String("node")}
	if c.IsSet("since") {
		since, err := pastTime(c, "since")
		if err != nil {
			return filter, err
		}
		filter.Since = job.NewTime(since)
	}
	if c.IsSet("job") {
		ids, err := resolveJobFlag(c, toRead)
		if err != nil {
			return filter, err
		}
		jobs, err := eventformat.ParseJobs(strings.Join(ids, ","))
		if err != nil {
			return filter, fmt.Errorf("--job %w", err)
		}
		filter.Jobs = jobs
	}
	_, err := filter.Compile()
	return filter, err
}

func fetchEvents(client *api.Client, q *api.EventQuery) (*api.EventList, error) {
	page := &api.EventList{}
	return page, api.MethodEvents.Invoke(client, q, page)
}

// eventStream reads the event stream page by page.
type eventStream struct {
	fetch func(*api.EventQuery) (*api.EventList, error)
	print func(*api.EventList) error
	warn  func(error) // called once for each period in which the cluster is unreachable
}

// run prints the events that match q. With q.Wait it waits for more, and retries through
// outages of the controllers and of the agent.
func (s *eventStream) run(q api.EventQuery) error {
	reachable := true
	for {
		page, err := s.fetch(&q)
		if err != nil {
			if !q.Wait || isRejection(err) {
				return err
			}
			if reachable {
				s.warn(err)
			}
			reachable = false
			time.Sleep(retry.Jitter(followRetryDelay))
			continue
		}
		reachable = true
		if err := s.print(page); err != nil {
			return err
		}
		q.After = page.Next
		if page.More {
			continue
		}
		if !q.Wait {
			return nil
		}
		time.Sleep(followInterval)
	}
}

// isRejection reports whether err is permanent, so that a retry would fail too.
func isRejection(err error) bool {
	apiErr, ok := errors.AsType[*api.Error](err)
	return ok && !apiErr.IsRetryable() && apiErr.Kind != api.ErrRestored || // cursors stay valid after a restore
		errors.Is(err, wire.ErrCorrupt)
}

func writeEvents(out io.Writer, page *api.EventList, asJSON bool) error {
	w := bufio.NewWriter(out)
	for i := range page.Events {
		e := &page.Events[i]
		var err error
		if asJSON {
			err = cmdline.WriteJSONLine(w, convert.Event(e))
		} else {
			at := e.At.Std().Local().Format("2006-01-02T15:04:05.000")
			_, err = fmt.Fprintf(w, "%s %6d  %-21s %s\n", at, e.Cursor, e.Type, printable(eventformat.Message(e)))
		}
		if err != nil {
			return err
		}
	}
	return w.Flush()
}
