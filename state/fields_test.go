package state

import (
	"reflect"
	"testing"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

// TestNewFieldsAreLeftOut: what a replica of an earlier commit would drop is not sent to it, and all else is.
func TestNewFieldsAreLeftOut(t *testing.T) {
	start := func(last job.Reason) *Start {
		return &Start{Job: 7, Waits: &job.Waits{Priority: 3, Last: last}}
	}
	tiered := &Configure{}
	tiered.Cluster.Policy.Priority.QOSTier = true
	tiered.Cluster.Programs.Ports.Count = 1
	for _, x := range []struct{ full, older Command }{
		{&StepEnd{Job: 7, ExitCode: 2, Ranges: []job.UseRange{{Total: 5}}}, &StepEnd{Job: 7, ExitCode: 2}},
		{start(job.ReasonLicenses), start(0)},
		{&StartHet{Components: []Start{*start(job.ReasonLicenses)}}, &StartHet{Components: []Start{*start(0)}}},
		{&StepCreate{Job: 7, EvenInGrace: true, Step: job.Step{Ports: job.Ports{First: 2000, Count: 1}}}, &StepCreate{Job: 7}},
		{tiered, &Configure{}},
		{&Purge{Jobs: []job.ID{7}}, &Purge{Jobs: []job.ID{7}}},
	} {
		full := NewEnvelope(x.full, Actor{}, RequestID{})
		older := NewEnvelope(x.older, Actor{}, RequestID{})
		if got := LeaveOut(full, 0); !reflect.DeepEqual(got, older) {
			t.Errorf("%T for replicas that know no new fields: %x, want %x", x.full, got.Body, older.Body)
		}
		if got := LeaveOut(full, Fields); !reflect.DeepEqual(got, full) {
			t.Errorf("%T for replicas that know all fields was changed", x.full)
		}
	}
}

func TestOnlyNewerFieldsAreLeftOut(t *testing.T) {
	configure := func(top bool, roles ...gres.NIC) *Configure {
		c := &Configure{}
		c.Cluster.Policy.Priority = partition.Priority{QOSTier: true, UserTop: top}
		c.Cluster.Nodes = []partition.Node{{Name: "n1", Gres: gres.Inventory{Roles: roles}}}
		return c
	}
	for _, x := range []struct{ full, older Command }{
		{configure(true, gres.NIC{Name: "eth0"}), configure(false)},
		{&Reprioritize{List: []Priority{{Job: 7, SetNice: true, Nice: -1}}}, &Reprioritize{List: []Priority{{Job: 7}}}},
		{&Reservation{Value: partition.Reservation{MaxStartDelay: 60}}, &Reservation{}},
		{&Promise{Set: []Planned{{Job: 7, Limit: 5}}}, &Promise{Set: []Planned{{Job: 7}}}},
	} {
		full := NewEnvelope(x.full, Actor{}, RequestID{})
		older := NewEnvelope(x.older, Actor{}, RequestID{})
		if got := LeaveOut(full, 2); !reflect.DeepEqual(got, older) {
			t.Errorf("%T for replicas of generation 2: %x, want %x", x.full, got.Body, older.Body)
		}
	}
}

func TestGeneration6KeepsItsFields(t *testing.T) {
	waits := &job.Waits{Last: job.ReasonLicenses}
	for _, x := range []struct{ full, older Command }{
		{&Start{Waits: waits, Alloc: job.Allocation{Until: 9}}, &Start{Waits: waits}},
		{&StartHet{Components: []Start{{Job: 7, Alloc: job.Allocation{Until: 9}}}}, &StartHet{Components: []Start{{Job: 7}}}},
		{&Update{AgeAnew: true, Relicense: true, Licenses: []job.License{{Name: "a", Count: 1}}}, &Update{AgeAnew: true}},
		{&Reservation{Hold: true, Value: partition.Reservation{Shift: 1}}, &Reservation{Value: partition.Reservation{Shift: 1}}},
	} {
		full := NewEnvelope(x.full, Actor{}, RequestID{})
		older := NewEnvelope(x.older, Actor{}, RequestID{})
		if got := LeaveOut(full, 6); !reflect.DeepEqual(got, older) {
			t.Errorf("%T: %x, want %x", x.full, got.Body, older.Body)
		}
	}
}

func TestGeneration3KeepsItsFields(t *testing.T) {
	for _, x := range []struct{ full, older Command }{
		{&Reservation{Value: partition.Reservation{MaxStartDelay: 60, Shift: 1}}, &Reservation{Value: partition.Reservation{MaxStartDelay: 60}}},
		{&Promise{Set: []Planned{{Limit: 5, Nodes: []PlannedShare{{Node: 1, Booked: 2}}}}}, &Promise{Set: []Planned{{Limit: 5, Nodes: []PlannedShare{{Node: 1}}}}}},
		{&End{EvenInGrace: true}, &End{}},
		{&StepCreate{EvenInGrace: true}, &StepCreate{EvenInGrace: true}},
	} {
		full := NewEnvelope(x.full, Actor{}, RequestID{})
		older := NewEnvelope(x.older, Actor{}, RequestID{})
		if got := LeaveOut(full, 3); !reflect.DeepEqual(got, older) {
			t.Errorf("%T: %x, want %x", x.full, got.Body, older.Body)
		}
	}
}

func TestGeneration4KeepsItsFields(t *testing.T) {
	booked := []PlannedShare{{Node: 1, Booked: 2}}
	for _, x := range []struct{ full, older Command }{
		{&Promise{Set: []Planned{{Rank: 5, Nodes: booked}}}, &Promise{Set: []Planned{{Nodes: booked}}}},
		{&End{EvenInGrace: true}, &End{EvenInGrace: true}},
	} {
		full := NewEnvelope(x.full, Actor{}, RequestID{})
		older := NewEnvelope(x.older, Actor{}, RequestID{})
		if got := LeaveOut(full, 4); !reflect.DeepEqual(got, older) {
			t.Errorf("%T: %x, want %x", x.full, got.Body, older.Body)
		}
	}
}

func TestGeneration5KeepsItsFields(t *testing.T) {
	offsets := []uint32{0, 7}
	configure := func(linked bool) Command {
		c := &Configure{}
		c.Cluster.Policy.Priority.UserTop = true
		c.Cluster.Nodes = []partition.Node{{Gres: gres.Inventory{Devices: []gres.Device{{Name: "npu", Linked: linked}}}}}
		return c
	}
	for _, x := range []struct{ full, older Command }{
		{&Submit{Jobs: []NewJob{{Priority: 9, PriorityOffsets: offsets}}}, &Submit{Jobs: []NewJob{{Priority: 9}}}},
		{&SetCrontab{Jobs: []NewJob{{Priority: 9, PriorityOffsets: offsets}}}, &SetCrontab{Jobs: []NewJob{{Priority: 9}}}},
		{&Reprioritize{List: []Priority{{SetNice: true, Offsets: offsets}}}, &Reprioritize{List: []Priority{{SetNice: true}}}},
		{configure(true), configure(false)},
		{&Promise{Set: []Planned{{Rank: 5, Cleared: true, Further: []PlannedTask{{Task: 2}}}}}, &Promise{Set: []Planned{{Rank: 5}}}},
	} {
		full := NewEnvelope(x.full, Actor{}, RequestID{})
		older := NewEnvelope(x.older, Actor{}, RequestID{})
		if got := LeaveOut(full, 5); !reflect.DeepEqual(got, older) {
			t.Errorf("%T: %x, want %x", x.full, got.Body, older.Body)
		}
	}
}
