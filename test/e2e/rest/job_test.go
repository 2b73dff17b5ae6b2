package rest

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	goclient "muster/api/client"
	v1 "muster/api/v1"
	"muster/test/framework/poll"
)

func TestJobPage(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	user := s.admin
	running := user.sbatch("-N4", "--gpus-per-node=2", "--time=60", "--wrap", "sleep 600")
	user.awaitState(running, "RUNNING")

	pending := user.sbatch("--gpus=1", "--time=10", "--array=1-3", "--wrap", "exit $((SLURM_ARRAY_TASK_ID == 2))")
	why := must(user.api().Why(t.Context(), pending))(t)
	if len(why.Blockers) != 1 || why.Blockers[0].ID != running || !strings.Contains(why.Text, why.Reasons[0].Detail) {
		t.Errorf("got explanation %+v, want job %s as the blocker", why, running)
	}
	if wait := why.LikelyWait; wait == nil || wait.Min < 20*60 || wait.Max < 50*60 {
		t.Errorf("got the likely wait %+v, want a range around the blocker's hour", wait)
	}

	var telemetry v1.JobTelemetry
	poll.UntilWithin(t, eventTimeout, "GPU readings", func() bool {
		telemetry = get[v1.JobTelemetry](user, "/api/v1/jobs/"+running+"/telemetry?node=n2")
		return len(telemetry.Points) > 0 && telemetry.Node.GPUs[0].Percent != nil
	})
	if len(telemetry.NodeNames) != 4 || telemetry.Node.Name != "n2" || len(telemetry.Node.GPUs) != 2 {
		t.Errorf("got nodes %v and %+v, want 4 nodes and the 2 GPUs of n2", telemetry.NodeNames, telemetry.Node)
	}

	user.run("scontrol", "requeuehold", running)
	user.awaitState(running, "PENDING")
	user.run("scancel", running)
	var kinds []string
	for _, milestone := range user.getJob(running).Timeline {
		kinds = append(kinds, milestone.Kind)
	}
	kinds = slices.DeleteFunc(kinds, func(kind string) bool { return kind == "eligible" })
	if want := []string{"submitted", "started", "requeued", "cancelled"}; !slices.Equal(kinds, want) {
		t.Errorf("got timeline %v, want %v", kinds, want)
	}

	whole := must(user.api().Wait(t.Context(), pending))(t)
	array := whole.Array
	if whole.ID != pending || whole.State != "FAILED" || fmt.Sprint(array.States) != "[{COMPLETED 2} {FAILED 1}]" {
		t.Errorf("the finished array is %+v with the states %v", whole.JobSummary, array.States)
	}
	if task := user.getJob(array.Tasks[0].ID); task.ID != pending+"_2" || fmt.Sprint(task.ArrayJobID) != pending {
		t.Errorf("the first listed task is %+v, want the failed task", task)
	}

	het := user.sbatch("--hold", "-n1", ":", "-n2", "--wrap", "true")
	if page := user.getJob(het + "+1"); len(page.Components) != 2 || page.ID != het+"+1" {
		t.Errorf("got %s with components %+v, want the second of two", page.ID, page.Components)
	}
	user.expect(http.StatusBadRequest, http.MethodGet, "/api/v1/jobs/1_[0-99999]", nil)
	user.expect(http.StatusNotFound, http.MethodGet, "/api/v1/jobs/999", nil)
}

