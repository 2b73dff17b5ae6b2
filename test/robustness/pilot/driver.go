package pilot

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/test/robustness/pilot/check"
)

const (
	commandTimeout = 2 * time.Minute
	// roundPatience is how long a round waits for its jobs to start, and to end. The rest carry over.
	roundPatience = 8 * time.Second
	// patience is how long the driver waits for something that must happen.
	patience = 90 * time.Second
	// cleanUpPatience exceeds the two minutes for which a node keeps the output of a step whose srun is gone.
	cleanUpPatience = 150 * time.Second
	// endPatience is how long the jobs that are left after the last round may take.
	endPatience = 4 * time.Minute
)

// Options select a run.
type Options struct {
	Seed     uint64
	Duration time.Duration // after which no round begins, except the first and those that finish the upgrade
	Only     string        // comma-separated names of table entries, to which their tables are restricted
	Dir      string        // an existing directory in which the evidence and the logs are saved
	Logf     func(format string, args ...any)
}

// driver carries out a plan and gathers the evidence.
type driver struct {
	ctx        context.Context
	backend    Backend
	layout     Layout
	background sync.WaitGroup // the probe and the service's client

	serviceURL, serviceToken string
	gateway                  sync.Mutex // held during a request to the service, and while the gateway restarts

	upgradeStage int // the number of upgradeStages that are done

	postponed []combination // cron jobs for which no user's crontab was free
	member    bool          // the first user is in the group "project"

	mu   sync.Mutex // guards the following while users submit jobs at once
	jobs []*job
	run  check.Run
}

// Run runs the pilot. An error means that the driver could not carry out the plan or gather the evidence.
func Run(ctx context.Context, b Backend, l Layout, o Options) (*Result, error) {
	_, onSite := b.(Site)
	plan, err := newPlanner(o.Seed, o.Only, onSite)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	d := &driver{ctx: ctx, backend: b, layout: l, run: check.Run{Nodes: inventory(), Refusals: map[string]string{}}}
	defer d.background.Wait()
	defer cancel()
	if err := d.prepare(); err != nil {
		return nil, err
	}
	if err := d.startService(); err != nil {
		return nil, err
	}
	probing, stopProbing := context.WithCancel(ctx)
	defer stopProbing()
	probes := make(chan []check.Probe, 1)
	d.background.Go(func() { probes <- d.probe(probing.Done()) })
	requests := make(chan []check.Request, 1)
	d.background.Go(func() { requests <- d.callServiceUntil(probing.Done()) })

	began := time.Now()
	d.run.From = began
	for n := 1; ; n++ {
		isOver := n > 1 && time.Since(began) >= o.Duration
		isUpgrading := plan.upgrade() != nil && !d.isUpgraded()
		if isOver && !isUpgrading {
			break
		}
		var r round
		if isUpgrading && (isOver || n%upgradeInterval == 0) {
			r = plan.roundWith(plan.upgrade())
		} else {
			r = plan.next()
		}
		o.Logf("%5s  %s with %d jobs", time.Since(began).Round(time.Second), r.disturbance.name, len(r.jobs))
		if err := d.runRound(r); err != nil {
			return nil, fmt.Errorf("round with %s: %w", r.disturbance.name, err)
		}
	}
	o.Logf("%5s  waiting for the last jobs", time.Since(began).Round(time.Second))
	for _, j := range d.jobs {
		if err := d.release(j); err != nil {
			return nil, err
		}
	}
	if err := d.awaitEnds(endPatience, d.jobs); err != nil {
		return nil, err
	}
	d.run.To = time.Now()
	stopProbing()
	d.run.Probes = <-probes
	d.run.Requests = <-requests
	if err := d.stopService(); err != nil {
		return nil, err
	}
	if err := errors.Join(d.collect(), d.save(o.Dir)); err != nil {
		return nil, err
	}
	return d.result(o, plan, onSite), nil
}

