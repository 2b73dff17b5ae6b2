package sbatch

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/internal/english"
	"muster/internal/taskset"
	"muster/job"
	"muster/slurm"
)

// Rerun submits a job again as if its sbatch command were repeated with the stored script, in the original
// directory and environment. The first fields hold the changes.
type Rerun struct {
	Script  []byte   // replaces the script, unless it is empty
	Options []string // replaces job.Invocation.Options, unless it is nil
	More    []string // arguments of sbatch that override those of every component
	Failed  bool     // run only the failed tasks of an array
	Tasks   string   // run only these tasks, as in --array
	Force   bool     // run although the original may still be running on a silent node, or the new job cannot start
	// GPUs changes the GPUs of every component.
	GPUs GPUChoice
	// LeavesDependents keeps the new job from taking the place of an original that did not succeed.
	LeavesDependents bool
	// Replaces drops the options that More gives again, which would pile up over a series of changes.
	Replaces bool
	// Snapshots checks the original's snapshot, or takes a new one if More has --snapshot. It is nil in a server.
	Snapshots *Snapshots

	// These fields are as in Remote.
	SubmitLine  string
	UID         uint32
	Now         time.Time
	SiteOptions func() []api.SiteOption

	planned *api.TaskDependencies // replaces the original's dependencies, for a step of Resume
}

// CheckRerun returns why the caller cannot submit a job again, or nil.
func CheckRerun(original *api.Original) error {
	switch {
	case !original.IsOwn: // the script and the environment would run with the caller's rights
		return fmt.Errorf("only the owner of job %s can submit it again", original.Job)
	case original.Request.IsReplica():
		return fmt.Errorf("job %s is a replica of a service; add replicas with muster service scale", original.Job)
	case original.Request.Invocation == nil:
		return fmt.Errorf("job %s cannot be submitted again, because it did not come from sbatch or the REST API of this cluster", original.Job)
	case len(original.Script) == 0:
		return fmt.Errorf("the script of job %s is no longer stored; submit it with sbatch", original.Job)
	}
	return nil
}

// RerunNotes says what a new job would not inherit from a job that passes CheckRerun.
func RerunNotes(original *api.Original) []string {
	var notes []string
	if original.WasUpdated {
		notes = append(notes, fmt.Sprintf("job %s was changed after its submission, for example with scontrol update; the new job gets the options as submitted", original.Job))
	}
	if original.LacksEnvironment {
		notes = append(notes, fmt.Sprintf("the environment of job %s is no longer stored; with the option --get-user-env, the new job gets your login environment instead", original.Job))
	}
	if original.Request.Invocation.IgnoreDirectives {
		notes = append(notes, fmt.Sprintf("#SBATCH lines have no effect, because job %s came from Slurm's REST API", original.Job))
	}
	return notes
}

// Request returns the request for the new job, with warnings for the user.
func (r *Rerun) Request(original *api.Original) (*api.SubmitRequest, []string, error) {
	if err := CheckRerun(original); err != nil {
		return nil, nil, err
	}
	tasks, err := r.selectTasks(original)
	if err != nil {
		return nil, nil, err
	}
	remote := r.remote(original)
	if tasks != "" {
		isArrayOption := func(option string) bool { return strings.HasPrefix(option, "--array=") }
		if slices.ContainsFunc(r.More, func(arg string) bool { return strings.HasPrefix(arg, "--arr") || strings.HasPrefix(arg, "-a") }) {
			return nil, nil, errors.New("--array conflicts with the selected tasks; remove one of them")
		}
		remote.Options[0] = append(slices.DeleteFunc(remote.Options[0], isArrayOption), "--array="+tasks)
	}
	request, warnings, err := remote.Request()
	if err != nil {
		return nil, nil, err
	}
	if !r.Force && !request.TestOnly {
		if err := checkOverlap(original, tasks); err != nil {
			return nil, nil, err
		}
	}
	first := &request.Jobs[0]
	if original.LacksEnvironment && !first.Request.Batch.GetUserEnv {
		return nil, nil, fmt.Errorf("the environment of job %s is no longer stored; add the option --get-user-env to use your login environment", original.Job)
	}
	exportWarnings, err := checkExport(original, &first.Request.Batch)
	if err != nil {
		return nil, nil, err
	}
	for i := range request.Jobs {
		request.Jobs[i].Request.Batch.Rlimits = original.Request.Batch.Rlimits
	}
	wasPartial := original.Array.Bounds != nil && original.Array.Bounds.Submitted > 0
	if tasks != "" || wasPartial && slices.Contains(original.Request.Invocation.Options, "--array="+first.Array) {
		first.Bounds = original.Array.Bounds
	}
	pipelineWarnings, err := r.placeInPipeline(original, request, tasks)
	if err != nil {
		return nil, nil, err
	}
	snapshotNotes, err := r.attachSnapshot(original, remote, request)
	if err != nil {
		return nil, nil, err
	}
	warnings = slices.Concat(warnings, exportWarnings, pipelineWarnings, snapshotNotes, RerunNotes(original))
	if first.Hold && !slices.Contains(r.More, "--hold") && !slices.Contains(r.More, "-H") {
		warnings = append(warnings, "the new job is held, because it has the option --hold; start it with scontrol release")
	}
	if r.Failed && original.Unfinished > 0 {
		warnings = append(warnings, fmt.Sprintf("array %s has %s, which the new array does not include", original.Job, english.Count(original.Unfinished, "unfinished task")))
	}
	return request, warnings, nil
}