func TestJobOutput(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	user := s.admin
	id := user.sbatch("--error=%x.err", "--job-name=train", "--wrap", "echo one; until [ -e proceed ]; do sleep 0.1; done; echo two; echo oops >&2")
	path := "/api/v1/jobs/" + id + "/output"
	poll.UntilWithin(t, eventTimeout, "output", func() bool { return get[v1.JobOutput](user, path).Text == "one\n" })

	first := user.follow(path+"/follow", "")("output")
	next := user.follow(path+"/follow", first.id)
	if err := os.WriteFile(filepath.Join(s.dir, "proceed"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	var text string
	for chunk := (v1.JobOutput{}); !chunk.Complete; text += chunk.Text {
		if err := json.Unmarshal([]byte(next("output").data), &chunk); err != nil {
			t.Fatal(err)
		}
	}
	if text != "two\n" {
		t.Errorf("the resumed stream gave %q, want the second line", text)
	}
	if got := get[v1.JobOutput](user, path+"?file=stderr&offset=1"); got.Text != "ops\n" {
		t.Errorf("got errors %+v", got)
	}

	if got := get[v1.JobOutputFileList](user, path+"/files"); got.Total != 2 || got.Items[1].Size != 5 || got.Default != "stdout" {
		t.Errorf("got files %+v, want stdout and stderr", got)
	}
	if got := get[v1.JobOutputMatchList](user, path+"/search?q=TW"); fmt.Sprint(got.Items) != "[{4 two}]" || got.NextCursor != "" || got.Size != 8 {
		t.Errorf("got matches %+v, want the second line", got)
	}
	if got := user.expect(http.StatusOK, http.MethodGet, path+"/download", nil); string(got) != "one\ntwo\n" {
		t.Errorf("downloaded %q", got)
	}

	var all strings.Builder
	for _, file := range collect(t, user.api().OutputFiles(t.Context(), id)) {
		if err := user.api().Output(t.Context(), id, &all, goclient.OutputOptions{File: file.Name}); err != nil {
			t.Error(err)
		}
	}
	if all.String() != "one\ntwo\noops\n" {
		t.Errorf("the files hold %q", &all)
	}
	jobPath := "/api/v1/jobs/" + id
	if got := get[v1.JobScript](user, jobPath+"/script"); !got.CanRerun || !strings.Contains(got.Script, "echo one") || !strings.HasPrefix(got.SubmitLine, "sbatch ") {
		t.Errorf("got the script %+v", got)
	}
	var again v1.SubmittedJob
	if err := json.Unmarshal(user.expect(http.StatusCreated, http.MethodPost, jobPath+"/rerun", v1.JobRerun{Script: "#!/bin/sh\necho $SLURM_JOB_NAME $PWD"}), &again); err != nil {
		t.Fatal(err)
	}
	poll.UntilWithin(t, eventTimeout, "the output of the new job", func() bool {
		return get[v1.JobOutput](user, "/api/v1/jobs/"+again.ID+"/output").Text == "train "+s.dir+"\n"
	})

	t.Run("another user", func(t *testing.T) {
		stranger := s.stranger(t)
		for _, suffix := range []string{"/output/files", "/output/search?q=one", "/output/download", "/script"} {
			stranger.expect(http.StatusForbidden, http.MethodGet, jobPath+suffix, nil)
		}
		stranger.expect(http.StatusForbidden, http.MethodPost, jobPath+"/rerun", v1.JobRerun{})
		// An operator may read a script, but must not run it with an operator's rights.
		theirs := "/api/v1/jobs/" + stranger.sbatch("--hold", "--wrap=true")
		if got := get[v1.JobScript](user, theirs+"/script"); got.CanRerun || got.Script == "" {
			t.Errorf("an operator got the script %+v, want to read it only", got)
		}
		user.expect(http.StatusBadRequest, http.MethodPost, theirs+"/rerun", v1.JobRerun{})
	})

	t.Run("link to a file of root", func(t *testing.T) {
		s.stranger(t).expect(http.StatusForbidden, http.MethodGet, path, nil)
		link := filepath.Join(s.dir, "train.err")
		err := errors.Join(os.WriteFile(filepath.Join(s.dir, "secret"), []byte("secret"), 0o640), os.Remove(link), os.Symlink("secret", link))
		if err != nil {
			t.Fatal(err)
		}
		user.expect(http.StatusForbidden, http.MethodGet, path+"?file=stderr", nil)
	})
}

func TestJobOutput_DownloadOfManyParts(t *testing.T) {
	t.Parallel()
	user := newSite(t, "").admin
	const lines = 500_000
	var want strings.Builder
	for i := range lines {
		fmt.Fprintln(&want, i+1)
	}
	path := "/api/v1/jobs/" + user.sbatch("--wrap", fmt.Sprint("seq ", lines)) + "/output"
	poll.UntilWithin(t, eventTimeout, "the whole output", func() bool { return int(get[v1.JobOutput](user, path).Size) == want.Len() })
	if got := user.expect(http.StatusOK, http.MethodGet, path+"/download", nil); string(got) != want.String() {
		t.Errorf("downloaded %d bytes that differ from the %d of the file", len(got), want.Len())
	}
}
