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

// conflicts returns the options that a running container with these settings does not satisfy.
func (s *settings) conflicts(options *job.Container) []string {
	isMissing := func(wanted job.ContainerMount) bool {
		return !slices.ContainsFunc(s.Mounts, func(m job.ContainerMount) bool {
			return m.Source == wanted.Source && m.Target == wanted.Target && slices.Equal(m.Flags, wanted.Flags)
		})
	}
	var names []string
	if slices.ContainsFunc(options.Mounts, isMissing) {
		names = append(names, "--container-mounts")
	}
	for _, choice := range []struct {
		wanted  job.TriState
		actual  bool
		yes, no string
	}{
		{options.MountHome, s.MountHome, "--container-mount-home", "--no-container-mount-home"},
		{options.RemapRoot, s.RemapRoot, "--container-remap-root", "--no-container-remap-root"},
		{options.Writable, s.Writable, "--container-writable", "--container-readonly"},
		{options.Entrypoint, s.Entrypoint, "--container-entrypoint", "--no-container-entrypoint"},
	} {
		switch {
		case choice.wanted == job.Yes && !choice.actual:
			names = append(names, choice.yes)
		case choice.wanted == job.No && choice.actual:
			names = append(names, choice.no)
		}
	}
	return names
}

// missingNamespace returns the name of a namespace that options ask for and a container with these settings shares with
// the host, or "".
func (s *settings) missingNamespace(options *job.Container) string {
	switch {
	case options.UnshareNet && !s.UnshareNet:
		return "network"
	case options.UnshareIPC && !s.UnshareIPC:
		return "IPC"
	case options.UnshareUTS && !s.UnshareUTS:
		return "UTS"
	}
	return ""
}
