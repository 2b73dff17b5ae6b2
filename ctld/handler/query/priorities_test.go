package query

import (
	"slices"
	"testing"

	"muster/api"
	"muster/internal/taskset"
	"muster/job"
	"muster/state"
)

func TestPriorities_ListsTheSelectedJobs(t *testing.T) {
	c := newCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Priority.Multifactor = true
	c.mustApply(t, &state.Configure{Cluster: cluster})
	held := c.submit(t, func(n *state.NewJob) { n.Hold = job.HeldByUser })
	list := func(q api.AccountingListQuery) (ids []job.ID, hasAny bool) {
		q.Kinds = api.ListPriorities
		var reply api.AccountingList
		if err := c.call(t, 0, api.MethodAccountingList, &q, &reply); err != nil {
			t.Fatal(err)
		}
		for _, r := range reply.Priorities {
			ids = append(ids, r.Job.ID)
		}
		return ids, reply.HasPriorities
	}
	if ids, hasAny := list(api.AccountingListQuery{}); ids != nil || hasAny {
		t.Errorf("with only a held job: got %v and HasPriorities %v", ids, hasAny)
	}

	plain := c.submit(t, nil)
	array := c.submit(t, func(n *state.NewJob) { n.Tasks = taskset.Range(0, 3) })
	urgent := c.submit(t, func(n *state.NewJob) {
		n.Owner = job.Owner{UID: 1002, User: "bob"}
		n.Priority = 200
	})
	for _, test := range []struct {
		query api.AccountingListQuery
		want  []job.ID
	}{
		{api.AccountingListQuery{}, []job.ID{urgent, plain, array}},
		{api.AccountingListQuery{Users: []string{"alice"}}, []job.ID{plain, array}},
		{api.AccountingListQuery{Jobs: []api.JobRef{{ID: array}, {ID: urgent}, {ID: array}}}, []job.ID{urgent, array}},
		{api.AccountingListQuery{Jobs: []api.JobRef{{SLUID: c.Snapshot().Job(plain).SLUID}}}, []job.ID{plain}},
		{api.AccountingListQuery{Jobs: []api.JobRef{{ID: plain}}, Users: []string{"bob"}}, nil},
		{api.AccountingListQuery{Jobs: []api.JobRef{{ID: held}, {ID: 99}, {ID: array, HasTask: true, Task: 1}}}, nil},
	} {
		if got, hasAny := list(test.query); !slices.Equal(got, test.want) || !hasAny {
			t.Errorf("%+v: got %v and HasPriorities %v, want %v", test.query, got, hasAny, test.want)
		}
	}
}

func TestPriorities_LooksUpAnArrayOnce(t *testing.T) {
	c := newCore(t)
	array := c.submit(t, func(n *state.NewJob) { n.Tasks = taskset.Range(0, 3) })
	allocations := func(spellings int) float64 {
		var refs []api.JobRef
		for step := range spellings {
			refs = append(refs, api.JobRef{ID: array, HasStep: true, Step: job.StepID(step)})
		}
		return testing.AllocsPerRun(10, func() { namedForPriorities(c.Snapshot(), refs) })
	}
	if one, many := allocations(1), allocations(1000); many > 2*one {
		t.Errorf("1000 references to one array take %.0f allocations, and one takes %.0f", many, one)
	}
}
