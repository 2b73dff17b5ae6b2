package main

import (
	"log/slog"
	"strings"
	"testing"

	"muster/api"
	"muster/conf/settings"
	"muster/gres"
	"muster/internal/luaproc"
	"muster/job"
	"muster/slurm/submitfilter"
	"muster/test/framework/handlertest"
)

func TestTryPolicy(t *testing.T) {
	if _, err := luaproc.Find(""); err != nil {
		t.Skip(err)
	}
	script := settings.JobSubmitScript{Timeout: 60, Source: `
function slurm_job_submit(j)
	if j.gres and j.account ~= "ml" then
		slurm.log_user("no GPUs")
		return slurm.ESLURM_ACCESS_DENIED
	end
	if j.min_nodes == 8 then j.qos = "large"; j.qso = "large" end
	if j.name == "odd" then error("odd") end
end
slurm_job_modify = slurm_job_submit`}
	runner := submitfilter.NewRunner(submitfilter.Config{Log: slog.New(slog.DiscardHandler)})
	defer runner.Stop()
	record := func(id, array job.ID, name string, edit func(*job.Request)) api.JobRecord {
		r := api.JobRecord{ID: id, Name: name, Account: "phys", QOS: "normal", Partition: "main", Owner: api.JobOwner{User: "alice"}, Request: &job.Request{Name: name}}
		r.Array.JobID = array
		edit(r.Request)
		return r
	}
	nothing := func(*job.Request) {}
	jobs := []api.JobRecord{
		record(1, 0, "a", nothing),
		record(2, 0, "a", func(q *job.Request) { q.GRES.PerNode = gres.Spec{{Name: "gpu", Count: 1}} }),
		record(4, 3, "a", func(q *job.Request) { q.Size.MinNodes = 8 }),
		record(3, 3, "a", func(q *job.Request) { q.Size.MinNodes = 8 }), // same array
		record(5, 0, "odd", nothing),
	}
	var out strings.Builder
	err := writeTrial(&out, tryPolicy(t.Context(), runner, script, handlertest.New(t).Snapshot(), jobs))
	want := `2  alice  refused: no GPUs; Access/permission denied
3  alice  changed: qos (unset) -> large, qso (ignored)
5  alice  failed: job_submit.lua:8: odd
4 jobs: 1 unchanged, 1 changed, 1 refused, 1 failed
`
	if out.String() != want || err != nil {
		t.Errorf("%v\n%swant\n%s", err, &out, want)
	}
}
