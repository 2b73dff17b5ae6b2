package dispatch

import (
	"muster/api/pb"
	"muster/conf/settings"
)

// toContainers converts the site's container settings. It returns nil for the defaults.
func toContainers(cluster *settings.Cluster) *pb.Containers {
	if cluster.Access.NoContainers {
		return &pb.Containers{Disabled: true}
	}
	c := &cluster.Containers
	hasLists := len(c.Mounts)+len(c.CDIDirs)+len(c.InsecureRegistries) > 0
	if !hasLists && !c.NoMountHome && !c.RemapRoot && !c.ReadOnly {
		return nil
	}
	out := &pb.Containers{
		NoMountHome: c.NoMountHome, RemapRoot: c.RemapRoot, ReadOnly: c.ReadOnly,
		CdiDirs: c.CDIDirs, InsecureRegistries: c.InsecureRegistries,
	}
	for _, m := range c.Mounts {
		out.Mounts = append(out.Mounts, &pb.ContainerMount{Source: m.Source, Target: m.Target, Flags: m.Flags})
	}
	return out
}

// toCache converts the site's cache settings. It returns nil for the defaults.
func toCache(c settings.Cache) *pb.Cache {
	if c == (settings.Cache{}) {
		return nil
	}
	return &pb.Cache{Dir: c.Dir, SizeMb: c.SizeMB, SharedDir: c.SharedDir, SharedSizeMb: c.SharedSizeMB}
}
