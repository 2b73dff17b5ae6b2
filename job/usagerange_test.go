package job

import "testing"

func TestAddTaskUsage_TracksMinAndMaxTasks(t *testing.T) {
	var r []UsageRange
	for task, kb := range []uint64{30, 10, 50, 10} {
		r = AddTaskUsage(r, uint32(task/2), uint32(task), &Usage{MaxRSSKB: kb, UserUS: 2, SystemUS: 1})
	}
	if want := (UsageRange{Total: 100, Max: 50, Min: 10, MaxTask: 2, MinTask: 1, MaxNode: 1}); r[MetricRSS] != want {
		t.Errorf("memory: %+v, want %+v", r[MetricRSS], want)
	}
	if want := (UsageRange{Total: 12, Max: 3, Min: 3}); r[MetricCPU] != want {
		t.Errorf("CPU time: %+v, want %+v", r[MetricCPU], want)
	}
	s := Step{Tasks: 4, Nodes: make([]NodeID, 2)}
	if !s.AcceptsRanges(r) {
		t.Error("valid ranges for four tasks on two nodes were rejected")
	}
	s.Nodes = s.Nodes[:1]
	if s.AcceptsRanges(r) || s.AcceptsRanges(r[:3]) {
		t.Error("ranges with an unknown node or a missing metric were accepted")
	}
}