// prepare creates the shared files, the teams and a reservation.
func (d *driver) prepare() error {
	for _, name := range []string{"programs", "gates", "broken", "marks"} {
		if err := errors.Join(os.Mkdir(d.local(name), 0o755), os.Chmod(d.local(name), 0o777)); err != nil {
			return err
		}
	}
	if err := errors.Join(d.write("dataset", "data\n"), d.write("proof", ""), os.Chmod(d.local("proof"), 0o666)); err != nil {
		return err
	}
	for _, user := range d.layout.Users {
		if err := d.noteGroups(user, time.Time{}); err != nil {
			return err
		}
	}
	if !d.await(patience, d.allInService) {
		return errors.New("the nodes of the new cluster are not in service")
	}
	return d.admin(`
sacctmgr -i add account owners GuaranteedTRES=gres/gpu=16
sacctmgr -i add account lab GuaranteedTRES=gres/gpu=4
sacctmgr -i add account guests,other
sacctmgr -i add user %[1]s account=other
scontrol create reservation ReservationName=course Nodes=%s Users=%[1]s StartTime=now Duration=infinite`, strings.Join(d.layout.Users, ","), reservedNode)
}

func (d *driver) runRound(r round) error {
	jobs := d.newJobs(r.jobs)
	errs := make([]error, len(jobs))
	var users sync.WaitGroup
	for i, j := range jobs {
		users.Go(func() { errs[i] = d.submit(j) })
	}
	users.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	prompt := slices.DeleteFunc(slices.Clone(jobs), func(j *job) bool { return j.combination.has(startsLate) })
	if len(prompt) > 0 {
		d.awaitStarts(roundPatience, prompt...)
	} else {
		d.awaitStarts(patience, jobs...)
	}

	var running []*job
	for _, j := range d.jobs {
		if !j.released && d.hasStarted(j) {
			j.met = r.disturbance.name
			running = append(running, j)
		}
	}
	if err := d.disturb(r); err != nil {
		return err
	}
	for _, j := range running {
		if err := d.release(j); err != nil {
			return err
		}
	}
	return d.awaitEnds(roundPatience, slices.DeleteFunc(running, func(j *job) bool { return j.combination.has(endsLate) }))
}

// disturb applies a round's disturbance, and waits until the cluster has got over it.
func (d *driver) disturb(r round) error {
	kind := r.disturbance
	e := check.Event{Name: kind.name, Effect: kind.effect, Suspect: kind.suspect, Delays: kind.delays, Restarts: kind.restarts, Silences: kind.silences, Causes: kind.causes}
	_, onSite := d.backend.(Site)
	e.StopsNoded = kind.silences && !onSite
	aims, err := d.running(kind.aimsAt)
	if err != nil {
		return err
	}
	aim := chooseAim(aims, r.aim)
	if !kind.everywhere {
		e.Node = aim.Node
	}
	e.From = time.Now()
	if err := kind.apply(d, &e, aim); err != nil {
		return err
	}
	e.Undone = time.Now()
	d.await(patience, d.allInService) // rule 7 reports a node that never returns
	e.To = time.Now()
	d.run.Events = append(d.run.Events, e)
	return nil
}

// chooseAim selects a process by a random number. Two times in three it is on the busiest node, so that a
// disturbance hits many jobs.
func chooseAim(processes []check.Process, random int) check.Process {
	if len(processes) == 0 {
		return check.Process{Node: nodes[0]}
	}
	aim := processes[random/3%len(processes)]
	if random%3 == 0 {
		return aim
	}
	load := countByNode(processes)
	for _, p := range processes {
		if load[p.Node] > load[aim.Node] {
			aim = p
		}
	}
	return aim
}

func countByNode(processes []check.Process) map[string]int {
	counts := map[string]int{}
	for _, p := range processes {
		counts[p.Node]++
	}
	return counts
}

