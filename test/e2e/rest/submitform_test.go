package rest

import (
	"encoding/json"
	"net/http"
	"slices"
	"testing"

	"muster/api/pages"
	v1 "muster/api/v1"
)

func TestPreview_OnlyOverridesReplaceOtherSpellings(t *testing.T) {
	t.Parallel()
	owner := newSite(t, "").admin
	expect := func(path string, body any, want ...pages.GRESPreview) {
		t.Helper()
		var got pages.SubmitPreview
		err := json.Unmarshal(owner.expect(http.StatusOK, http.MethodPost, "/api/v1/ui/jobs/"+path, body), &got)
		if err != nil || (got.Problem != "") != (want == nil) || want != nil && !slices.Equal(got.Components[0].GRES, want) {
			t.Errorf("%+v: got %+v, %v; want %+v", body, got, err, want)
		}
	}
	const script = "#!/bin/sh\n#SBATCH --gpus=2\ntrue\n"
	total, perNode := pages.GRESPreview{Name: "gpu", Count: 2, Per: "job"}, pages.GRESPreview{Name: "gpu", Count: 1, Per: "node"}
	one := v1.JobOverrides{GPUsPerNode: new(1)}
	expect("preview", v1.JobSubmission{Script: script, GPUsPerNode: new(1)}, total, perNode)
	expect("preview", v1.JobSubmission{Script: script, Overrides: one}, perNode)
	expect("preview", v1.JobSubmission{Script: script, Overrides: v1.JobOverrides{Options: []string{"--mem=lots"}}})

	id := owner.sbatch("--hold", "--gpus=2", "--wrap=true")
	expect(id+"/rerun/preview", v1.JobRerun{}, total)
	expect(id+"/rerun/preview", v1.JobRerun{Overrides: one}, perNode)
}

func TestPipeline_IsPrivateWithItsJobs(t *testing.T) {
	t.Parallel()
	s := newSite(t, `private_data = ["jobs"]`)
	first := s.admin.sbatch("--wrap=false")
	second := s.admin.sbatch("-d", "afterok:"+first, "--kill-on-invalid-dep=yes", "--wrap=true")
	s.admin.awaitState(second, "CANCELLED")
	path := "/api/v1/ui/jobs/" + second + "/pipeline"
	got := get[pages.Pipeline](s.admin, path)
	if len(got.Rows) != 2 || got.Resume == nil || got.Resume.Reruns[0].ID != first || !slices.Equal(got.Resume.Canceled.First, []string{second}) {
		t.Errorf("got %+v with %+v", got, got.Resume)
	}
	s.stranger(t).expect(http.StatusNotFound, http.MethodGet, path, nil)
}
