package rest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/test/framework/poll"
)

func submitJob(c *client, submission v1.JobSubmission) string {
	c.t.Helper()
	return must(c.api().Submit(c.t.Context(), submission))(c.t).ID
}

func TestJobSubmission_FailsAtOnceInAMistypedDirectory(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	id := submitJob(s.admin, v1.JobSubmission{Script: "#!/bin/sh\n", WorkingDirectory: s.dir + "/typo"})
	s.admin.awaitState(id, "FAILED")
	if why := s.admin.run("muster", "why", id); !strings.Contains(why, "/typo") || s.admin.getJob(id).Restarts > 3 {
		t.Errorf("after %d restarts, muster why says:\n%s", s.admin.getJob(id).Restarts, why)
	}
}

func TestJobSubmission(t *testing.T) {
	t.Parallel()
	s := newSite(t, "[timers]\nmin_job_age = \"2s\"\n")
	user := s.admin
	if choices := get[pages.SubmitChoices](user, "/api/v1/ui/submit-choices"); choices.Home == "" || len(choices.Partitions) != 1 {
		t.Errorf("got choices %+v, want a home directory and a partition", choices)
	}

	submission := v1.JobSubmission{
		Script: "#!/bin/sh\n#SBATCH -J script -t 5 -o out\nsrun sh -c 'echo $SLURM_JOB_NAME $USER $GREETING'\n",
		Name:   "form", GPUsPerNode: new(2), MemoryPerNode: 100*v1.MiB + 1, WorkingDirectory: s.dir, Environment: map[string]string{"GREETING": "hello"},
	}
	var estimate v1.JobEstimate
	if err := json.Unmarshal(user.expect(http.StatusOK, http.MethodPost, "/api/v1/jobs/estimate", submission), &estimate); err != nil || estimate.Nodes == "" {
		t.Errorf("got estimate %+v and error %v", estimate, err)
	}
	id := submitJob(user, submission)
	for _, invalid := range []v1.JobSubmission{
		{Script: "hostname"},
		{Script: "#!/bin/sh\n", Environment: map[string]string{"A=B": "c"}},
		{Script: "#!/bin/sh\n", Options: []string{"--time=soon"}},
		{Script: "#!/bin/sh\n", Partition: "unknown"},
		{Script: "#!/bin/sh\n#SBATCH --test-only\n"},
	} {
		user.expect(http.StatusBadRequest, http.MethodPost, "/api/v1/jobs", invalid)
	}

	poll.UntilWithin(t, eventTimeout, "the job to leave the controller's memory", func() bool { return user.run("squeue", "-h", "-t", "all") == "" })
	list := collect(t, user.api().Jobs(t.Context(), v1.JobSearch{Text: "FORM", Mine: true}))
	if len(list) != 1 {
		t.Fatalf("got %+v, want one job", list)
	}
	if j := list[0]; j.ID != id || j.State != "COMPLETED" || j.GPUs != 2 || j.TimeLimit != 5*60 || j.Memory != 101*v1.MiB || j.CanRequeue {
		t.Errorf("got %+v", j)
	}
	output, err := os.ReadFile(filepath.Join(s.dir, "out"))
	if want := "form " + user.user + " hello"; strings.TrimSpace(string(output)) != want {
		t.Errorf("got output %q and error %v, want %q", output, err, want)
	}
}

func TestJobActions(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	user := s.admin
	running := user.sbatch("--wrap", "sleep 600")
	array := user.sbatch("--array=1-3", "--begin=now+1hour", "--wrap", "true")
	user.awaitState(running, "RUNNING")

	t.Run("stranger", func(t *testing.T) {
		stranger := s.stranger(t)
		for _, verb := range []string{"cancel", "hold", "release", "requeue"} {
			stranger.expect(http.StatusForbidden, http.MethodPost, "/api/v1/jobs/"+running+"/"+verb, nil)
		}
	})
	for _, step := range []struct {
		action string
		status int
		held   int // rows afterwards
	}{
		{array + "_2/hold", http.StatusNoContent, 1},
		{array + "/release", http.StatusNoContent, 0},
		{array + "/requeue", http.StatusConflict, 0},
		{array + "/cancel", http.StatusNoContent, 0},
		{array + "/cancel", http.StatusNoContent, 0}, // may be a retry
		{running + "/requeue", http.StatusNoContent, 0},
		{"999/cancel", http.StatusNotFound, 0},
		{"999/hold", http.StatusNotFound, 0},
		{"name/hold", http.StatusBadRequest, 0},
	} {
		user.expect(step.status, http.MethodPost, "/api/v1/jobs/"+step.action, nil)
		if list := get[pages.JobTable](user, "/api/v1/ui/jobs?reason=JobHeldAdmin"); list.Total != step.held {
			t.Errorf("after %s: got held jobs %+v, want %d", step.action, list.Jobs, step.held)
		}
	}
	user.awaitState(running, "PENDING")
}

func TestJobs_ChangesDoNotDisturbPaging(t *testing.T) {
	t.Parallel()
	user := newSite(t, "").admin
	for range 4 {
		user.sbatch("--hold", "--wrap", "sleep 600")
	}
	var got []string
	for j, err := range user.api().Jobs(t.Context(), v1.JobSearch{Limit: 2}) {
		got = append(got, fmt.Sprint(must(j, err)(t).ID, " ", j.Finished))
		if len(got) == 2 {
			user.run("scontrol", "release", "2,3")
			user.run("scancel", "1", "4")
		}
	}
	if want := []string{"4 false", "3 false", "2 false", "1 true"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for event, err := range user.api().Events(t.Context(), v1.EventFilter{Types: []string{v1.EventJobEnded}}) {
		if code := must(event, err)(t).Job.ExitCode; code != nil {
			t.Errorf("a job that never started has the exit code %d", *code)
		}
		break
	}
}
