package containerize

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/job"
	"muster/noded/container"
	"muster/noded/data/cache"
	"muster/noded/host/inventory"
	"muster/noded/shepherd"
)

// newSpec returns the specification of the group's container.
func (h *groupHook) newSpec(ctx context.Context) (*container.Spec, error) {
	p := h.provider
	a := h.parent.attempt
	l := a.Launch
	caches, err := userCache(p.Cache, a.Settings.Cache, l.Uid, l.Gid)
	if err != nil {
		return nil, err
	}
	user := container.User{UID: l.Uid, GID: l.Gid, Name: l.User, Group: l.Group}
	if entry, err := p.Names.User(ctx, l.Uid); err == nil {
		user.FullName = entry.FullName
		user.Home = entry.Home
		user.Shell = entry.Shell
	}
	viewer := h.group.Viewer
	return &container.Spec{
		Options:     *h.group.Options.Container,
		Site:        siteSettings(&a.Settings.Containers),
		Job:         job.ID(cmp.Or(l.GetInfo().GetHetLeader(), a.Key().Job)),
		Name:        namePrefix(a) + cmp.Or(h.group.Options.Container.Name, stepName(h.group.Template.Key)),
		Attempt:     a.Key().String(),
		Batch:       h.group.IsScript(),
		FirstNode:   h.group.FirstNode,
		WantsSpares: l.WantsSpares,
		AttemptDir:  h.parent.userDir(),
		User:        user,
		Socket:      p.Socket,
		BinDir:      p.BinDir,
		SharedPaths: slices.Concat(p.SharedPaths, a.SharedPaths),
		Devices:     jobDevices(p.Inventory(), l.Resources),
		Display:     container.Display{Terminal: viewer.Terminal, Nodes: viewer.Nodes, Index: viewer.Index, Node: p.Node},
		Cache:       caches,
	}, nil
}

// stepName returns JOB.STEP, under which pyxis knows an unnamed container.
func stepName(k shepherd.Key) string {
	if k.Step == 0 {
		return fmt.Sprintf("%d.%d", k.Job, uint32(job.BatchStep))
	}
	return fmt.Sprintf("%d.%d", k.Job, k.Step-1)
}

// userCache creates a user's directory in the node's cache, and locates the user's part of the caches.
func userCache(m *cache.Manager, config settings.Cache, uid, gid uint32) (container.Cache, error) {
	dir, maxBytes, err := m.UserDir(config, uid, gid)
	return container.Cache{
		Dir:            dir,
		MaxBytes:       maxBytes,
		SharedDir:      config.SharedDir,
		SharedMaxBytes: cmp.Or(int64(config.SharedSizeMB)<<20, maxBytes),
	}, err
}

func siteSettings(c *settings.Containers) container.Site {
	return container.Site{
		MountHome:          !c.NoMountHome,
		RemapRoot:          c.RemapRoot,
		Writable:           !c.ReadOnly,
		Mounts:             c.Mounts,
		CDIDirs:            c.CDIDirs,
		InsecureRegistries: c.InsecureRegistries,
		InternalRegistries: c.InternalRegistries,
		Mirrors:            c.Mirrors,
	}
}

// jobDevices describes the node's devices to a job that has the given allocation. A container gets all of
// the job's devices, because other steps may join it; cgroups narrow them for each step and task.
func jobDevices(inv *inventory.Inventory, allocation *pb.NodeResources) container.Devices {
	return container.Devices{Granted: describeDevices(inv.HeldDevices(allocation.GetDevices())), Denied: inv.DeniedToJob(allocation)}
}

func describeDevices(devices []inventory.Device) []container.Device {
	var described []container.Device
	for _, d := range devices {
		described = append(described, container.Device{Name: d.Name, Index: int(d.Index), UUID: d.UUID, Files: d.Files()})
	}
	return described
}
