package nodehealth

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"muster/health"
	"muster/internal/clock"
	"muster/noded/health/healthcheck"
)

const (
	// preflightSource names the checker's findings in the health report.
	preflightSource = "preflight"
	// flushTimeout bounds the wait for the leader to acknowledge the findings behind a rejection.
	flushTimeout = time.Second
	// recheckInterval is the time between repetitions of a failed check.
	recheckInterval = 2 * time.Second
	// programRecheckInterval is the same for the site's program, which may be costly.
	programRecheckInterval = 10 * time.Second
)

// preflightReporter is the part of the node's health reporter that a preflightChecker uses.
type preflightReporter interface {
	Config() health.NodeConfig
	Findings() []health.Finding
	Set(preflightSource string, findings []health.Finding)
	Flush(ctx context.Context) error
}

// preflightJob describes the part of a job that is about to start on the node.
type preflightJob struct {
	Devices map[string][]uint32 // device indexes by GRES name
	Env     []string            // for the site's program
}

// isAffectedBy reports whether f is serious and concerns the node or one of the job's devices.
func (j *preflightJob) isAffectedBy(f *health.Finding) bool {
	isHeld := func(index uint32) bool { return slices.Contains(j.Devices[f.GRES], index) }
	return f.Severity >= health.SeverityDegraded && (len(f.Indexes) == 0 || slices.ContainsFunc(f.Indexes, isHeld))
}

// preflightChecker checks the node just before a job starts there. It is safe for concurrent use.
//
// The leader schedules around the faults that it knows. The check closes the gap for faults that
// have not reached it yet, and runs the site's preflight program. A rejection is always backed by a
// finding that the leader receives first, so the scheduler does not choose the same node or GPU again.
type preflightChecker struct {
	Host     healthcheck.Host
	Reporter preflightReporter
	// Probe returns faults that the periodic checks report only once they have lasted a while.
	Probe func(context.Context) []health.Finding
	Log   *slog.Logger

	mu      sync.Mutex
	probed  map[health.Key]health.Finding // results of Probe that have rejected a job and persist
	program *programFailure               // nil unless the site's program fails
}

// programFailure is a failed run of the site's program.
type programFailure struct {
	finding health.Finding
	env     []string
	at      time.Time
}

// Check returns why the job must not start on the node, or "" if it may.
func (c *preflightChecker) Check(ctx context.Context, job *preflightJob, req *health.PreflightRequest) string {
	rejects := func(f health.Finding) bool { return job.isAffectedBy(&f) && !req.Tolerates(&f) }
	// All findings pass through the reporter, which filters out disabled checks.
	c.addProbed(slices.DeleteFunc(c.Probe(ctx), func(f health.Finding) bool { return !rejects(f) }))
	findings := c.Reporter.Findings()
	if !slices.ContainsFunc(findings, rejects) {
		if failure := c.runProgram(ctx, job.Env); failure != nil {
			c.setProgram(failure)
			findings = c.Reporter.Findings()
		}
	}
	i := slices.IndexFunc(findings, rejects)
	if i < 0 || req.DryRun {
		return ""
	}
	flushCtx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	if err := c.Reporter.Flush(flushCtx); err != nil && ctx.Err() == nil {
		c.Log.Warn("the leader has not acknowledged the health report; it may send the job again", "err", err)
	}
	return findings[i].String()
}

// Run repeats failed checks, so that their findings clear, until ctx is canceled.
func (c *preflightChecker) Run(ctx context.Context) {
	c.update(func() {}) // drops the findings of the previous daemon
	for {
		select {
		case <-ctx.Done():
			return
		case <-clock.Tick(recheckInterval):
			c.recheck(ctx, time.Now())
		}
	}
}

// recheck repeats the failed checks that are due.
func (c *preflightChecker) recheck(ctx context.Context, now time.Time) {
	c.mu.Lock()
	hasProbed := len(c.probed) > 0
	failure := c.program
	c.mu.Unlock()
	if hasProbed {
		current := c.Probe(ctx)
		c.update(func() {
			maps.DeleteFunc(c.probed, func(key health.Key, _ health.Finding) bool {
				return !slices.ContainsFunc(current, func(f health.Finding) bool { return f.Key() == key })
			})
		})
	}
	if failure != nil && now.Sub(failure.at) >= programRecheckInterval {
		if next := c.runProgram(ctx, failure.env); ctx.Err() == nil {
			c.setProgram(next)
		}
	}
}

// runProgram runs the site's program. It returns nil if there is none, it succeeds or ctx is
// canceled.
func (c *preflightChecker) runProgram(ctx context.Context, env []string) *programFailure {
	config := c.Reporter.Config().Preflight
	if config.Program == "" {
		return nil
	}
	_, err := c.Host.Run(ctx, config.Program, time.Duration(config.Timeout)*time.Second, env)
	if err == nil || ctx.Err() != nil {
		return nil
	}
	finding := health.Finding{
		Check:    health.CheckPreflight,
		Severity: health.SeverityDegraded,
		Summary:  "the preflight program fails",
		Evidence: config.Program + ": " + err.Error(),
	}
	return &programFailure{finding: finding, env: env, at: time.Now()}
}

func (c *preflightChecker) addProbed(findings []health.Finding) {
	if len(findings) == 0 {
		return
	}
	c.update(func() {
		if c.probed == nil {
			c.probed = map[health.Key]health.Finding{}
		}
		for _, f := range findings {
			c.probed[f.Key()] = f
		}
	})
}

func (c *preflightChecker) setProgram(failure *programFailure) {
	c.update(func() { c.program = failure })
}

// update makes a change under the lock and reports the resulting findings.
func (c *preflightChecker) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	findings := slices.Collect(maps.Values(c.probed))
	if c.program != nil {
		findings = append(findings, c.program.finding)
	}
	c.Reporter.Set(preflightSource, findings)
}
