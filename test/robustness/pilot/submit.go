package pilot

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/test/robustness/pilot/check"
)

//go:embed program.sh
var programText string

// job is a job that the driver submits. Each has an account of its own, so that the reports by account
// show its charge.
type job struct {
	plan        check.Job
	combination combination
	extra       []string // options besides those of the combination
	servant     bool     // a disturbance or another job needs it; the planner has not chosen it
	command     string   // as submitted
	met         string   // the disturbance during which it ran
	released    bool     // its program may end
	ended       bool
}

// newJob adds a job, which the caller must submit. The users take turns.
func (d *driver) newJob(c combination, extra ...string) *job {
	d.mu.Lock()
	defer d.mu.Unlock()
	name := fmt.Sprintf("j%03d", len(d.jobs)+1)
	j := &job{combination: c, extra: extra, plan: c.plan()}
	j.plan.Name, j.plan.Account = name, name
	j.plan.User = d.layout.Users[len(d.jobs)%len(d.layout.Users)]
	d.jobs = append(d.jobs, j)
	return j
}

// newServant adds an array, or with one task a plain job, that the planner has not chosen.
func (d *driver) newServant(tasks int, c combination, extra ...string) *job {
	j := d.newJob(c, extra...)
	j.servant = true
	j.plan.Tasks = tasks
	return j
}

// requireNode makes a job ask for a particular node.
func (j *job) requireNode(node string) {
	j.extra = append(j.extra, "--nodelist="+node)
	j.plan.Components[0].On = []string{node}
}

// newJobs adds the jobs of a round. A user has one crontab, so a cron job may have to wait for a later round.
func (d *driver) newJobs(combinations []combination) []*job {
	var jobs []*job
	due := slices.Concat(d.postponed, combinations)
	d.postponed = nil
	for _, c := range due {
		free := slices.IndexFunc(d.layout.Users, func(user string) bool {
			return !slices.ContainsFunc(d.jobs, func(j *job) bool { return j.plan.User == user && j.combination.has(startsLate) && !j.ended })
		})
		switch {
		case !c.has(startsLate):
			jobs = append(jobs, d.newJob(c))
		case free < 0:
			d.postponed = append(d.postponed, c)
		default:
			j := d.newJob(c)
			j.plan.User = d.layout.Users[free]
			jobs = append(jobs, j)
		}
	}
	return jobs
}

func (d *driver) job(name string) *job {
	i := slices.IndexFunc(d.jobs, func(j *job) bool { return j.plan.Name == name })
	if i < 0 {
		return nil
	}
	return d.jobs[i]
}

// obstacle is a job that another has to wait for.
type obstacle struct {
	job   *job
	cause string // a regular expression for the explanation of the wait
}

// submit creates a job's account and submits the job. If it is to wait for other jobs, submit starts
// those first, asks why it waits, and lets them end.
func (d *driver) submit(j *job) error {
	const maxJobs = 2 // enough for the components of a heterogeneous job
	if j.combination.has(limited) {
		j.plan.MaxJobs = maxJobs
	}
	if err := d.addAccount(&j.plan); err != nil {
		return err
	}
	var obstacles []obstacle
	if j.combination.has(dependent) {
		before := d.newServant(1, ordinary("cpus"))
		if err := d.submit(before); err != nil {
			return err
		}
		j.extra = append(j.extra, fmt.Sprintf("--dependency=afterok:$(squeue -h -n %s -o %%i)", before.plan.Name))
		j.plan.After = before.plan.Name
		obstacles = append(obstacles, obstacle{before, "Dependency"})
	}
	if j.combination.has(limited) {
		holder := d.newServant(maxJobs, ordinary("cpus"), "--cpus-per-task=1")
		holder.plan.Components[0] = component(1, check.Resources{})
		holder.plan.MaxJobs = maxJobs
		holder.plan.User = j.plan.User
		holder.plan.Account = j.plan.Account
		if err := d.enqueue(holder); err != nil {
			return err
		}
		if d.awaitStarts(roundPatience, holder) {
			obstacles = append(obstacles, obstacle{holder, "AssocGrpJobsLimit"})
		} else if err := d.release(holder); err != nil { // the cluster is full, so the limit is not the cause
			return err
		}
	}
	if err := d.enqueue(j); err != nil {
		return err
	}
	for i, o := range obstacles {
		if i == 0 && !j.ended {
			j.plan.WaitCause = o.cause
			if err := d.explain(j); err != nil {
				return err
			}
		}
		if err := d.release(o.job); err != nil {
			return err
		}
	}
	return nil
}

func (d *driver) addAccount(j *check.Job) error {
	limit := either(j.MaxJobs > 0, fmt.Sprint("GrpJobs=", j.MaxJobs), "")
	return d.admin("sacctmgr -i add account %[1]s Parent=%s %s\nsacctmgr -i add user %s account=%[1]s", j.Account, j.Team, limit, j.User)
}

