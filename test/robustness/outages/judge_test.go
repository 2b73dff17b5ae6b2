//go:build full

package outages

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "muster/api/v1"
	"muster/internal/hostlist"
	"muster/test/framework/cluster"
)

const (
	// bound is how long commands, job starts and the service may stall although the fault need not affect them. It exceeds
	// the 20 s in which a connection is found dead.
	bound = 30 * time.Second
	// maxPause is the longest pause of a job that was not frozen, on a busy host.
	maxPause = 5 * time.Second
)

// trial is one scenario with its workload.
type trial struct {
	*workload
	scenario
	// The controllers' roles before the fault.
	leader, follower, bystander string
	// The times at which the fault began, the job named gate was let go, the fault had ended, and the workload stopped.
	began, gateOpened, healed, stopped time.Time
}

// execution is what a job's script has recorded about one of its attempts.
type execution struct {
	start, end time.Time // end is zero if the script did not reach it
	nodes      []string
}

func (r *trial) parseTime(text string) time.Time {
	seconds, err := strconv.ParseFloat(text, 64)
	r.check(err)
	return time.UnixMicro(int64(seconds * 1e6))
}

func (r *trial) executions() map[string][]*execution {
	all := map[string][]*execution{}
	for line := range strings.Lines(r.read("proof")) {
		fields := strings.Fields(line)
		if id, at := fields[1], r.parseTime(fields[2]); fields[0] == "start" {
			all[id] = append(all[id], &execution{start: at, nodes: fields[3:]})
		} else {
			all[id][len(all[id])-1].end = at
		}
	}
	return all
}

// longestGap returns the longest time from the fault on that holds none of the times.
func (r *trial) longestGap(times []time.Time) (longest time.Duration) {
	times = slices.DeleteFunc(slices.Clone(times), func(t time.Time) bool { return t.Before(r.began) || t.After(r.stopped) })
	times = append(times, r.began, r.stopped)
	slices.SortFunc(times, time.Time.Compare)
	for i := range times[1:] {
		longest = max(longest, times[i+1].Sub(times[i]))
	}
	return longest.Round(100 * time.Millisecond)
}

// allowed returns the longest stall of something that the fault may or may not stop.
func (r *trial) allowed(mayStop bool) time.Duration {
	if mayStop {
		return r.healed.Sub(r.began) + bound
	}
	return bound
}

func (r *trial) isLost(nodes ...string) bool {
	return slices.ContainsFunc(nodes, func(node string) bool { return slices.Contains(r.losesPower, node) })
}

func (r *trial) judge() {
	r.checkJobs()
	r.checkProgress("sbatch", r.stopsCommands)
	r.checkProgress("query", r.stopsCommands)
	r.checkProgress("request", r.stopsService)
	r.checkTraining()
	r.checkWaits()
	if len(r.missing) > 0 {
		r.t.Errorf("squeue and sacct have missed the acknowledged jobs %v", r.missing)
	}
	r.awaitIdleNodes()
}

func (r *trial) checkJobs() {
	states := map[string]string{}
	for line := range strings.Lines(r.mustUser("sacct -nXP --array -o jobid,state,restarts")) {
		id, state, _ := strings.Cut(strings.TrimSpace(line), "|")
		states[id] = state
	}
	all := r.executions()
	var starts []time.Time
	for id, name := range r.jobs {
		runs := all[id]
		if len(runs) == 0 || !strings.HasPrefix(states[id], "COMPLETED|") || runs[len(runs)-1].end.IsZero() {
			r.t.Errorf("job %s (%s) is %s after %d starts: %s", id, name, states[id], len(runs), r.read(name+".out"))
			continue
		}
		starts = append(starts, runs[0].start)
		// A short job may have been given to a node as it lost power, and left no trace.
		mayRestart := r.isLost(runs[0].nodes...) || name == "short" && r.losesPower != nil || name == "train" && r.expiresLeases
		if !mayRestart && (len(runs) > 1 || states[id] != "COMPLETED|0" && !r.rejectsLaunches) {
			r.t.Errorf("job %s (%s) was restarted needlessly (%s, %d starts): %s", id, name, states[id], len(runs), r.read(name+".out"))
		}
		if first := all[r.dependsOn[id]]; len(first) > 0 && runs[0].start.Before(first[len(first)-1].end) {
			r.t.Errorf("job %s has started before the end of job %s", id, r.dependsOn[id])
		}
	}
	mayExist := func(c command) bool { return c.Code != 0 && strings.Contains(c.Stderr, "may have been submitted") }
	for id := range all {
		if r.jobs[id] == "" && !slices.ContainsFunc(r.commands["sbatch"], mayExist) {
			r.t.Errorf("job %s has run, but sbatch said that it had failed", id)
		}
	}
	gap := r.longestGap(starts)
	r.t.Logf("%d jobs; none started for %v", len(r.jobs), gap)
	if gap > r.allowed(r.stopsCommands || r.stopsNodes) {
		r.t.Errorf("no job has started for %v", gap)
	}
}

