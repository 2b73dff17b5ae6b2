package why

import (
	"fmt"
	"slices"

	"muster/api"
	"muster/internal/english"
	"muster/job"
)

// DescribeCause returns a clause such as "job 12 failed".
func DescribeCause(c *api.DependencyCause) string {
	subject := fmt.Sprint("job ", c.Root)
	switch {
	case c.Root == 0:
		return "a job that it depends on did not end in the required state"
	case c.Tasks != "" && c.IsPlural:
		return fmt.Sprintf("tasks %s of array %d did not succeed", c.Tasks, c.Root)
	case c.Tasks != "":
		subject = fmt.Sprintf("task %s of array %d", c.Tasks, c.Root)
	}
	switch {
	case c.Kind == job.DependAfterNotOK:
		return subject + " succeeded, and afternotok required it to fail"
	case !c.HasFailed && c.Kind == job.DependAfterCorr:
		return subject + " had no successful task with the same index"
	case !c.HasFailed:
		return subject + " had not succeeded when the dependency was decided"
	case c.State == job.Failed:
		return subject + " failed"
	case c.State == job.Cancelled:
		return subject + " was canceled"
	}
	return subject + " ended as " + c.State.String()
}

// Remedy returns the sentence that says how a job can start despite a cause.
func Remedy(c *api.DependencyCause, jobID string) string {
	rerun := fmt.Sprint("muster rerun ", c.Root)
	if c.Tasks != "" && c.State == job.Cancelled {
		rerun += " --tasks=" + c.Tasks
	} else if c.Tasks != "" {
		rerun += " --failed"
	}
	switch {
	case c.Kind == job.DependAfterNotOK:
		return "It is not needed; cancel it with scancel " + jobID + "."
	case c.HasFailed && c.IsOwn && c.RerunAs == 0:
		return fmt.Sprintf("See muster why %d and remove the cause. Then %s submits that again, and resumes the jobs behind it.", c.Root, rerun)
	case c.RerunAs != 0:
		return fmt.Sprintf("Job %d has been submitted again as job %d, but job %s was not resumed. Its owner completes that with %s.", c.Root, c.RerunAs, jobID, rerun)
	}
	return "Give it another dependency with scontrol update job " + jobID + " Dependency=afterok:JOB, or none with Dependency=."
}

// notePipeline adds what a job waits for, and what waits for it.
func notePipeline(s *Summary, r *api.WhyReply) {
	p := r.Pipeline
	if p == nil {
		return
	}
	s.Evidence, s.NextSteps = slices.Clone(s.Evidence), slices.Clone(s.NextSteps)
	if p.Cause != nil {
		noteCause(s, r)
	}
	if p.Awaited != 0 {
		state := "has started"
		if p.AwaitedPending {
			state = "is pending"
		}
		s.Evidence = slices.Insert(s.Evidence, 0, fmt.Sprintf("Its chain of dependencies begins with job %d, which %s; see muster why %[1]d.", p.Awaited, state))
	}
	note := func(jobs api.JobSample, one, several string) {
		if jobs.Count > 0 {
			s.Evidence = append(s.Evidence, nameJobs(jobs)+" "+english.Choose(jobs.Count, one, several)+".")
		}
	}
	note(p.Waiting, "waits for it", "wait for it")
	note(p.Blocked, "can never start because of it", "can never start because of it")
	note(p.Dropped, "was canceled because of it", "were canceled because of it")
	note(p.Failed, "behind it has failed", "behind it have failed")
	if p.IsReplaced && r.Ended != nil {
		s.NextSteps = []string{fmt.Sprintf("Follow its rerun: muster why %d", p.RerunAs)}
	}
	if p.RerunAs != 0 {
		s.Evidence = append(s.Evidence, fmt.Sprintf("It has been submitted again as job %d.", p.RerunAs))
	}
	if p.Blocked.Count+p.Dropped.Count > 0 && p.RerunAs == 0 && r.State != job.Completed {
		s.NextSteps = append(s.NextSteps, "When you submit it again with muster rerun, the jobs behind it are resumed.")
	}
}

// noteCause makes a dependency that cannot be met the cause of a summary, unless it concerns only some tasks.
func noteCause(s *Summary, r *api.WhyReply) {
	c := r.Pipeline.Cause
	var evidence []string
	if c.Sentence != "" {
		evidence = append(evidence, c.Sentence)
	}
	if c.Links > 1 && c.Root != 0 {
		evidence = append(evidence, fmt.Sprintf("It depends on job %d through job %d.", c.Root, c.Via))
	}
	remedy := Remedy(c, r.Job)
	switch {
	case r.Pipeline.SomeTasks != "":
		blocked := fmt.Sprintf("Its tasks %s can never start, because %s.", r.Pipeline.SomeTasks, DescribeCause(c))
		s.Evidence, s.NextSteps = slices.Concat([]string{blocked}, evidence, s.Evidence), append(s.NextSteps, remedy)
	case r.State == job.Pending:
		*s = Summary{Cause: "never", Title: "Its dependency can never be met", Evidence: evidence, NextSteps: []string{remedy},
			Sentence: fmt.Sprintf("Job %s is pending and can never start, because %s.", r.Job, DescribeCause(c))}
	default:
		s.Sentence = fmt.Sprintf("Job %s was canceled, because %s.", r.Job, DescribeCause(c))
		s.Evidence, s.NextSteps = append(evidence, s.Evidence...), nil
		if c.HasFailed && c.IsOwn {
			s.NextSteps = []string{remedy}
		}
	}
}

// isBlockedByDependency reports whether the summary already says all there is about the start of a pending job.
func isBlockedByDependency(r *api.WhyReply) bool {
	return r.Pipeline != nil && r.Pipeline.Cause != nil && r.Pipeline.SomeTasks == ""
}

// nameJobs returns a subject such as "Jobs 4, 5 and 7 others".
func nameJobs(jobs api.JobSample) string {
	var names []string
	for _, id := range jobs.First {
		names = append(names, id.String())
	}
	if more := int(jobs.Count) - len(names); more > 0 {
		names = append(names, english.Count(more, "other"))
	}
	return english.Choose(jobs.Count, "Job ", "Jobs ") + english.List(names)
}
