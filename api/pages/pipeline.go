package pages

// Pipeline is the graph of the jobs that dependencies connect with one job. Its size does not depend on their number.
type Pipeline struct {
	StageCount int             `json:"stage_count" doc:"A job or an array counts once, together with its reruns."`
	IsActive   bool            `json:"active" doc:"Some jobs run or wait."`
	Rows       [][]StageGroup  `json:"rows" doc:"Each follows the rows that it depends on. There are none if the job is in no pipeline."`
	Resume     *PipelineResume `json:"resume,omitempty" doc:"Set if the caller can submit a failed stage again."`
}

// StageGroup is one stage or, in a wide or long pipeline, several with the same outcome.
type StageGroup struct {
	Jobs      JobSample `json:"jobs" doc:"For each stage, the job or rerun that decides its outcome. The first identifies the group."`
	Name      string    `json:"name,omitempty" doc:"Omitted if the names differ."`
	Outcome   string    `json:"outcome" enum:"waiting,running,succeeded,failed,never,skipped,replaced"`
	IsRerun   bool      `json:"rerun,omitempty" doc:"Set for a single stage that was submitted again."`
	IsCurrent bool      `json:"current,omitempty" doc:"This is the stage of the requested job."`
	After     []string  `json:"after" doc:"The groups in earlier rows that it depends on."`
}

// JobSample counts jobs, and names the first few.
type JobSample struct {
	Count int      `json:"count"`
	First []string `json:"first"`
}

// PipelineResume says which jobs to submit again so that a pipeline continues, and what that does to the jobs behind them.
type PipelineResume struct {
	Reruns      []StageRerun `json:"reruns" doc:"The first 100 failed stages that follow no other failed stage."`
	OtherFailed int          `json:"other_failed" doc:"The failed stages that are not among reruns."`
	Blocked     JobSample    `json:"blocked" doc:"Pending jobs that can never start because of them, and will wait for the new jobs."`
	Canceled    JobSample    `json:"canceled" doc:"Jobs that were canceled because of them, and will be submitted again."`
}

// StageRerun is a failed stage.
type StageRerun struct {
	ID        string `json:"id"`
	Name      string `json:"name"`
	Tasks     string `json:"tasks,omitempty" doc:"For an array, the tasks to run again, as in sbatch --array."`
	TaskCount int    `json:"task_count,omitempty"`
}
