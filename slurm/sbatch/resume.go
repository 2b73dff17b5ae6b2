package sbatch

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	v1 "muster/api/v1"
	"muster/internal/english"
	"muster/internal/taskset"
	"muster/job"
	"muster/slurm"
)

// placeInPipeline gives the new job the dependencies that still apply to the original, and lets it take the original's place if
// that did not succeed. tasks is a result of selectTasks.
func (r *Rerun) placeInPipeline(original *api.Original, request *api.SubmitRequest, tasks string) (warnings []string, err error) {
	terms := original.Terms
	if terms == nil {
		return nil, nil
	}
	selected, err := selection(original, tasks)
	if err != nil {
		return nil, err
	}
	request.RefuseImpossible = !r.Force
	request.RefuseBlocked = !r.Force && r.planned == nil // for each job of a chain, that would take quadratic time
	if r.takesPlace(original, request, selected) {
		request.Jobs[0].Request.Invocation.RerunOf = terms.RerunOf // only the first component has an invocation
		request.RefuseRepeated = !r.Force && r.planned == nil && !r.hasChanges()
	}
	if repeated := selected.Intersect(terms.Repeated); !repeated.Empty() {
		subject := "job " + original.Job
		if original.Array.JobID != 0 {
			subject = fmt.Sprintf("job %d_[%s]", original.Array.JobID, slurm.AbbreviateIndices(repeated))
		}
		warnings = append(warnings, fmt.Sprintf("%s now runs once more, in addition to its earlier rerun in job %d", subject, terms.RepeatedAs))
	}
	asSubmitted, wait := request.Jobs[0].Dependency, r.planned
	if r.changesDependency(original, asSubmitted) {
		return warnings, nil
	}
	if wait == nil {
		if wait, err = commonWait(terms.Waits, selected); err != nil {
			return nil, err
		}
	}
	for i := range request.Jobs {
		request.Jobs[i].Dependency = formatWait(wait, asSubmitted)
	}
	return warnings, nil
}

// selection returns the tasks that a result of selectTasks stands for. A job outside an array is task 0.
func selection(original *api.Original, tasks string) (*taskset.Set, error) {
	switch {
	case original.Array.JobID == 0:
		return taskset.Of(0), nil
	case tasks == "":
		return original.Tasks, nil
	}
	parsed, err := slurm.ParseArray(tasks, slurm.MaxArrayIndex+1)
	return parsed.Tasks, err
}

// takesPlace reports whether the jobs that wait for the original are to wait for the new job instead.
func (r *Rerun) takesPlace(original *api.Original, request *api.SubmitRequest, selected *taskset.Set) bool {
	return original.Terms != nil && !r.LeavesDependents && !request.TestOnly && selected.Overlaps(original.Terms.Unsuccessful)
}

func (r *Rerun) hasChanges() bool {
	return len(r.Script) > 0 || r.Options != nil || len(r.More) > 0 || r.GPUs != GPUChoice{}
}

// changesDependency reports whether the changes of r have led to a --dependency other than the original's.
func (r *Rerun) changesDependency(original *api.Original, dependency string) bool {
	if !r.hasChanges() {
		return false
	}
	unchanged := Rerun{UID: r.UID, Now: r.Now, SiteOptions: r.SiteOptions}
	request, _, err := unchanged.remote(original).Request()
	return err != nil || request.Jobs[0].Dependency != dependency
}

// commonWait returns the dependencies that all selected tasks have, which may be none.
func commonWait(waits []api.TaskDependencies, selected *taskset.Set) (*api.TaskDependencies, error) {
	for i := range waits {
		if w := &waits[i]; w.Tasks.Overlaps(selected) {
			if !selected.Without(w.Tasks).Empty() {
				return nil, fmt.Errorf("tasks %s wait for other jobs than the rest; submit them separately, or give a --dependency",
					english.Clip(slurm.FormatTasks(w.Tasks.Intersect(selected)), 80))
			}
			return w, nil
		}
	}
	return new(api.TaskDependencies), nil
}

// formatWait returns the --dependency for a wait. A singleton of the original submission applies to the new job anew.
func formatWait(w *api.TaskDependencies, asSubmitted string) string {
	isSingleton := func(d job.Dependency) bool { return d.Kind == job.DependSingleton }
	deps := w.Deps
	if before, _, _ := slurm.ParseDependency(asSubmitted); slices.ContainsFunc(before, isSingleton) && !slices.ContainsFunc(deps, isSingleton) {
		deps = append(slices.Clip(deps), job.Dependency{Kind: job.DependSingleton})
	}
	return strings.ReplaceAll(slurm.FormatDependency(deps, w.AnyDep, nil), "(unfulfilled)", "")
}

// Cluster makes the calls of Resume as the owner of the jobs.
type Cluster struct {
	Plan     func(*api.ResumeRequest, *api.ResumePlan) error
	Original func(*api.OriginalRequest, *api.Original) error
	Submit   func(*api.SubmitRequest, *api.SubmitReply) error
	Update   func(*api.UpdateRequest, *api.ChangeReply) error
	// Progress, unless it is nil, is told how many of the jobs are done.
	Progress func(done, total int)
}

