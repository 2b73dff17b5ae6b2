package rest

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	v1 "muster/api/v1"
)

func TestRerun_ResumesAPipelineOnceForEachKey(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	owner := s.admin
	array := owner.sbatch("--array=0-1", "--wrap", "echo task $SLURM_ARRAY_TASK_ID; test $SLURM_ARRAY_TASK_ID = 0 -o -e fixed")
	summary := owner.sbatch("--kill-on-invalid-dep=yes", "-d", "afterok:"+array, "--wrap", "true")
	owner.awaitState(summary, "CANCELLED")
	tasks := get[v1.List[v1.TaskOutput]](owner, "/api/v1/jobs/"+array+"/output/tasks").Items
	if len(tasks) != 2 || tasks[1].State != "FAILED" || tasks[1].LastLine != "task 1" {
		t.Errorf("the tasks are %+v", tasks)
	}
	if err := os.WriteFile(filepath.Join(s.dir, "fixed"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	path := "/api/v1/jobs/" + array + "/rerun"
	rerun := func() (submitted v1.SubmittedJob) {
		request := owner.newRequest(t.Context(), http.MethodPost, path, v1.JobRerun{Failed: true})
		request.Header.Set("Idempotency-Key", "once")
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if err := json.NewDecoder(response.Body).Decode(&submitted); err != nil || response.StatusCode != http.StatusCreated {
			t.Fatalf("status %s, %v", response.Status, err)
		}
		return submitted
	}
	first := rerun()
	if len(first.Resumed) != 1 || first.Resumed[0].ID != summary || first.Resumed[0].Action != v1.ResumeResubmitted {
		t.Fatalf("got %+v, want job %s resubmitted", first, summary)
	}
	if again := rerun(); again.ID != first.ID || len(again.Resumed) != 0 {
		t.Errorf("a retry has given %+v, want only job %s", again, first.ID)
	}
	owner.expect(http.StatusConflict, http.MethodPost, path, v1.JobRerun{Failed: true})
	owner.awaitState(first.Resumed[0].NewID, "COMPLETED")
}