// running returns the live processes of the jobs that have the given traits, sorted by job.
func (d *driver) running(traits trait) ([]check.Process, error) {
	proof, err := d.readProof()
	proof = slices.DeleteFunc(proof, func(p check.Process) bool {
		j := d.job(p.Job)
		return j == nil || j.released || len(p.Notes) > 0 || time.Since(p.Last) > 2*time.Second || !j.combination.has(traits)
	})
	slices.SortStableFunc(proof, func(a, b check.Process) int { return strings.Compare(a.Job, b.Job) })
	return proof, err
}

func (d *driver) readProof() ([]check.Process, error) {
	text, err := os.ReadFile(d.local("proof"))
	if err != nil {
		return nil, err
	}
	return check.ParseProof(string(text))
}

// probe submits, lists and cancels a job every other second until stop is closed.
func (d *driver) probe(stop <-chan struct{}) []check.Probe {
	var probes []check.Probe
	for {
		script := "id=$(sbatch --parsable --hold -A other -J probe --wrap true)\nsqueue -h -j $id | grep probe\nscancel $id"
		if len(probes) > 0 && probes[len(probes)-1].Error != "" { // that probe may have left its job
			script = "scancel -n probe\n" + script
		}
		p := check.Probe{At: time.Now()}
		_, err := d.as(d.layout.Users[1], "%s", script)
		p.Took = time.Since(p.At)
		if err != nil {
			p.Error = err.Error()
		}
		probes = append(probes, p)
		select {
		case <-stop:
			return probes
		case <-time.After(check.ProbeInterval):
		}
	}
}

// noteGroups records the groups that a user has had since a time.
func (d *driver) noteGroups(user string, from time.Time) error {
	out, err := d.output(adminHost, "root", "id -G "+user)
	d.run.Memberships = append(d.run.Memberships, check.Membership{User: user, From: from, Groups: slices.Sorted(strings.FieldsSeq(out))})
	return err
}

// await reports whether a condition becomes true in time. It polls slowly, because conditions run commands.
func (d *driver) await(limit time.Duration, condition func() bool) bool {
	for deadline := time.Now().Add(limit); !condition(); time.Sleep(500 * time.Millisecond) {
		if time.Now().After(deadline) || d.ctx.Err() != nil {
			return false
		}
	}
	return true
}

// output runs a script, which ends at the first command that fails, and returns its standard output.
func (d *driver) output(host, user, script string) (string, error) {
	ctx, cancel := context.WithTimeout(d.ctx, commandTimeout)
	defer cancel()
	var stderr strings.Builder
	cmd := d.backend.Command(ctx, host, user, d.preamble()+script)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s@%s: %s: %w\n%s%s", user, host, script, err, out, stderr.String())
	}
	return strings.TrimSpace(string(out)), nil
}

func (d *driver) preamble() string {
	return fmt.Sprintf("set -e\nexport SUBMITTER=1 SLURM_TIME_FORMAT=%%s\ndir=%s\n", d.layout.Dir)
}

// as runs a script as a user on the login host.
func (d *driver) as(user, format string, args ...any) (string, error) {
	return d.output(loginHost, user, fmt.Sprintf(format, args...))
}

// admin runs a script as the administrator.
func (d *driver) admin(format string, args ...any) error { return d.root(adminHost, format, args...) }

func (d *driver) root(host, format string, args ...any) error {
	_, err := d.output(host, "root", fmt.Sprintf(format, args...))
	return err
}

// local returns the path on this machine of a file in the shared directory.
func (d *driver) local(name string) string { return filepath.Join(d.layout.LocalDir, name) }

func (d *driver) write(name, text string) error {
	return errors.Join(os.WriteFile(d.local(name), []byte(text), 0o644), os.Chmod(d.local(name), 0o644))
}

func (d *driver) exists(name string) bool {
	_, err := os.Stat(d.local(name))
	return !errors.Is(err, fs.ErrNotExist)
}
