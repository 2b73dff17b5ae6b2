package job

import "testing"

func TestAddTaskUsage_TracksMinAndMaxTasks(t *testing.T) {
	var r []UseRange
	for task, kb := range []uint64{30, 10, 50, 10} {
		r = AddTask(r, uint32(task/2), uint32(task), &Usage{MaxRSSKB: kb, UserUS: 2, SystemUS: 1})
	}
	if want := (UseRange{Total: 100, Max: 50, Min: 10, MaxTask: 2, MinTask: 1, MaxNode: 1}); r[UseMemory] != want {
		t.Errorf("memory: %+v, want %+v", r[UseMemory], want)
	}
	if want := (UseRange{Total: 12, Max: 3, Min: 3}); r[UseCPU] != want {
		t.Errorf("CPU time: %+v, want %+v", r[UseCPU], want)
	}
	s := Step{Tasks: 4, Nodes: make([]NodeID, 2)}
	if !s.MayHave(r) {
		t.Error("valid ranges for four tasks on two nodes were rejected")
	}
	s.Nodes = s.Nodes[:1]
	if s.MayHave(r) || s.MayHave(r[:3]) {
		t.Error("ranges with an unknown node or a missing metric were accepted")
	}
}
