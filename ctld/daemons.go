package ctld

// This file holds the service.Core methods that contact other daemons.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/api/pb"
	"muster/ctld/flowcontrol"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/service"
	"muster/internal/logbuf"
	"muster/internal/redact"
	"muster/job"
)

func (c *Controller) notLeaderError() error {
	return api.Errorf(api.ErrUnavailable, "controller %s is not the leader", c.cfg.Name)
}

// SendCommand implements service.Core.
func (c *Controller) SendCommand(ctx context.Context, node string, cmd *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	l := c.leader.Load()
	if l == nil {
		return nil, c.notLeaderError()
	}
	return l.dispatcher.SendCommand(ctx, node, cmd)
}

// Signal implements service.Core.
func (c *Controller) Signal(ctx context.Context, signals ...service.Signal) []error {
	defer flowcontrol.Yield(ctx)()
	l := c.leader.Load()
	if l == nil {
		return slices.Repeat([]error{c.notLeaderError()}, len(signals))
	}
	return l.dispatcher.Signal(ctx, signals...)
}

// LogLevel implements service.Core.
func (c *Controller) LogLevel() slog.Level {
	if c.cfg.Level == nil {
		return slog.LevelInfo
	}
	return c.cfg.Level.Level()
}

// SetLogLevel implements service.Core.
func (c *Controller) SetLogLevel(ctx context.Context, level slog.Level) error {
	if c.cfg.Level == nil {
		return api.Errorf(api.ErrState, "the log level of controller %s cannot be changed", c.cfg.Name)
	}
	c.cfg.Level.Set(level)
	c.log.Log(ctx, max(level, slog.LevelInfo), "log level changed", "level", level.String())
	return nil
}

// SetLogLevels implements service.Core.
func (c *Controller) SetLogLevels(ctx context.Context, level slog.Level) error {
	ctx, cancel := context.WithTimeout(ctx, nodecmd.DefaultTimeout)
	defer cancel()
	errs := []error{c.SetLogLevel(ctx, level)}
	names := c.peers.Names()
	slices.Sort(names)
	for _, name := range names {
		if err := callPeer(ctx, c, name, api.MethodLocalLogLevel, &api.LogLevelRequest{Level: int32(level)}, &api.ChangeReply{}); err != nil {
			errs = append(errs, fmt.Errorf("controller %s: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

// LocalLogs implements service.Core.
func (c *Controller) LocalLogs(q *api.LogsRequest) []api.LogLine {
	if c.cfg.Lines == nil {
		return nil
	}
	var lines []logbuf.Line
	if q.ForBundle {
		lines = bundleLines(c.cfg.Lines.Lines())
	} else {
		lines = c.cfg.Lines.Find("job", strconv.FormatUint(uint64(q.Job), 10))
	}
	var out []api.LogLine
	for _, l := range lines {
		out = append(out, api.LogLine{At: job.NewTime(l.At), From: c.cfg.Name, Text: l.Text})
	}
	return out
}

// maxBundleLogBytes bounds the part of one controller's log in a support bundle.
const maxBundleLogBytes = 256 << 10

// bundleLines returns the latest lines that a support bundle may hold.
func bundleLines(lines []logbuf.Line) (kept []logbuf.Line) {
	size := 0
	for _, l := range slices.Backward(lines) {
		text, ok := redact.LogLine(l.Text)
		if !ok {
			continue
		}
		size += len(text)
		if size > maxBundleLogBytes {
			break
		}
		kept = append(kept, logbuf.Line{At: l.At, Text: text})
	}
	slices.Reverse(kept)
	return kept
}

// Logs implements service.Core.
func (c *Controller) Logs(ctx context.Context, q *api.LogsRequest) (lines []api.LogLine, unreachable []string) {
	ctx, cancel := context.WithTimeout(ctx, nodecmd.DefaultTimeout)
	defer cancel()
	type daemon struct {
		name         string
		isController bool
	}
	var daemons []daemon
	for _, name := range c.peers.Names() {
		daemons = append(daemons, daemon{name, true})
	}
	for _, name := range q.Nodes {
		daemons = append(daemons, daemon{name, false})
	}
	replies := nodecmd.FanOut(daemons, func(d daemon) ([]api.LogLine, error) {
		if d.isController {
			return c.fetchPeerLogs(ctx, d.name, q)
		}
		return nodecmd.Logs(q.Job).Exchange(ctx, c, d.name)
	})
	lines = c.LocalLogs(q)
	for i, reply := range replies {
		lines = append(lines, reply.Result...)
		if reply.Err != nil {
			unreachable = append(unreachable, daemons[i].name)
		}
	}
	slices.SortStableFunc(lines, func(a, b api.LogLine) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.From, b.From))
	})
	slices.Sort(unreachable)
	return lines, unreachable
}

// fetchPeerLogs returns another controller's log lines.
func (c *Controller) fetchPeerLogs(ctx context.Context, name string, q *api.LogsRequest) ([]api.LogLine, error) {
	var reply api.LogsReply
	err := callPeer(ctx, c, name, api.MethodLocalLogs, &api.LogsRequest{Job: q.Job, ForBundle: q.ForBundle}, &reply)
	return reply.Lines, err
}

// CheckController implements service.Core.
func (c *Controller) CheckController(ctx context.Context, name string, request *api.HostCheck) (*api.HostReport, error) {
	if name != "" && name != c.cfg.Name {
		report := new(api.HostReport)
		return report, callPeer(ctx, c, name, api.MethodCheckLocalHost, request, report)
	}
	report, err := hostcheck.Host{Certs: c.cfg.Certs, DataDir: c.cfg.Data, IsController: true}.Run(ctx, request)
	if err != nil {
		return nil, err
	}
	now := c.Now()
	report.Expiries = slices.DeleteFunc(c.listExpiries(), func(e api.Expiry) bool { return !e.Validity.IsRenewalDue(now) })
	return report, nil
}

func (c *Controller) listExpiries() []api.Expiry {
	return c.expiries.List(c.Snapshot().Trust(), c.Now())
}
