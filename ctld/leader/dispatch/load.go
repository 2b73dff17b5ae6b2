package dispatch

import (
	"cmp"
	"slices"

	"muster/api"
	"muster/ctld/nodes/nodecmd"
	"muster/internal/wire"
	"muster/job"
)

// maxLoadBytes bounds the encoded load of one node.
const maxLoadBytes = 128 << 10

// decodeLoad returns the load in a heartbeat, or nil if it is implausible. A node without jobs and
// GPUs sends an empty load.
func decodeLoad(encoded []byte) *api.NodeLoad {
	load := &api.NodeLoad{}
	if len(encoded) > maxLoadBytes || wire.DecodeUntrusted(encoded, load) != nil {
		return nil
	}
	isSorted := slices.IsSortedFunc(load.Jobs, func(a, b api.JobLoad) int { return cmp.Compare(a.Job, b.Job) })
	hasInvalidJob := slices.ContainsFunc(load.Jobs, func(j api.JobLoad) bool {
		return !isValidLoad(&j.GPUs) || len(j.IdleSeconds) > int(j.GPUs.Idle) || j.GPUUsage != nil && !j.GPUUsage.IsValid()
	})
	if len(load.Jobs) > api.MaxLoadJobs || !isSorted || hasInvalidJob || !isValidLoad(&load.GPUs) {
		return nil
	}
	return load
}

func isValidLoad(l *api.GPULoad) bool {
	hasValidCounts := l.Measured <= nodecmd.MaxDevices && max(l.Busy, l.Idle) <= l.Measured
	return hasValidCounts && l.UtilizationSum <= 100*uint64(l.Measured) && l.Activity.IsValid()
}

// decodeGPUUsage returns the GPU summary in a report, or nil if it is missing or implausible.
func decodeGPUUsage(encoded []byte) *job.GPUUsage {
	usage := &job.GPUUsage{}
	if len(encoded) == 0 || wire.DecodeUntrusted(encoded, usage) != nil || !usage.IsValid() {
		return nil
	}
	return usage
}

// decodeProfile returns the profile in a report, or nil if it is missing or implausible.
func decodeProfile(encoded []byte) *job.Profile {
	profile := &job.Profile{}
	if len(encoded) == 0 || wire.DecodeUntrusted(encoded, profile) != nil || !profile.IsValid() {
		return nil
	}
	return profile
}