// checkOverlap fails if the job, or one of the selected tasks, may still be running. tasks is a result of selectTasks.
func checkOverlap(original *api.Original, tasks string) error {
	if original.SilentNodes == "" {
		return nil
	}
	subject := "job " + original.Job
	if original.Array.JobID != 0 && original.Array.Task == job.NoTask {
		running := original.SilentTasks
		if tasks != "" {
			selected, err := slurm.ParseArray(tasks, slurm.MaxArrayIndex+1)
			if err != nil {
				return err
			}
			running = running.Intersect(selected.Tasks)
		}
		if running.Empty() {
			return nil
		}
		subject += "_[" + english.Clip(slurm.FormatTasks(running), 80) + "]"
	}
	return fmt.Errorf("%s may still be running, because the controllers have lost contact with %s, and a new job could write the same files; "+
		"wait until contact is back or an administrator has set State=FENCED there, or use muster rerun --force if you know that the job has stopped",
		subject, english.Clip(original.SilentNodes, 80))
}

// checkExport reports a new --export that asks for variables which the original's --export left out.
func checkExport(original *api.Original, batch *job.Batch) (warnings []string, err error) {
	before, errBefore := slurm.ParseExport(original.Request.Batch.Export)
	after, errAfter := slurm.ParseExport(batch.Export)
	if err := errors.Join(errBefore, errAfter); err != nil || before.All {
		return nil, err
	}
	cause := fmt.Sprintf("job %s was submitted with --export=%.80s, so your other variables were not stored", original.Job, original.Request.Batch.Export)
	isNew := func(item string) bool { return !strings.Contains(item, "=") && !slices.Contains(before.Named, item) }
	switch {
	case after.All && !batch.GetUserEnv:
		return nil, errors.New(cause + "; add the option --get-user-env to use your login environment")
	case after.All, slices.ContainsFunc(after.Named, isNew):
		return []string{cause + "; the new job gets them only from your login environment"}, nil
	}
	return nil, nil
}

// selectTasks returns the --array for a part of an array, or "" to repeat the whole job.
func (r *Rerun) selectTasks(original *api.Original) (string, error) {
	array := &original.Array
	var tasks *taskset.Set
	throttle := array.Throttle
	switch {
	case r.Failed && r.Tasks != "":
		return "", errors.New("select either the failed tasks or a list of tasks")
	case (r.Failed || r.Tasks != "") && (array.JobID == 0 || array.Task != job.NoTask):
		return "", fmt.Errorf("job %s is not an array, so it has no tasks to select", original.Job)
	case r.Failed && original.Failed.Empty():
		return "", fmt.Errorf("array %s has no failed tasks", original.Job)
	case r.Failed && original.Terms != nil && !original.Failed.Without(original.Terms.Repeated).Empty():
		tasks = original.Failed.Without(original.Terms.Repeated)
	case r.Failed:
		tasks = original.Failed
	case r.Tasks != "":
		parsed, err := slurm.ParseArray(r.Tasks, slurm.MaxArrayIndex+1)
		if err != nil {
			return "", fmt.Errorf("invalid tasks %.80q: use the form of --array, such as 3,7-9", r.Tasks)
		}
		tasks = parsed.Tasks
		if unknown := tasks.Without(original.Tasks); !unknown.Empty() {
			return "", fmt.Errorf("array %s has no task %d; its tasks are %s", original.Job, unknown.Next(0), english.Clip(slurm.FormatTasks(original.Tasks), 80))
		}
		if strings.Contains(r.Tasks, "%") {
			throttle = parsed.Limit
		}
	case array.JobID != 0 && array.Task != job.NoTask:
		tasks = taskset.Of(int(array.Task))
	default:
		return "", nil
	}
	if throttle > 0 {
		return fmt.Sprintf("%s%%%d", slurm.FormatTasks(tasks), throttle), nil
	}
	return slurm.FormatTasks(tasks), nil
}

func (r *Rerun) remote(original *api.Original) *Remote {
	q := original.Request
	environment := slurm.SplitEnvironment(original.Environment)
	remote := &Remote{
		Script: r.Script, Options: [][]string{nil}, Independent: q.Invocation.Independent, IgnoreDirectives: q.Invocation.IgnoreDirectives,
		Environment: environment[:min(int(q.Invocation.Exported), len(environment))], Dir: q.Batch.SubmitDir, DefaultName: q.Name,
		SubmitLine: r.SubmitLine, UID: r.UID, Now: r.Now, SiteOptions: r.SiteOptions, original: q, Overrides: r.More, GPUs: r.GPUs, replaces: r.Replaces,
	}
	if len(r.Script) == 0 {
		remote.Script = original.Script
	}
	if q.Batch.Command != "" || len(q.Batch.Args) > 0 {
		remote.Argv = append([]string{q.Batch.Command}, q.Batch.Args...)
	}
	options := r.Options
	if options == nil {
		options = q.Invocation.Options
	}
	for _, option := range options {
		if option == componentSeparator {
			remote.Options = append(remote.Options, nil)
		} else {
			remote.Options[len(remote.Options)-1] = append(remote.Options[len(remote.Options)-1], option)
		}
	}
	return remote
}
