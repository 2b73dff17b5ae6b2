package conf

import (
	"net/url"

	"muster/conf/settings"
	"muster/job"
)

// buildContainers validates and converts the [containers] table.
func (b *builder) buildContainers() {
	s := b.schema.Containers
	c := settings.Containers{
		NoMountHome: !s.MountHome, RemapRoot: s.RemapRoot, ReadOnly: !s.Writable,
		CDIDirs: s.CDIDirs, InsecureRegistries: s.InsecureRegistries,
		JobScope: b.oneOf("containers", "scope", s.Scope, "global", "job") == "job",
	}
	if len(s.Mounts) > job.MaxContainerMounts {
		b.fail("containers.mounts", "mounts: want at most %d mounts", job.MaxContainerMounts)
	}
	for _, entry := range s.Mounts {
		m, err := job.ParseContainerMount(entry, "")
		if err != nil {
			b.fail("containers.mounts", "mounts: %v", err)
		}
		c.Mounts = append(c.Mounts, m)
	}
	for _, dir := range s.CDIDirs {
		if !isCleanSubdir(dir) {
			b.fail("containers.cdi_dirs", "cdi_dirs: %s: want an absolute directory on the nodes, such as /etc/cdi", describe(dir))
		}
	}
	for _, registry := range s.InsecureRegistries {
		u, err := url.Parse("//" + registry)
		if err != nil || u.Hostname() == "" || u.Host != registry {
			b.fail("containers.insecure_registries", "insecure_registries: %s: want HOST or HOST:PORT", describe(registry))
		}
	}
	b.file.Cluster.Containers = c
}

// buildCache validates and converts the [cache] table.
func (b *builder) buildCache() {
	s := b.schema.Cache
	for _, key := range []struct{ name, dir string }{{"dir", s.Dir}, {"shared_dir", s.SharedDir}} {
		if key.dir != "" && !isCleanSubdir(key.dir) {
			b.fail("cache."+key.name, "%s: %s: want an absolute directory on the nodes", key.name, describe(key.dir))
		}
	}
	for _, private := range b.schema.Scratch.Private {
		if isWithin(s.SharedDir, private) {
			b.fail("cache.shared_dir", "shared_dir: [scratch] makes %s private to each job; choose a directory outside it", private)
		}
	}
	if s.Dir != "" && s.Dir == s.SharedDir {
		b.fail("cache.shared_dir", "shared_dir: want a directory other than dir")
	}
	if s.SharedSize != 0 && s.SharedDir == "" {
		b.fail("cache.shared_size", "shared_size needs shared_dir")
	}
	b.file.Cluster.Cache = settings.Cache{Dir: s.Dir, SizeMB: uint64(s.Size), SharedDir: s.SharedDir, SharedSizeMB: uint64(s.SharedSize)}
}
