package sandbox

import (
	"slices"

	"muster/job"
	"muster/noded/container"
)

// settings are the options that determine a container's namespaces, with the site's defaults applied.
type settings struct {
	Mounts     []job.ContainerMount
	MountHome  bool
	RemapRoot  bool
	Writable   bool
	Entrypoint bool
	UnshareNet bool
	UnshareIPC bool
	UnshareUTS bool
}

func resolveSettings(spec *container.Spec) settings {
	options := &spec.Options
	return settings{
		Mounts:     slices.Concat(spec.Site.Mounts, options.Mounts),
		MountHome:  valueOr(options.MountHome, spec.Site.MountHome),
		RemapRoot:  valueOr(options.RemapRoot, spec.Site.RemapRoot),
		Writable:   valueOr(options.Writable, spec.Site.Writable),
		Entrypoint: valueOr(options.Entrypoint, false),
		UnshareNet: options.UnshareNet,
		UnshareIPC: options.UnshareIPC,
		UnshareUTS: options.UnshareUTS,
	}
}

func valueOr(option job.TriState, fallback bool) bool {
	if option == job.Default {
		return fallback
	}
	return option == job.Yes
}

// conflict returns the first option that a running container with these settings does not satisfy, or
// "" if a step with the given options can join it.
func (s *settings) conflict(options *job.Container) string {
	for _, wanted := range options.Mounts {
		isPresent := slices.ContainsFunc(s.Mounts, func(m job.ContainerMount) bool {
			return m.Source == wanted.Source && m.Target == wanted.Target && slices.Equal(m.Flags, wanted.Flags)
		})
		if !isPresent {
			return "--container-mounts"
		}
	}
	switch {
	case valueOr(options.MountHome, s.MountHome) != s.MountHome:
		return "--container-mount-home"
	case valueOr(options.RemapRoot, s.RemapRoot) != s.RemapRoot:
		return "--container-remap-root"
	case valueOr(options.Writable, s.Writable) != s.Writable:
		return "--container-writable"
	case valueOr(options.Entrypoint, s.Entrypoint) != s.Entrypoint:
		return "--container-entrypoint"
	case options.UnshareNet && !s.UnshareNet, options.UnshareIPC && !s.UnshareIPC, options.UnshareUTS && !s.UnshareUTS:
		return "--container-unshare"
	}
	return ""
}
