package chaos

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"muster/test/framework/faultfs"
)

// diskFault is a named way for a disk to misbehave while it has power.
type diskFault struct {
	name string
	faultfs.Faults
}

func diskFaults() []diskFault {
	return []diskFault{
		{"full", faultfs.Faults{Full: true}},
		{"syncs fail", faultfs.Faults{SyncError: syscall.EIO}},
		{"syncs take 300 ms longer", faultfs.Faults{SyncDelay: 300 * time.Millisecond}},
		{"syncs take 20 ms longer", faultfs.Faults{SyncDelay: 20 * time.Millisecond}},
	}
}

// injectDiskFault applies a fault to the named daemons' disks for faultWindow under load, then
// clears it. Daemons that exited are restarted, as a service manager would do.
func (r *rig) injectDiskFault(fault diskFault, names []string) error {
	before := len(r.acked)
	stopLoad := r.startLoad(func(context.Context) {})
	for _, name := range names {
		r.disks[name].SetFaults(fault.Faults)
	}
	time.Sleep(faultWindow)
	for _, name := range names {
		r.disks[name].SetFaults(faultfs.Faults{})
	}
	// A daemon may exit from an earlier disk error after the others were started, so retry.
	out, err := r.c.Muster("dev", "start", "--dir", r.c.Dir)
	for tries := 0; err != nil && tries < 2; tries++ {
		out, err = r.c.Muster("dev", "start", "--dir", r.c.Dir)
	}
	if err != nil {
		err = fmt.Errorf("restart daemons after clearing disk faults of %v: %w: %s", names, err, out)
	}
	stopLoad(err != nil)
	r.t.Logf("%v: %s; %d jobs acknowledged in this round", names, fault.name, len(r.acked)-before)
	return errors.Join(err, r.checkAccounted())
}

// TestDiskFaults checks that no acknowledged job is lost when the disks of some or all
// controllers, or of a node, are full, slow or fail to sync. CHAOS_ROUNDS sets the number of
// rounds and CHAOS_SEED the random seed.
func TestDiskFaults(t *testing.T) {
	r := newRig(t, uint64(envInt(t, "CHAOS_SEED", 1)))
	targets := [][]string{{"c1"}, {"c2"}, {"c3"}, {"c1", "c2"}, {"c1", "c2", "c3"}, {"n1"}}
	for i := range envInt(t, "CHAOS_ROUNDS", 4) {
		fault := diskFaults()[i%len(diskFaults())]
		names := targets[r.rng.IntN(len(targets))]
		if err := r.injectDiskFault(fault, names); err != nil {
			t.Fatalf("round %d, %v %s: %v", i+1, names, fault.name, err)
		}
	}
	if err := errors.Join(r.waitForEmptyQueue(), r.checkAccounted(), r.checkRan()); err != nil {
		t.Error(err)
	}
}
