package format

import (
	"strings"
	"testing"

	"muster/api"
	"muster/api/slurm"
	"muster/job"
)

// Task usage is shown as maximum, minimum, average and total, as in Slurm 26.05.
func TestSacct_TaskUsage(t *testing.T) {
	step := job.Step{ID: 0, Tasks: 2, Nodes: []job.NodeID{1, 2}, State: job.Completed, Start: 1000, End: 3000}
	for i, u := range []job.Usage{{UserUS: 61e6, MaxRSSKB: 1024, ReadKB: 1536}, {UserUS: 1e6, MaxRSSKB: 3072, ReadKB: 512, WrittenKB: 2048}} {
		step.Ranges = job.AddTaskUsage(step.Ranges, uint32(i), uint32(i), &u)
	}
	r := &api.JobRecord{ID: 7, State: job.Completed, Alloc: &job.Allocation{Nodes: []job.Share{{Node: 1, Name: "n1"}, {Node: 2, Name: "n2"}}}}
	const format = "AveCPU,MinCPU,MinCPUNode,MinCPUTask,MaxRSS,MaxRSSNode,MaxRSSTask,AveRSS,MaxVMSize,MaxDiskRead,AveDiskWrite,TRESUsageInTot,TRESUsageInMaxNode,TRESUsageInMinTask,TRESUsageOutMax"
	columns, err := ParseAcctColumns(format)
	if err != nil {
		t.Fatal(err)
	}
	table := AcctTable{Columns: columns, Parsable: DelimiterBetween, Delimiter: "|"}
	got := string(table.AppendRow(nil, &Context{Unit: slurm.AutoExact}, &AcctRow{Job: r, Step: &step}))
	want := "00:00:31|00:00:01|n2|1|3M|n2|1|2M||1.50M|1.00M|cpu=00:01:02,energy=0,fs/disk=2M,mem=4M,pages=0|" +
		"cpu=n1,fs/disk=n1,mem=n2,pages=n1|cpu=1,fs/disk=1,mem=0,pages=0|energy=0,fs/disk=2M\n"
	if got != want {
		t.Errorf("got  %swant %s", got, want)
	}
	if got := string(table.AppendRow(nil, &Context{Unit: slurm.AutoExact}, &AcctRow{Job: r})); strings.Trim(got, "|\n") != "" {
		t.Errorf("job row: got %s, want empty fields", got)
	}
}
