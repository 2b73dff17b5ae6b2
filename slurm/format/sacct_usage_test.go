package format

import (
	"regexp"
	"strings"
	"testing"

	"muster/api"
	"muster/job"
	"muster/slurm"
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
	got := string(table.AppendRow(nil, &Context{Unit: slurm.AutoExact}, &AcctRow{Job: withPeriod(*r, testContext(t).Now), Step: &step}))
	want := "00:00:31|00:00:01|n2|1|3M|n2|1|2M||1.50M|1.00M|cpu=00:01:02,energy=0,fs/disk=2M,mem=4M,pages=0|" +
		"cpu=n1,fs/disk=n1,mem=n2,pages=n1|cpu=1,fs/disk=1,mem=0,pages=0|energy=0,fs/disk=2M\n"
	if got != want {
		t.Errorf("got  %swant %s", got, want)
	}
	if got := string(table.AppendRow(nil, &Context{Unit: slurm.AutoExact}, &AcctRow{Job: withPeriod(*r, testContext(t).Now)})); strings.Trim(got, "|\n") != "" {
		t.Errorf("job row: got %s, want empty fields", got)
	}
}

func TestSacct_GPUUsage(t *testing.T) {
	measured := func(percent uint16, mb uint32) job.TaskGPUUsage {
		return job.TaskGPUUsage{Utilization: percent, MemoryMB: mb, HasUtilization: true, HasMemory: true}
	}
	for _, tt := range []struct {
		name    string
		tasks   []job.TaskGPUUsage
		current []job.TaskGPUUsage // for a running step
		want    string             // gpumem and gpuutil of Ave, Max, Min and Tot
	}{
		{"no GPUs", make([]job.TaskGPUUsage, 2), nil, ""},
		{"example of Slurm's GRES guide", []job.TaskGPUUsage{measured(100, 36266), measured(100, 36266)}, nil, "36266M 100 36266M 100 36266M 100 72532M 200"},
		{"unused", []job.TaskGPUUsage{measured(0, 0)}, nil, "0 0 0 0 0 0 0 0"},
		{"one task not measured", []job.TaskGPUUsage{{}, measured(2048, 10), measured(1024, 30)}, nil, "20M 1536 30M 2048 10M 1024 40M 3072"},
		{"memory only", []job.TaskGPUUsage{{MemoryMB: 5, HasMemory: true}}, nil, "5M 5M 5M 5M"},
		{"running", []job.TaskGPUUsage{measured(90, 30)}, []job.TaskGPUUsage{measured(40, 10)}, "10M 40 30M 90 30M 90 10M 40"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			row := &AcctRow{Job: &api.JobRecord{}, Step: &job.Step{Tasks: uint32(len(tt.tasks)), End: 1}}
			for i, u := range tt.tasks {
				row.Step.Ranges = job.AddTaskUsage(row.Step.Ranges, 0, uint32(i), &job.Usage{GPU: u})
				if tt.current != nil {
					row.Tasks = append(row.Tasks, TaskUsage{TaskUsage: api.TaskUsage{Usage: job.Usage{GPU: u}, CurrentGPU: tt.current[i]}})
				}
			}
			columns, err := ParseAcctColumns("TRESUsageInAve,TRESUsageInMax,TRESUsageInMin,TRESUsageInTot")
			if err != nil {
				t.Fatal(err)
			}
			table := AcctTable{Columns: columns, Parsable: DelimiterBetween, Delimiter: "|"}
			line := string(table.AppendRow(nil, &Context{Unit: slurm.AutoExact}, row))
			var got []string
			for _, match := range regexp.MustCompile(`,gres/gpu(?:mem|util)=(\w+)`).FindAllStringSubmatch(line, -1) {
				got = append(got, match[1])
			}
			if strings.Join(got, " ") != tt.want {
				t.Errorf("got %s, want the values %s", line, tt.want)
			}
		})
	}
}
