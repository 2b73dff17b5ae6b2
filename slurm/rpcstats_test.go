package slurm

import (
	"testing"

	"muster/api"
)

// Methods that map to the same Slurm message are summed; the others keep their own name.
func TestRPCs(t *testing.T) {
	got := RPCs([]api.StatsCall{
		{Method: api.MethodUpdateJob.Name, Count: 1, Sum: 10}, {Method: api.MethodWhy.Name, Count: 2, Sum: 8}, {Method: api.MethodControlJob.Name, Count: 3, Sum: 30},
	})
	want := []RPC{{Type: 3001, Name: "REQUEST_UPDATE_JOB", Count: 4, Time: 40}, {Name: api.MethodWhy.Name, Count: 2, Time: 8}}
	if len(got) != 2 || got[0] != want[0] || got[1] != want[1] {
		t.Errorf("%+v, want %+v", got, want)
	}
}