// checkProgress checks that commands of a kind keep succeeding.
func (r *trial) checkProgress(kind string, mayStop bool) {
	var successes []time.Time
	var failures []command
	for _, c := range r.commands[kind] {
		if c.Code == 0 {
			successes = append(successes, c.to)
		} else {
			failures = append(failures, c)
		}
	}
	gap := r.longestGap(successes)
	r.t.Logf("%s: %d of %d failed; none succeeded for %v", kind, len(failures), len(r.commands[kind]), gap)
	if gap > r.allowed(mayStop) {
		r.t.Errorf("no %s has succeeded for %v", kind, gap)
	}
	for _, c := range failures {
		// A query gives up after 20 s, and a request that a replica may have received is not repeated.
		isCaughtOut := kind != "sbatch" && c.from.Before(r.began.Add(bound)) && r.breaksCalls
		if !isCaughtOut && (!mayStop || c.from.After(r.healed.Add(bound))) {
			r.t.Errorf("%s has failed %v after the fault began: %s", kind, c.to.Sub(r.began).Round(time.Second), c.Stderr)
			return
		}
	}
}

// checkTraining checks that the job with a lease was not frozen needlessly, and that its attempts did not overlap.
func (r *trial) checkTraining() {
	ticks := map[string][]time.Time{} // by rank
	latest := 0
	for line := range strings.Lines(r.read("ticks")) {
		fields := strings.Fields(line)
		attempt, err := strconv.Atoi(fields[0])
		r.check(err)
		if attempt < latest {
			r.t.Errorf("attempt %d of the training job ran after attempt %d had started", attempt, latest)
			return
		}
		latest = attempt
		ticks[fields[1]] = append(ticks[fields[1]], r.parseTime(fields[2]))
	}
	pause := max(r.longestGap(ticks["0"]), r.longestGap(ticks["1"]))
	r.t.Logf("training: %d restarts; paused for %v", latest, pause)
	if pause > maxPause && !r.expiresLeases {
		r.t.Errorf("the training job has paused for %v", pause)
	}
}

func (r *trial) checkWaits() {
	if r.isLost("n1") { // their jobs need it
		return
	}
	due := r.gateOpened
	if r.stopsCommands || r.stopsNodes {
		due = r.healed
	}
	for _, kind := range gatedKinds {
		for _, c := range r.commands[kind] {
			if late := c.to.Sub(due); c.Code != 0 || late > bound {
				r.t.Errorf("%s has exited with %d, %v after it could: %s", kind, c.Code, late.Round(time.Second), c.Stderr)
			}
		}
	}
	stream := r.commands["streaming srun"][0]
	if stream.Code != 0 {
		r.t.Errorf("the streaming srun has exited with %d: %s", stream.Code, stream.Stderr)
	}
	for _, rank := range []string{"0", "1"} {
		isOfOtherRank := func(line string) bool { return !strings.HasPrefix(line, rank+" ") }
		got := strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(stream.Stdout)), isOfOtherRank), "")
		if want := r.read("stream." + rank); got != want {
			r.t.Errorf("srun has printed %d bytes of task %s, which differ from the %d that it wrote", len(got), rank, len(want))
		}
	}
}

// checkDoctor checks that muster doctor --json names each of the faulty hosts in a finding. before is its output without the
// fault, whose findings do not count.
func (l *lab) checkDoctor(before, during cluster.Output, faulty []string) {
	l.t.Helper()
	var baseline, report v1.DoctorReport
	l.check(json.Unmarshal([]byte(before.Stdout), &baseline))
	if err := json.Unmarshal([]byte(during.Stdout), &report); err != nil {
		l.t.Errorf("muster doctor: %v: %+v", err, during)
		return
	}
	var named []string
	var text strings.Builder
	for _, f := range report.Findings {
		if !slices.ContainsFunc(baseline.Findings, func(old v1.DoctorFinding) bool { return old.Problem == f.Problem }) {
			hosts, err := hostlist.Expand(f.Hosts)
			l.check(err)
			named = append(named, hosts...)
			fmt.Fprintf(&text, "\n%s: %s: %s", f.Severity, f.Hosts, f.Problem)
		}
	}
	l.t.Logf("doctor:%s", &text)
	for _, host := range faulty {
		if !slices.Contains(named, host) {
			l.t.Errorf("muster doctor does not name %s", host)
		}
	}
}
