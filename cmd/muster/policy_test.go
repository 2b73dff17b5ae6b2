package main

import (
	"strings"
	"testing"

	"muster/api"
	"muster/conf/jobsubmit"
	"muster/gres"
	"muster/job"
)

func TestTryPolicy(t *testing.T) {
	p, err := jobsubmit.Parse(`
def job(j):
    if "gpu" in j.devices and j.account != "ml":
        refuse("no GPUs for " + j.account)
    if j.nodes > 4:
        j.qos = "large"
    if j.name == "odd":
        j.tasks // 0
`, 1000)
	if err != nil {
		t.Fatal(err)
	}
	record := func(id, array job.ID, name string, edit func(*job.Request)) api.JobRecord {
		r := api.JobRecord{ID: id, Name: name, Account: "phys", QOS: "normal", Partition: "main", Owner: api.JobOwner{User: "alice"}, Request: &job.Request{}}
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
	err = tryPolicy(p, jobs).write(&out)
	want := `2  alice  refused: no GPUs for phys
3  alice  changed: qos normal -> large
5  alice  failed: line 8: floored division by zero
4 jobs: 1 unchanged, 1 changed, 1 refused, 1 failed
`
	if out.String() != want || err != nil {
		t.Errorf("%v\n%swant\n%s", err, &out, want)
	}
}
