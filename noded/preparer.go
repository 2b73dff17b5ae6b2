package noded

import (
	"log/slog"
	"sync"
	"sync/atomic"

	"muster/api/pb"
	"muster/internal/nss"
	"muster/noded/cache"
	"muster/noded/cgroup"
	"muster/noded/hook"
	"muster/noded/inventory"
	"muster/noded/journal"
	"muster/noded/procs"
)

// preparer creates and removes the node resources of an attempt: script, environment, cgroup and
// launch hooks. It also runs the prolog and epilog. Its methods run outside the
// event loop and never touch state that the loop owns.
type preparer struct {
	cfg     Config
	log     *slog.Logger
	bootID  string // boot ID
	records *journal.Launches
	tree    *cgroup.Tree   // nil if cgroups are unavailable
	treeErr error          // why tree is nil
	procs   *procs.Scanner // fallback without cgroups
	names   *nss.Resolver
	blobs   *blobCache
	cache   *cache.Manager
	inv     atomic.Pointer[inventory.Inventory]
	link    *link
	// hookProviders lists the launch hooks in setup order.
	hookProviders []hook.Provider
	// diskMu serializes changes to the spool directory. Threads that contend for one directory
	// spin in the kernel, which cost twice as much as the work itself.
	diskMu        sync.Mutex
	clockOffsetMS atomic.Int64 // leader clock minus clock.MonotonicMS; 0 until a leader is heard
}

// inventory returns the node's current hardware inventory.
func (p *preparer) inventory() *inventory.Inventory { return p.inv.Load() }

// restrictsDevices reports whether cgroups deny jobs access to devices they were not allocated.
func (p *preparer) restrictsDevices() bool { return p.tree != nil && p.tree.DeviceRulesError() == nil }

// visibleDevicesEnv returns the environment entries, such as CUDA_VISIBLE_DEVICES, that select a
// job's devices.
func (p *preparer) visibleDevicesEnv(held []*pb.AllocatedGres) []string {
	return p.inventory().VisibleEnv(held, nil, p.restrictsDevices())
}
