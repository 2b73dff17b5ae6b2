package hardware

import (
	"context"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"muster/noded/host/hostio"
	"muster/noded/host/inventory"
	"muster/noded/telemetry"
)

// Fabric is a node's place in an NVLink fabric that spans nodes.
type Fabric struct {
	Domain string         // the latest that a GPU has reported; "" if none has
	IMEX   inventory.IMEX // zero if the daemon cannot create device files
}

// Fabric returns the node's place in its fabric. It is safe for concurrent use.
func (m *Machine) Fabric() Fabric { return *m.fabric.Load() }

// ManagedIMEX returns the IMEX channels that are kept from the jobs that do not hold them, which are none if the
// site manages them. It is safe for concurrent use.
func (m *Machine) ManagedIMEX() inventory.IMEX {
	if !m.managesIMEX.Load() {
		return inventory.IMEX{}
	}
	return m.Fabric().IMEX
}

// detectFabric updates the result of Fabric from the latest GPU samples and the driver, and reports whether it
// has changed.
func (m *Machine) detectFabric() bool {
	old := m.Fabric()
	next := Fabric{Domain: nextDomain(old.Domain, m.Sampler.Latest().GPUs)}
	imex := inventory.DetectIMEX(hostio.Local(m.cfg.HostRoot))
	if imex == old.IMEX || canCreateDevice(filepath.Dir(inventory.IMEXDir(m.cfg.HostRoot)), imex.Major) {
		next.IMEX = imex
	}
	m.fabric.Store(&next)
	return next != old
}

// canCreateDevice reports whether the daemon can create a character device in dir. In a container, even root may
// lack the right, or dir may be read-only.
func canCreateDevice(dir string, major uint32) bool {
	path := filepath.Join(dir, ".muster-probe")
	_ = os.Remove(path) // exists only after a crash
	return unix.Mknod(path, unix.S_IFCHR, int(unix.Mkdev(major, 1))) == nil && os.Remove(path) == nil
}

// nextDomain returns the domain of a node with the given GPUs. It remains current while any GPU is in it, and
// while none is in any, as during a fault of the fabric.
func nextDomain(current string, gpus []telemetry.GPU) string {
	next := current
	for i := range gpus {
		switch domain := gpus[i].Sample.Domain; {
		case domain == "":
		case domain == current:
			return current
		case next == current:
			next = domain
		}
	}
	return next
}

// WatchFabric makes the node register again when its fabric comes up or changes, or its driver is loaded, until
// ctx is canceled. It runs outside the event loop.
func (m *Machine) WatchFabric(ctx context.Context) {
	published := make(chan struct{}, 1)
	m.Sampler.OnSnapshot(func(*telemetry.Snapshot) {
		select {
		case published <- struct{}{}:
		default: // the latest snapshot will be read
		}
	})
	for {
		select {
		case <-published:
		case <-ctx.Done():
			return
		}
		if len(m.Sampler.Latest().GPUs) > 0 && m.detectFabric() {
			m.cfg.Loop.Post(ctx, m.cfg.OnChange)
		}
	}
}
