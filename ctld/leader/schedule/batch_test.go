package schedule

import (
	"slices"
	"testing"

	"muster/api"
	"muster/ctld/handler/admit"
	"muster/state"
	"muster/test/framework/handlertest"
)

func TestBatchCommands(t *testing.T) {
	for _, test := range []struct {
		array       string
		wantBatches int
	}{
		{"0-999999", 1},
		{"0-999999:3", 6}, // 250 kB for each start
	} {
		c := handlertest.New(t, admit.Methods())
		cluster := *c.Snapshot().Cluster()
		cluster.Limits.MaxArraySize = 1_000_000
		c.Configure(t, cluster)
		id, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Array = test.array })
		if err != nil {
			t.Fatal(err)
		}
		var list []state.Command
		for i := range uint32(100) {
			list = append(list, &state.Start{Job: id, Task: 3 * i})
		}
		batches := batchCommands(list, c.Snapshot())
		if len(batches) != test.wantBatches || !slices.Equal(slices.Concat(batches...), list) {
			t.Errorf("array %s: got %d batches, want all commands in order in %d", test.array, len(batches), test.wantBatches)
		}
	}
}
