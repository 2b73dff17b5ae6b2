package view

import (
	"reflect"
	"slices"
	"testing"

	"muster/gres"
	"muster/job"
)

// A field that the key omits would give a job the placement that another job requested.
func TestClassKey_DependsOnEveryPlacementField(t *testing.T) {
	// These fields affect only display, accounting or job steps.
	ignored := []string{"Bind", "Freq", "Dist", "LikelyNodes", "NodeText", "TaskText", "ByAdmin", "Implied"}
	changes := map[string]func(*job.Request){
		"Placement.Dist":  func(r *job.Request) { r.Placement.Dist = "arbitrary" },
		"Partitions":      func(r *job.Request) { r.Partitions = []string{"p"} },
		"Reservation":     func(r *job.Request) { r.Reservation = "r" },
		"Licenses":        func(r *job.Request) { r.Licenses = "l" },
		"Reboot":          func(r *job.Request) { r.Reboot = true },
		"Signal.Resv":     func(r *job.Request) { r.Signal.Resv = true },
		"Timing.Limit":    func(r *job.Request) { r.Timing.Limit = 1 },
		"Timing.MinLimit": func(r *job.Request) { r.Timing.MinLimit = 1 },
		"Batch.Snapshot":  func(r *job.Request) { r.Batch.Snapshot = &job.Snapshot{} },
		"Staging.In":      func(r *job.Request) { r.Staging.In = []string{"/data"} },
	}
	for _, group := range []string{"Size", "Memory", "GRES", "Placement"} {
		groupType := reflect.ValueOf(job.Request{}).FieldByName(group).Type()
		for i := range groupType.NumField() {
			name := groupType.Field(i).Name
			if slices.Contains(ignored, name) {
				continue
			}
			changes[group+"."+name] = func(r *job.Request) {
				setNonZero(t, reflect.ValueOf(r).Elem().FieldByName(group).Field(i))
			}
		}
	}

	changedBy := map[string]string{ClassKey(&job.Request{}): "nothing"}
	for name, change := range changes {
		var r job.Request
		change(&r)
		key := ClassKey(&r)
		if other, seen := changedBy[key]; seen {
			t.Errorf("changing %s gives the same key as changing %s", name, other)
		}
		changedBy[key] = name
	}
}

// Jobs that differ only in such fields must share a class, or a cycle searches for each of them.
func TestClassKey_IgnoresLabelsAndLaunch(t *testing.T) {
	request := func(text string, n int) *job.Request {
		return &job.Request{Name: text, Comment: text, Account: text, SubmitLine: text, Nice: int32(n),
			Batch: job.Batch{WorkDir: text}, Timing: job.Timing{Begin: job.Time(n)}, Placement: job.Placement{Dist: text},
			Staging: job.Staging{In: []string{text}}, Container: &job.Container{Image: text},
			Invocation: &job.Invocation{Options: []string{text}}, Signal: job.Signal{Before: uint16(n)}}
	}
	if ClassKey(request("a", 1)) != ClassKey(request("b", 2)) {
		t.Error("the keys differ")
	}
}

func setNonZero(t *testing.T, v reflect.Value) {
	t.Helper()
	switch v.Interface().(type) {
	case gres.Spec:
		v.Set(reflect.ValueOf(gres.Spec{{Name: "gpu", Count: 1}}))
	case []string:
		v.Set(reflect.ValueOf([]string{"a"}))
	case []uint32:
		v.Set(reflect.ValueOf([]uint32{2}))
	case job.GPUDefaults:
		v.Set(reflect.ValueOf(job.GPUDefaults{MemoryMB: 1}))
	case bool:
		v.SetBool(true)
	case string:
		v.SetString("a")
	default:
		if !v.CanUint() {
			t.Fatalf("cannot set a field of type %v; extend setNonZero", v.Type())
		}
		v.SetUint(1)
	}
}

func BenchmarkClassKey(b *testing.B) {
	r := &job.Request{Name: "train", Partitions: []string{"gpu"}, SubmitLine: "sbatch -N2 --gres=gpu:8 -t 60 train.sh",
		Size: job.Size{MinNodes: 2, MaxNodes: 2, MinCPUs: 2}, Timing: job.Timing{Limit: 60},
		GRES:  job.GRESRequest{PerNode: gres.Spec{{Name: "gpu", Count: 8}}},
		Batch: job.Batch{WorkDir: "/home/alice", Rlimits: slices.Repeat([]job.Rlimit{{Name: "NOFILE", Value: 1 << 20}}, 10)}}
	for b.Loop() {
		ClassKey(r)
	}
}
