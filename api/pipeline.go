package api

import (
	"muster/internal/taskset"
	"muster/job"
	"muster/job/pipeline"
)

// StagesQuery asks how some jobs, arrays or tasks stand.
type StagesQuery struct {
	Jobs []JobRef `wire:"1,since=2"`
	// Pipeline selects all jobs of their owners that dependencies and reruns connect with them.
	Pipeline bool `wire:"2,since=2"`
}

// StagesReply is the response to a StagesQuery.
type StagesReply struct {
	Stages []Stage `wire:"1,since=2"` // in the order of the query, or by ID for a pipeline
}

// Stage is a job, an array, one of its tasks, or a heterogeneous job.
type Stage struct {
	Job     JobRef           `wire:"1,since=2"`
	Name    string           `wire:"2,since=2"`
	IsArray bool             `wire:"3,since=2"` // and Job names all of it
	Outcome pipeline.Outcome `wire:"4,since=2"`
	// ExitStatus is the highest exit code of its failed jobs, which is 0 if a signal or the controller has ended them.
	ExitStatus uint32   `wire:"5,since=2"`
	After      []job.ID `wire:"6,since=2"` // in a pipeline, the stages that it depends on
	ReplacedBy job.ID   `wire:"7,since=2"` // with the outcome Replaced, its latest rerun
}

// RerunTerms says how a job that is submitted again fits into its pipeline.
type RerunTerms struct {
	// RerunOf is for job.Invocation. It is 0 if the cluster cannot store that yet.
	RerunOf job.ID `wire:"1,since=2"`
	// Unsuccessful holds the tasks that have failed or were canceled. A job outside an array is task 0.
	Unsuccessful *taskset.Set `wire:"2,since=2"`
	// Repeated is the part of Unsuccessful whose rerun has not failed, and RepeatedAs is one such rerun.
	Repeated   *taskset.Set `wire:"3,since=2"`
	RepeatedAs job.ID       `wire:"4,since=2"`
	// Waits holds the dependencies that still apply to those tasks that have any.
	Waits []TaskDependencies `wire:"5,since=2"`
}

// TaskDependencies holds the dependencies of some tasks. A job outside an array is task 0.
type TaskDependencies struct {
	Tasks  *taskset.Set     `wire:"1,since=2"`
	Deps   []job.Dependency `wire:"2,since=2"`
	AnyDep bool             `wire:"3,since=2"`
}

// ResumeRequest asks how the caller's jobs behind Original can continue, now that it has been submitted again as Rerun.
type ResumeRequest struct {
	Original job.ID `wire:"1,since=2"`
	Rerun    job.ID `wire:"2,since=2"`
}

// ResumePlan is the response to a ResumeRequest. The caller carries it out in order.
type ResumePlan struct {
	Steps []ResumeStep `wire:"1,since=2"`
}

// ResumeStep is a pipeline.Change.
type ResumeStep struct {
	Job       job.ID           `wire:"1,since=2"`
	IsArray   bool             `wire:"2,since=2"`
	IsPending bool             `wire:"3,since=2"` // otherwise it was canceled
	New       TaskDependencies `wire:"4,since=2"`
	As        job.ID           `wire:"5,since=2"`
	Obstacle  string           `wire:"6,since=2"` // a clause such as "job 12 failed"
}

// WhyPipeline is the place of a job among the jobs that dependencies connect.
type WhyPipeline struct {
	// Cause is set if the job can never start, or was canceled, because of a dependency. If that holds for only some of an
	// array's pending tasks, SomeTasks lists them.
	Cause     *DependencyCause `wire:"1,since=2"`
	SomeTasks string           `wire:"2,since=2"`
	// Awaited is the job at the start of the chain that a pending job waits for, if other jobs are in between.
	Awaited        job.ID `wire:"3,since=2"`
	AwaitedPending bool   `wire:"4,since=2"`

	Waiting JobSample `wire:"5,since=2"` // its owner's jobs that wait for it, directly or not, and can still start
	Blocked JobSample `wire:"6,since=2"` // those that can never start because of it
	Dropped JobSample `wire:"7,since=2"` // those that were canceled because of it
	RerunAs job.ID    `wire:"8,since=2"` // its latest rerun
	// IsReplaced is set if all that has failed in it has a rerun.
	IsReplaced bool      `wire:"9,since=2"`
	Failed     JobSample `wire:"10,since=2"` // the jobs behind it that have failed by themselves, and have no rerun
}

// JobSample counts jobs, and names the first few.
type JobSample struct {
	Count uint32   `wire:"1,since=2"`
	First []job.ID `wire:"2,since=2"`
}

// DependencyCause is a pipeline.Cause, as far as the caller may know it.
type DependencyCause struct {
	Root      job.ID         `wire:"1,since=2"` // 0 if it is unknown or private
	Kind      job.DependKind `wire:"2,since=2"`
	Via       job.ID         `wire:"3,since=2"`
	Links     uint32         `wire:"4,since=2"`
	State     job.State      `wire:"5,since=2"` // of Root, or of one of Tasks
	HasFailed bool           `wire:"6,since=2"`
	Tasks     string         `wire:"7,since=2"`  // the failed tasks, if Root is an array
	IsOwn     bool           `wire:"8,since=2"`  // the caller owns Root
	RerunAs   job.ID         `wire:"9,since=2"`  // the latest rerun of Root
	Sentence  string         `wire:"10,since=2"` // of Root's explanation; may be empty
	IsPlural  bool           `wire:"11,since=2"` // Tasks are several
}
