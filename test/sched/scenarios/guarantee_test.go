package scenarios

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	schedprobe "muster/sched/probe"
	"muster/state"
)

var contestCount = flag.Int("contests", 100, "run this `number` of random contests for a guarantee, or ten times as many with MUSTER_FULL")

const (
	second = job.Time(1000)
	// slack allows for planning in whole seconds, and for a second in which victims clean up.
	slack = 2 * second
	// killWait is the default of kill_wait.
	killWait = 30 * second
	// aftermath is how long a contest continues after its last command.
	aftermath = 1800 * second
)

// outcome classifies a contest.
type outcome string

const (
	startedOnIdle        outcome = "the probe started without preempting"
	startedByReclaim     outcome = "the probe started by preempting"
	blockedByFixedJobs   outcome = "excused: jobs that cannot be requeued"
	blockedByCoveredJobs outcome = "excused: covered jobs that cannot move"

	lateStart       outcome = "the probe started late"
	protectedVictim outcome = "a job was preempted too early or although it cannot be requeued"
	coveredVictim   outcome = "a covered job was preempted and did not restart at once"
	uselessEviction outcome = "a preemption started nothing"
	preemptionLoop  outcome = "preemption loop"
	unexplainedWait outcome = "muster why names no exception"
	brokenRun       outcome = "the scenario could not run"
)

// An owner that runs nothing starts a job within its guarantee after at most the minimum run time
// plus the grace time, whatever other users do. The first failure of each kind is shrunk and printed
// as a scenario.
func TestGuaranteeHolds(t *testing.T) {
	t.Parallel()
	seeds := *contestCount
	if os.Getenv("MUSTER_FULL") != "" {
		seeds *= 10
	}
	counts := map[outcome]int{}
	ran := 0
	for seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			c := drawContest(uint64(seed))
			result, err := c.play(t)
			ran++
			counts[result]++
			switch {
			case err == nil:
			case counts[result] == 1:
				t.Errorf("%s (%s variant): %v", result, c.variant.name, c.shrink(t, result, err))
			default:
				t.Errorf("%s; run this seed alone to see the scenario", result)
			}
		})
	}
	for result, count := range counts {
		t.Logf("%4d %s", count, result)
	}
	if ran < 100 {
		return
	}
	if excused := counts[blockedByFixedJobs] + counts[blockedByCoveredJobs]; excused > ran/10 {
		t.Errorf("%d of %d probes were excused, want at most a tenth", excused, ran)
	}
	if counts[startedByReclaim] < ran/4 {
		t.Errorf("%d of %d probes preempted a job, want at least a quarter", counts[startedByReclaim], ran)
	}
}

// shrink removes the actions without which the contest fails in the same way, and returns that failure.
func (c *contest) shrink(t *testing.T, want outcome, failure error) error {
	for i := len(c.actions) - 1; i >= 0 && want != brokenRun; i-- {
		smaller := *c
		smaller.actions = slices.Delete(slices.Clone(c.actions), i, i+1)
		if got, err := smaller.play(t); got == want {
			return smaller.shrink(t, want, err)
		}
	}
	return failure
}

// moment is the state after a scheduling cycle.
type moment struct {
	at      job.Time
	snap    *state.Snapshot
	tenants []*tenant
}

// match is one run of a contest.
type match struct {
	contest    *contest
	script     *script
	transcript []string
	moments    []moment
}

// play runs and judges the contest. An error includes the scenario and its schedule.
func (c *contest) play(t *testing.T) (outcome, error) {
	s, cleanup, err := newScript(t, c.config(), c.variant)
	if err != nil {
		return brokenRun, err
	}
	defer cleanup()
	m := &match{contest: c, script: s, transcript: []string{strings.ReplaceAll("cluster\n"+c.config(), "\n", "\n    ")}}
	s.cluster.afterCycle = func() {
		snap := s.cluster.controller.Snapshot()
		m.moments = append(m.moments, moment{s.cluster.controller.Time, snap, c.tenants(snap)})
	}
	result, err := brokenRun, m.run()
	if errors.Is(err, errUnsettled) {
		result = preemptionLoop
	}
	if err == nil {
		result, err = m.checkEvictions()
	}
	if err == nil {
		result, err = m.checkProbe()
	}
	if err != nil {
		err = fmt.Errorf("%w\n\n%s\n\n%s", err, strings.Join(m.transcript, "\n"), s.schedule())
	}
	return result, err
}