// Resume lets the owner's jobs behind the original continue with the job that r's request has become, if that takes its place.
// It returns what it has done, also with an error.
func (r *Rerun) Resume(cluster Cluster, original *api.Original, request *api.SubmitRequest, rerun job.ID) ([]v1.ResumedJob, error) {
	selected, err := selection(original, request.Jobs[0].Array)
	if original.Array.JobID != 0 && request.Jobs[0].Array == "" || err != nil || !r.takesPlace(original, request, selected) {
		return nil, err
	}
	ref, err := slurm.ParseOneJobRef(original.Job)
	if err != nil {
		return nil, err
	}
	var plan api.ResumePlan
	if err := cluster.Plan(&api.ResumeRequest{Original: ref.ID, Rerun: rerun}, &plan); err != nil {
		return nil, err
	}
	run := &resumption{Rerun: r, cluster: cluster, ids: map[job.ID]job.ID{}}
	for i := range plan.Steps {
		if cluster.Progress != nil {
			cluster.Progress(len(run.done), len(plan.Steps))
		}
		if err := run.take(&plan.Steps[i]); err != nil {
			return run.done, err
		}
	}
	err = run.flush()
	return run.done, err
}

// resumption carries out a plan.
type resumption struct {
	*Rerun
	cluster Cluster
	ids     map[job.ID]job.ID // the real ID for each api.ResumeStep.As; 0 if the submission has failed
	moves   []v1.ResumedJob   // not made yet; all have the same dependency
	done    []v1.ResumedJob
}

func (r *resumption) take(step *api.ResumeStep) error {
	result := v1.ResumedJob{ID: step.Job.String(), Action: v1.ResumeLeft, Problem: step.Obstacle}
	if step.IsArray {
		result.ID += "_[" + slurm.FormatIndices(step.New.Tasks) + "]"
	}
	for i, d := range step.New.Deps {
		if id, isPlanned := r.ids[d.On]; isPlanned && id == 0 {
			result.Problem = "a job that it depends on could not be submitted again"
			step.IsPending, r.ids[step.As], step.As = false, 0, 0
		} else if isPlanned {
			step.New.Deps[i].On = id
		}
	}
	delete(r.ids, 0)
	switch {
	case step.IsPending:
		result.Action, result.Dependency = v1.ResumeMoved, formatWait(&step.New, "")
		if len(r.moves) == api.JobsInPart || len(r.moves) > 0 && r.moves[0].Dependency != result.Dependency {
			if err := r.flush(); err != nil {
				return err
			}
		}
		r.moves = append(r.moves, result)
		return nil
	case step.As != 0:
		if err := r.flush(); err != nil { // otherwise the new job might depend on one that still cannot start
			return err
		}
		if err := r.resubmit(step, &result); isRefusal(err) {
			result.Problem = err.Error()
		} else if err != nil {
			return fmt.Errorf("submit job %s again: %w", result.ID, err)
		}
	}
	r.done = append(r.done, result)
	return nil
}

// isRefusal reports whether an error concerns only one job, so that the others can go on.
func isRefusal(err error) bool {
	rejection, ok := errors.AsType[*api.Error](err)
	return ok && !rejection.IsRetryable() && !rejection.MayBeApplied
}

func (r *resumption) resubmit(step *api.ResumeStep, result *v1.ResumedJob) error {
	r.ids[step.As] = 0
	var original api.Original
	if err := r.cluster.Original(&api.OriginalRequest{Job: api.JobRef{ID: step.Job}, ForRerun: true, IsPlanned: true}, &original); err != nil {
		return err
	}
	again := &Rerun{SubmitLine: r.SubmitLine, UID: r.UID, Now: r.Now, SiteOptions: r.SiteOptions, Snapshots: r.Snapshots, planned: &step.New}
	if step.IsArray {
		again.Tasks = slurm.FormatTasks(step.New.Tasks)
	}
	request, _, err := again.Request(&original)
	if err != nil {
		return api.Invalid(err.Error())
	}
	var reply api.SubmitReply
	if err := r.cluster.Submit(request, &reply); err != nil {
		return err
	}
	r.ids[step.As] = reply.Jobs[0]
	result.Action, result.NewID, result.Dependency = v1.ResumeResubmitted, strconv.FormatUint(uint64(reply.Jobs[0]), 10), request.Jobs[0].Dependency
	return nil
}

// flush makes the moves that have been collected.
func (r *resumption) flush() error {
	moves := r.moves
	if r.moves = nil; len(moves) == 0 {
		return nil
	}
	var ids []string
	for _, m := range moves {
		ids = append(ids, m.ID)
	}
	var reply api.ChangeReply
	pairs := []api.Pair{{Name: "JobId", Value: strings.Join(ids, ",")}, {Name: "Dependency", Value: moves[0].Dependency}}
	err := r.cluster.Update(&api.UpdateRequest{Action: "update", Pairs: pairs}, &reply)
	if err != nil && !isRefusal(err) {
		return fmt.Errorf("change the dependency of job %s: %w", ids[0], err)
	}
	problems := map[string]string{}
	for _, f := range reply.Failures {
		if !f.Succeeded {
			problems[arrayOf(f.Target)] = f.Text
		}
	}
	for _, m := range moves {
		problem := cmp.Or(problems[arrayOf(m.ID)], problems[""])
		if err != nil {
			problem = err.Error()
		}
		if problem != "" {
			m.Action, m.Problem, m.Dependency = v1.ResumeLeft, problem, ""
		}
		r.done = append(r.done, m)
	}
	return nil
}

// arrayOf returns a job ID without its tasks.
func arrayOf(id string) string {
	array, _, _ := strings.Cut(id, "_")
	return array
}
