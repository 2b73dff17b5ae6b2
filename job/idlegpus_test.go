package job

import "testing"

func TestIdleGPUs_DescribesTheTimeThatAllHaveInCommon(t *testing.T) {
	for _, c := range []struct {
		times IdleTimes
		total uint64
		want  string
	}{
		{IdleTimes{119}, 1, "has not used its GPU for 1 minute"},
		{IdleTimes{7200, 7205}, 2, "has not used any of its 2 GPUs for 2 hours"},
		{IdleTimes{3900, 30, 240}, 8, "has not used 2 of its 8 GPUs for 4 minutes (one of them for 1 hour 5 minutes)"},
	} {
		if got := c.times.AtLeast(60).Describe(c.total); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestIsExpectedToUseGPUs_ExcusesJobsThatCannotOrNeedNot(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*Job)
		want bool
	}{
		"running":     {func(*Job) {}, true},
		"notebook":    {func(j *Job) { j.Request.Endpoint = &Endpoint{} }, true},
		"replica":     {func(j *Job) { j.Request.Endpoint = &Endpoint{Service: 1} }, false},
		"health test": {func(j *Job) { j.Request.HealthTest = &HealthTest{} }, false},
		"suspended":   {func(j *Job) { j.State = Suspended }, false},
		"no GPUs":     {func(j *Job) { j.Alloc.Nodes[0].GRES = nil }, false},
	} {
		j := &Job{State: Running, Request: &Request{}, Alloc: &Allocation{Nodes: []Share{{GRES: []GRESShare{{Name: "gpu", Count: 1}}}}}}
		c.edit(j)
		if got := j.IsExpectedToUseGPUs(); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