func (m *match) execute(text string) error {
	err := m.script.execute(statement{text: text})
	if errors.Is(err, errCommandFailed) {
		text = "! " + text
	}
	m.transcript = append(m.transcript, text)
	return err
}

func (m *match) run() error {
	for _, t := range m.contest.teams {
		for _, text := range t.statements() {
			if err := m.execute(text); err != nil {
				return err
			}
		}
	}
	now := epoch
	for _, a := range m.contest.actions {
		if a.target != "" && m.script.ids[a.target] == 0 {
			continue
		}
		if a.at > now {
			now = a.at
			if err := m.execute("at " + formatTime(now)); err != nil {
				return err
			}
		}
		// Adversaries also try what they may not do.
		if err := m.execute(a.statement); err != nil && !errors.Is(err, errCommandFailed) {
			return err
		}
	}
	return m.execute("at " + formatTime(now+aftermath))
}

// notice returns the longest that a reclaim may take.
func (c *contest) notice() job.Time { return c.minRunTime + c.longestGrace() + slack }

// longestGrace returns how long a victim may take to leave. Without a grace time, an elastic job has kill_wait to save.
func (c *contest) longestGrace() job.Time {
	if c.hasElastic && c.graceTime == 0 {
		return killWait
	}
	return c.graceTime
}

// submission returns the ID that sbatch printed for a job.
func submission(j *job.Job) job.ID { return cmp.Or(j.Array.JobID, j.Het.Leader, j.ID) }

// anyTenant reports whether a job that satisfies f holds resources at some time in a closed interval.
func (m *match) anyTenant(from, to job.Time, f func(*tenant) bool) bool {
	return slices.ContainsFunc(m.moments, func(now moment) bool {
		return from <= now.at && now.at <= to && slices.ContainsFunc(now.tenants, f)
	})
}

// wasChanged reports whether a job's user tried to change it in a closed interval.
func (m *match) wasChanged(j *job.Job, from, to job.Time) bool {
	return slices.ContainsFunc(m.contest.actions, func(a action) bool {
		return from <= a.at && a.at <= to && m.script.ids[a.target] == submission(j)
	})
}

func (m *match) checkProbe() (outcome, error) {
	probe := m.script.cluster.controller.Snapshot().Job(m.script.ids["probe"])
	if probe == nil {
		return brokenRun, errors.New("the probe was refused")
	}
	attempts := m.script.cluster.attempts(probe.ID)
	from := append(attempts, probe)[0].Times.Submit
	to := from + m.contest.notice()
	if len(attempts) > 0 && attempts[0].Times.Start <= to {
		if m.anyTenant(from, to, func(t *tenant) bool { return t.WasPreempted() && t.Preemption.By == probe.ID }) {
			return startedByReclaim, nil
		}
		return startedOnIdle, nil
	}
	// Borrowers become covered when other jobs of their team end, so an exception may arise during
	// the wait. Jobs that were submitted after the probe are no excuse.
	for _, now := range m.moments {
		if now.at > to || now.snap.Job(probe.ID) == nil {
			continue
		}
		earlier := filter(now.tenants, func(t *tenant) bool { return t.Attempt.Cancel == nil && submission(t.Job) < probe.ID })
		if excuse := m.contest.excuse(earlier); excuse != "" {
			return checkExplained(now, probe.ID, to, excuse)
		}
	}
	m.transcript = append(m.transcript, fmt.Sprintf("expect probe start=%s..%s", formatTime(from), formatTime(to)))
	return lateStart, fmt.Errorf("it has not started by %s, and no exception applies", formatTime(to))
}

// checkExplained returns the excuse, unless a probe is planned well after it is due and is not told why.
func checkExplained(now moment, probe job.ID, due job.Time, excuse outcome) (outcome, error) {
	x, isPending := schedprobe.Explain(feed.New().Update(now.snap), now.at, sched.Budget{}, probe)
	isLate := isPending && (x.Planned == 0 || x.Planned > due+aftermath)
	if isLate && (x.Claim == nil || len(x.Claim.Exceptions) == 0) {
		return unexplainedWait, fmt.Errorf("at %s, its claim is %+v", formatTime(now.at), x.Claim)
	}
	return excuse, nil
}

