package ctld

// This file holds the service.Core methods that contact other daemons.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/flowcontrol"
	"muster/ctld/leader/dispatch"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
)

const (
	// commandTimeout is how long another daemon may take to respond to a command.
	commandTimeout = 10 * time.Second
	// maxConcurrentLogRequests bounds how many daemons are asked for logs at once.
	maxConcurrentLogRequests = 32
)

func (c *Controller) notLeaderError() error {
	return api.Errorf(api.ErrUnavailable, "controller %s is not the leader", c.cfg.Name)
}

// sendNodeCommand sends cmd to a node and waits for the result. It fails on a follower.
func (c *Controller) sendNodeCommand(ctx context.Context, node string, cmd *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	l := c.leader.Load()
	if l == nil {
		return nil, c.notLeaderError()
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return l.dispatcher.SendCommand(ctx, node, cmd)
}

// Signal implements service.Core.
func (c *Controller) Signal(ctx context.Context, s service.Signal) error {
	defer flowcontrol.Yield(ctx)()
	l := c.leader.Load()
	if l == nil {
		return c.notLeaderError()
	}
	return l.dispatcher.Signal(ctx, dispatch.Signal{
		Job: s.Job, Number: s.Number, Batch: s.Batch, Full: s.Full, Step: s.Step, TimedOut: s.TimedOut,
	})
}

// NodeCaches implements service.Core.
func (c *Controller) NodeCaches(ctx context.Context, nodes []string, filter api.CacheFilter, prune bool) []api.NodeCache {
	defer flowcontrol.Yield(ctx)()
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	l := c.leader.Load()
	caches := make([]api.NodeCache, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		if l == nil {
			caches[i] = api.NodeCache{Node: node, Error: fmt.Sprintf("node %s: %v", node, c.notLeaderError())}
			continue
		}
		wg.Go(func() { caches[i] = l.dispatcher.NodeCache(ctx, node, filter, prune) })
	}
	wg.Wait()
	return caches
}

// NodeSteps implements service.Core.
func (c *Controller) NodeSteps(ctx context.Context, node string) ([]api.NodeStep, error) {
	defer flowcontrol.Yield(ctx)()
	result, err := c.sendNodeCommand(ctx, node, &pb.NodeCommand{Command: &pb.NodeCommand_ListSteps{ListSteps: &pb.Empty{}}})
	if err != nil {
		return nil, err
	}
	out := make([]api.NodeStep, 0, len(result.GetSteps().GetSteps()))
	for _, s := range result.GetSteps().GetSteps() {
		step := api.NodeStep{Job: job.ID(s.GetAttempt().GetJob()), Step: job.StepID(s.Step), UID: s.Uid}
		for _, p := range s.Processes {
			step.Processes = append(step.Processes, api.Process{PID: p.Pid, IsTask: p.IsTask, Rank: p.Rank, LocalRank: p.LocalId})
		}
		out = append(out, step)
	}
	return out, nil
}

const (
	// checkTimeout bounds each command that CheckNode sends, because a command is lost if the node's
	// stream breaks.
	checkTimeout = 5 * time.Second
	// checkRetryDelay is the mean delay before a retry.
	checkRetryDelay = 200 * time.Millisecond
)

// CheckNode implements service.Core.
func (c *Controller) CheckNode(ctx context.Context, node string, failure service.TaskFailure) (time.Duration, error) {
	start := time.Now()
	send := func(cmd *pb.NodeCommand) error {
		ctx, cancel := context.WithTimeout(ctx, checkTimeout)
		defer cancel()
		_, err := c.sendNodeCommand(ctx, node, cmd)
		return err
	}
	for {
		// The check itself takes time, so a ping measures how long the node was unreachable.
		if send(&pb.NodeCommand{Command: &pb.NodeCommand_Ping{Ping: &pb.Empty{}}}) == nil {
			silence := time.Since(start)
			attempt := &pb.Attempt{Job: uint32(failure.Job), Attempt: failure.Attempt}
			check := &pb.FailureCheck{Attempt: attempt, AgeMs: (failure.Age + silence).Milliseconds()}
			if send(&pb.NodeCommand{Command: &pb.NodeCommand_FailureCheck{FailureCheck: check}}) == nil {
				return silence, nil
			}
		}
		select {
		case <-time.After(checkRetryDelay/2 + rand.N(checkRetryDelay)):
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// readingsTimeout bounds the wait for GPU readings. It is short, because a silent node must not
// stall a display that refreshes.
const readingsTimeout = 2 * time.Second

// GPUReadings implements service.Core.
func (c *Controller) GPUReadings(ctx context.Context, nodes []string) (readings []api.GPUReading, unreachable []string) {
	defer flowcontrol.Yield(ctx)()
	l := c.leader.Load()
	if l == nil {
		return nil, nodes
	}
	ctx, cancel := context.WithTimeout(ctx, readingsTimeout)
	defer cancel()
	results := make([][]api.GPUReading, len(nodes))
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { results[i], errs[i] = l.dispatcher.GPUReadings(ctx, node) })
	}
	wg.Wait()
	for i, node := range nodes {
		if errs[i] != nil {
			unreachable = append(unreachable, node)
		}
	}
	return slices.Concat(results...), unreachable
}

// UsageHistories implements service.Core.
func (c *Controller) UsageHistories(ctx context.Context, nodes []string, id job.ID, attempt uint32) []*pb.UsageHistory {
	defer flowcontrol.Yield(ctx)()
	histories := make([]*pb.UsageHistory, len(nodes))
	l := c.leader.Load()
	if l == nil {
		return histories
	}
	ctx, cancel := context.WithTimeout(ctx, readingsTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { histories[i] = l.dispatcher.UsageHistory(ctx, node, id, attempt) })
	}
	wg.Wait()
	return histories
}

// ReadOutput implements service.Core.
func (c *Controller) ReadOutput(ctx context.Context, node string, request *pb.OutputRequest) (*pb.OutputChunk, error) {
	defer flowcontrol.Yield(ctx)()
	result, err := c.sendNodeCommand(ctx, node, &pb.NodeCommand{Command: &pb.NodeCommand_ReadOutput{ReadOutput: request}})
	if err != nil {
		return nil, err
	}
	chunk := result.GetOutput()
	isValid := chunk != nil && len(chunk.Data) <= int(request.Limit) && chunk.Offset >= 0 &&
		chunk.Offset <= chunk.Size && int64(len(chunk.Data)) <= chunk.Size-chunk.Offset
	if !isValid {
		return nil, api.Errorf(api.ErrState, "node %s sent invalid job output", node)
	}
	return chunk, nil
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
func (c *Controller) SetLogLevels(ctx context.Context, level slog.Level, nodes []string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var errs []error
	if len(nodes) > 0 {
		for _, node := range nodes {
			_, err := c.sendNodeCommand(ctx, node, &pb.NodeCommand{Command: &pb.NodeCommand_LogLevel{LogLevel: level.String()}})
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	}
	errs = append(errs, c.SetLogLevel(ctx, level))
	call := &api.Call{Method: api.MethodLocalLogLevel, Body: wire.Encode(nil, &api.LogLevelRequest{Level: int32(level)})}
	names := c.peers.Names()
	slices.Sort(names)
	for _, name := range names {
		if err := c.callPeer(ctx, name, call, nil); err != nil {
			errs = append(errs, fmt.Errorf("controller %s: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

// LocalLogs implements service.Core.
func (c *Controller) LocalLogs(id job.ID) []api.LogLine {
	if c.cfg.Lines == nil {
		return nil
	}
	var out []api.LogLine
	for _, l := range c.cfg.Lines.Find("job", strconv.FormatUint(uint64(id), 10)) {
		out = append(out, api.LogLine{At: job.NewTime(l.At), From: c.cfg.Name, Text: l.Text})
	}
	return out
}

// Logs implements service.Core.
func (c *Controller) Logs(ctx context.Context, id job.ID, nodes []string) (lines []api.LogLine, unreachable []string) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	lines = c.LocalLogs(id)
	var mu sync.Mutex
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxConcurrentLogRequests)
	collect := func(name string, fetch func(context.Context, string, job.ID) ([]api.LogLine, error)) {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			var fetched []api.LogLine
			err := c.guard.Run("log request", func() (err error) {
				fetched, err = fetch(ctx, name, id)
				return err
			}, "host", name)
			mu.Lock()
			defer mu.Unlock()
			lines = append(lines, fetched...)
			if err != nil {
				unreachable = append(unreachable, name)
			}
		})
	}
	for _, name := range c.peers.Names() {
		collect(name, c.fetchPeerLogs)
	}
	for _, name := range nodes {
		collect(name, c.fetchNodeLogs)
	}
	wg.Wait()
	slices.SortStableFunc(lines, func(a, b api.LogLine) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.From, b.From))
	})
	slices.Sort(unreachable)
	return lines, unreachable
}

// fetchPeerLogs returns another controller's log lines about a job.
func (c *Controller) fetchPeerLogs(ctx context.Context, name string, id job.ID) ([]api.LogLine, error) {
	var reply api.LogsReply
	call := &api.Call{Method: api.MethodLocalLogs, Body: wire.Encode(nil, &api.LogsRequest{Job: id})}
	err := c.callPeer(ctx, name, call, &reply)
	return reply.Lines, err
}

// fetchNodeLogs returns a node's log lines about a job.
func (c *Controller) fetchNodeLogs(ctx context.Context, node string, id job.ID) ([]api.LogLine, error) {
	result, err := c.sendNodeCommand(ctx, node, &pb.NodeCommand{Command: &pb.NodeCommand_LogJob{LogJob: uint32(id)}})
	var out []api.LogLine
	for _, l := range result.GetLog().GetLines() {
		out = append(out, api.LogLine{At: job.Time(l.AtMs), From: node, Text: l.Text})
	}
	return out, err
}
