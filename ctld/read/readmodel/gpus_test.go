package readmodel

import (
	"slices"
	"testing"

	"muster/api"
	"muster/gres"
	"muster/health"
	"muster/job"
	"muster/partition"
	"muster/state"
)

func TestGPUs_CountsOnlyWhatAJobCanGetAsFree(t *testing.T) {
	blocks := func(check health.Check, indexes ...uint32) health.Condition {
		return health.Condition{Finding: health.Finding{Check: check, GRES: "gpu", Indexes: indexes}, Action: health.ActionDrain}
	}
	overridden := blocks(health.CheckLeftover, 0)
	overridden.Withheld = health.WithheldOverride
	oneGPU := &partition.Reservation{Cores: []uint32{1}, GRES: []partition.ReservedGRES{{Node: 1, Item: gres.Item{Name: "gpu", Count: 1}}}}
	type counts = api.GPUCount
	for name, c := range map[string]struct {
		conditions  []health.Condition
		flags       partition.NodeFlag
		reservation *partition.Reservation
		promised    []uint64
		want        counts // in whole GPUs
	}{
		"idle":                  {want: counts{Free: 4}},
		"broken":                {conditions: []health.Condition{blocks(health.CheckXid, 1)}, want: counts{Free: 3, OutOfService: 1}},
		"drained":               {flags: partition.NodeDrain, want: counts{OutOfService: 4}},
		"all used outside":      {conditions: []health.Condition{blocks(health.CheckLeftover, 0, 1, 2, 3)}, want: counts{UsedOutside: 4}},
		"broken and used":       {conditions: []health.Condition{blocks(health.CheckLeftover, 0, 1), blocks(health.CheckXid, 1)}, want: counts{Free: 2, UsedOutside: 1, OutOfService: 1}},
		"overridden":            {conditions: []health.Condition{overridden}, want: counts{Free: 4}},
		"reserved node":         {reservation: &partition.Reservation{}, conditions: []health.Condition{blocks(health.CheckXid, 1)}, want: counts{Reserved: 3, OutOfService: 1}},
		"reserved cores":        {reservation: &partition.Reservation{Cores: []uint32{1}}, want: counts{Free: 4}},
		"reserved GPU":          {reservation: oneGPU, want: counts{Free: 3, Reserved: 1}},
		"planned start":         {reservation: oneGPU, promised: []uint64{2}, want: counts{Free: 1, Reserved: 3}},
		"planned start of CPUs": {promised: []uint64{0}, want: counts{Free: 4}},
	} {
		t.Run(name, func(t *testing.T) {
			n := &partition.Node{ID: 1, State: partition.NodeUp, Flags: c.flags, Health: &health.Status{Conditions: c.conditions}}
			for i := range 4 {
				n.GRES.Devices = append(n.GRES.Devices, gres.Device{Name: "gpu", Type: "h100", Index: i})
			}
			g := NewGPUs(state.New().Snapshot(), noPlan{})
			if c.reservation != nil {
				g.reservations = map[job.NodeID][]*partition.Reservation{1: {c.reservation}}
			}
			for kind, count := range c.promised {
				g.promises[1] = append(g.promises[1], promisedShare{start: 1, kind: kind, count: int(count)})
			}
			const whole = gres.WholeDevice
			want := counts{
				GRES: "gpu", Type: "h100", Free: c.want.Free * whole, Reserved: c.want.Reserved * whole,
				UsedOutside: c.want.UsedOutside * whole, OutOfService: c.want.OutOfService * whole,
			}
			if got := CountByType(g.States(n)); !slices.Equal(got, []counts{want}) {
				t.Errorf("got %+v, want %+v", got, want)
			}
		})
	}
}

// noPlan is a Planner that keeps no devices.
type noPlan struct{ Planner }

func (noPlan) JobsKeepingDevices() []job.ID { return nil }