// checkEvictions checks each preemption whose consequences fall within the contest.
func (m *match) checkEvictions() (outcome, error) {
	type attempt struct {
		id     job.ID
		number uint32
	}
	seen := map[attempt]bool{}
	evictions := map[job.ID][]job.Time{}
	for _, now := range m.moments {
		if now.at+m.contest.notice() > m.script.cluster.controller.Time {
			break
		}
		victims := filter(now.tenants, func(t *tenant) bool { return t.WasPreempted() && !seen[attempt{t.ID, t.Attempt.Number}] })
		for _, v := range victims {
			seen[attempt{v.ID, v.Attempt.Number}] = true
			times := append(evictions[v.ID], now.at)
			evictions[v.ID] = times
			fault := m.evictionFault(now, v, victims)
			if len(times) >= 3 && m.isQuiet(times[len(times)-3], now) {
				fault = preemptionLoop
			}
			if fault != "" {
				return fault, fmt.Errorf("job %d was preempted for job %d at %s", v.ID, v.Preemption.By, formatTime(now.at))
			}
		}
	}
	return "", nil
}

// isQuiet reports whether no user has acted and no job has finished after a time.
func (m *match) isQuiet(since job.Time, now moment) bool {
	for j := range now.snap.Jobs() {
		if j.State.HasEnded() && j.State != job.Preempted && j.Times.End > since {
			return false
		}
	}
	return !slices.ContainsFunc(m.contest.actions, func(a action) bool { return since <= a.at && a.at <= now.at })
}

// evictionFault returns what is wrong with preempting v, one of the victims of a cycle, or "".
func (m *match) evictionFault(now moment, v *tenant, victims []*tenant) outcome {
	c := m.contest
	if v.isFixed || now.at < v.Times.Start+c.minRunTime || job.Time(v.Attempt.Cancel.Grace)*second < c.graceTime {
		return protectedVictim
	}
	preemptor := now.snap.Job(v.Preemption.By)
	deadline := now.at + c.notice()
	starts := m.anyTenant(now.at, deadline, func(t *tenant) bool { return t.Times.Start >= now.at && submission(t.Job) == submission(preemptor) })
	if !starts && c.team(preemptor.Account).parent != nil {
		// A job that is only within its parent's guarantee may lose the room to one with a full claim.
		starts = m.anyTenant(now.at, deadline+c.notice(), func(t *tenant) bool {
			return t.team.total > 0 && t.Times.Start >= now.at && t.ID != v.ID && slices.ContainsFunc(victims, t.sharesNodeWith)
		})
	}
	if !starts && !m.wasChanged(preemptor, now.at, deadline) {
		return uselessEviction
	}

	restart := now.at + c.longestGrace() + slack
	lost := filter(victims, func(t *tenant) bool {
		moved := m.anyTenant(now.at, restart, func(later *tenant) bool { return later.ID == t.ID && later.Attempt.Number > t.Attempt.Number })
		return t.team == v.team && !moved && !m.wasChanged(t.Job, now.at, restart)
	})
	if !slices.Contains(lost, v) || preemptor.Account == v.Account {
		return ""
	}
	kept := filter(now.tenants, func(t *tenant) bool {
		return t.team == v.team && !slices.Contains(lost, t) && (t.Attempt.Cancel == nil || slices.Contains(victims, t))
	})
	m.anyTenant(now.at, deadline, func(t *tenant) bool { // the jobs that were about to start count too
		isNew := !slices.ContainsFunc(slices.Concat(kept, lost), func(other *tenant) bool { return other.ID == t.ID })
		if isNew && t.team == v.team && t.Times.Start >= now.at && t.Times.Submit <= now.at && t.hasGPUs && !v.hasGPUs {
			kept = append(kept, t)
		}
		return false
	})
	if !c.mayLose(v.team, kept, lost) {
		return coveredVictim
	}
	return ""
}