// enqueue writes a job's program and runs the command that submits it.
func (d *driver) enqueue(j *job) error {
	var scripts []string
	for _, e := range j.combination {
		scripts = append(scripts, e.script)
	}
	if err := d.writeProgram(&j.plan, scripts...); err != nil {
		return err
	}
	j.plan.Submitted = time.Now()
	if j.combination.has(startsLate) { // in the next minute that leaves time for the submission
		j.plan.NotBefore = j.plan.Submitted.Add(time.Minute + 5*time.Second).Truncate(time.Minute)
	}
	j.command = j.combination[form].submit(j)
	if _, err := d.as(j.plan.User, "%s", j.command); err != nil {
		j.ended = true
		d.mu.Lock()
		defer d.mu.Unlock()
		d.run.Refusals[j.plan.Name] = err.Error()
	}
	return nil
}

// writeProgram writes program.sh for a job, with scripts that replace its hooks.
func (d *driver) writeProgram(j *check.Job, scripts ...string) error {
	variables := fmt.Sprintf("dir=%s name=%s state=%s nodes=%d\n", d.layout.Dir, j.Name, j.State, j.Components[0].Nodes)
	return d.write("programs/"+j.Name, variables+programText+strings.Join(scripts, "\n")+"\nmain\n")
}

// options returns the options of a job, without those of the dimensions in omit.
func (j *job) options(omit ...int) string {
	words := []string{"--job-name=" + j.plan.Name, "--account=" + j.plan.Account}
	if j.plan.Tasks > 1 {
		words = append(words, fmt.Sprintf("--array=0-%d", j.plan.Tasks-1))
	}
	for i, e := range j.combination {
		if e.options != "" && !slices.Contains(omit, i) && !slices.Contains(words, e.options) {
			words = append(words, e.options)
		}
	}
	return strings.Join(append(words, j.extra...), " ")
}

func (j *job) script() string {
	launch := j.combination[form].launch
	if options := j.combination[program].stepOptions; options != "" && j.combination.has(hasSteps) {
		launch += " " + options
	}
	return launch + " bash $dir/programs/" + j.plan.Name + ` \$SLURM_RESTART_COUNT`
}

func (j *job) output() string { return "--open-mode=append --output=" + j.plan.Name + ".out" }

func sbatch(j *job) string {
	return fmt.Sprintf(`sbatch %s %s --wrap "%s"`, j.options(), j.output(), j.script())
}

func sbatchComponents(j *job) string {
	return fmt.Sprintf(`sbatch %s %s : %s --wrap "%s"`, j.options(), j.output(), j.options(resource), j.script())
}

func scrontab(j *job) string {
	return fmt.Sprintf("scrontab <<END\n#SCRON %s %s --chdir=$PWD\n%d * * * * %s\nEND", j.options(), j.output(), j.plan.NotBefore.UTC().Minute(), j.script())
}

// srun leaves srun running, as in a terminal, and returns once the job is in the queue.
func srun(j *job) string {
	return fmt.Sprintf(`srun -K %s bash $dir/programs/%[2]s </dev/null &>%[2]s.out &
until squeue -h -t all -n %[2]s | grep -q .; do kill -0 $! || { cat %[2]s.out; exit 1; }; sleep 0.2; done`, j.options(), j.plan.Name)
}

// release lets a job's program end.
func (d *driver) release(j *job) error {
	j.released = true
	return d.write("gates/"+j.plan.Name, "")
}

// hasStarted reports whether the programs of all tasks of a job have started.
func (d *driver) hasStarted(j *job) bool {
	for task := range j.plan.Tasks {
		if !d.exists(fmt.Sprintf("marks/%s.%d.started", j.plan.Name, task)) {
			return false
		}
	}
	return true
}

func (d *driver) awaitStarts(limit time.Duration, jobs ...*job) bool {
	return d.await(limit, func() bool {
		return !slices.ContainsFunc(jobs, func(j *job) bool { return !j.ended && !d.hasStarted(j) })
	})
}

// awaitEnds waits until jobs have left the queue, or the time is up.
func (d *driver) awaitEnds(limit time.Duration, jobs []*job) (err error) {
	d.await(limit, func() bool {
		err = d.noteEnds()
		return err != nil || !slices.ContainsFunc(jobs, func(j *job) bool { return !j.ended })
	})
	return err
}

// noteEnds finds the jobs that have ended, and asks why the faulty ones did.
func (d *driver) noteEnds() error {
	queue, err := d.queue()
	if err != nil {
		return err
	}
	for _, j := range d.jobs {
		state, queued := queue[j.plan.Name]
		awaitsNextHour := j.combination.has(startsLate) && d.hasStarted(j) && state == "PENDING BeginTime"
		if j.ended || queued && !awaitsNextHour {
			continue
		}
		j.ended = true
		switch {
		case j.combination.has(startsLate):
			_, err = d.as(j.plan.User, "scrontab -r")
		case j.plan.EndCause != "":
			err = d.explain(j)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// explain records what muster why tells the owner of a job that is pending, or has ended in its planned state.
func (d *driver) explain(j *job) error {
	state := "PENDING"
	if j.ended {
		state = j.plan.State
	}
	text, err := d.as(j.plan.User, `id=$(squeue -h -r -t %s -n %s -o %%i | head -n 1)
[ -z "$id" ] || muster why $id 2>&1 || :`, state, j.plan.Name)
	if text == "" && j.ended {
		return err // it has ended otherwise, or the checker misses the explanation
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.run.Explanations = append(d.run.Explanations, check.Explanation{Job: j.plan.Name, Ended: j.ended, Text: cmp.Or(text, "the job does not wait")})
	return err
}
