package containerize

import (
	"cmp"
	"context"
	"slices"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/job"
	"muster/noded/container"
	"muster/noded/inventory"
)

// newSpec returns the specification of the group's container.
func (h *groupHook) newSpec(ctx context.Context) (*container.Spec, error) {
	p := h.provider
	a := h.parent.attempt
	l := a.Launch
	cacheDir, maxBytes, err := p.Cache.UserDir(a.Settings.Cache, l.Uid, l.Gid)
	if err != nil {
		return nil, err
	}
	user := container.User{UID: l.Uid, GID: l.Gid, Name: l.User, Group: l.Group}
	if entry, err := p.Names.User(ctx, l.Uid); err == nil {
		user.Home = entry.Home
	}
	viewer := h.group.Viewer
	return &container.Spec{
		Options:     *h.group.Options.Container,
		Site:        siteSettings(&a.Settings.Containers),
		Job:         job.ID(cmp.Or(l.GetInfo().GetHetLeader(), a.Key().Job)),
		Attempt:     a.Key().String(),
		Batch:       h.group.IsScript(),
		FirstNode:   h.group.FirstNode,
		AttemptDir:  h.parent.userDir(),
		User:        user,
		Socket:      p.Socket,
		BinDir:      p.BinDir,
		SharedPaths: slices.Concat(p.SharedPaths, a.SharedPaths),
		Devices:     jobDevices(p.Inventory(), l.Resources),
		Display:     container.Display{Terminal: viewer.Terminal, Nodes: viewer.Nodes, Index: viewer.Index, Node: p.Node},
		Cache: container.Cache{
			Dir:            cacheDir,
			MaxBytes:       maxBytes,
			SharedDir:      a.Settings.Cache.SharedDir,
			SharedMaxBytes: cmp.Or(int64(a.Settings.Cache.SharedSizeMB)<<20, maxBytes),
		},
	}, nil
}

func siteSettings(c *settings.Containers) container.Site {
	return container.Site{
		MountHome:          !c.NoMountHome,
		RemapRoot:          c.RemapRoot,
		Writable:           !c.ReadOnly,
		Mounts:             c.Mounts,
		CDIDirs:            c.CDIDirs,
		InsecureRegistries: c.InsecureRegistries,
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
		files := slices.DeleteFunc([]string{d.File, d.Parent}, func(file string) bool { return file == "" })
		described = append(described, container.Device{Name: d.Name, Index: int(d.Index), UUID: d.UUID, Files: files})
	}
	return described
}
