package checks

import (
	"fmt"
	"time"

	"muster/gres/gpumon"
	"muster/health"
	"muster/noded/telemetry"
)

// fabricTimeout is how long a GPU may take to join its NVLink fabric before that is a fault.
const fabricTimeout = 5 * time.Minute

// probeFabric checks that the GPU has joined its NVLink fabric, without which CUDA does not start, and the health of
// that fabric.
func probeFabric(p *poll, gpu *telemetry.GPU) {
	s := &gpu.Sample
	f := gpuFinding(gpu, health.CheckNVLinkFabric, degraded, "GPU has not joined the NVLink fabric")
	f.ErrorCode = health.CodeFabricNotJoined
	switch s.Fabric {
	case gpumon.FabricFailed:
		f.Summary = "GPU failed to join the NVLink fabric"
		f.Evidence = s.FabricError
		p.add(f)
	case gpumon.FabricPending:
		f.Evidence = "check that the fabric manager is running"
		if p.duration(&f) < fabricTimeout && p.previousSeverity(&f) == 0 {
			f.ErrorCode = health.CodeFabricJoining
			f.Severity = info
			f.Summary = "GPU is joining the NVLink fabric"
		}
		p.add(f)
	default:
		probeFabricHealth(p, gpu)
	}
}

func probeFabricHealth(p *poll, gpu *telemetry.GPU) {
	has := gpu.Sample.FabricHealth
	isRecovering := has[gpumon.FabricRouteRecovery] || has[gpumon.FabricTimeoutRecovery]
	f := gpuFinding(gpu, health.CheckNVLinkFabric, degraded, "")
	switch {
	// The overall verdict is also "unhealthy" during a recovery, which a repair would only disturb.
	case has[gpumon.FabricRouteUnhealthy], has[gpumon.FabricMisconfigured], has[gpumon.FabricUnhealthy] && !isRecovering:
		f.ErrorCode = health.CodeFabricUnhealthy
		f.Summary = "NVLink fabric is unhealthy"
	case isRecovering:
		f.ErrorCode = health.CodeFabricRecovering
		f.Summary = "NVLink fabric is recovering"
	case has[gpumon.FabricDegradedBandwidth], has[gpumon.FabricLimitedCapacity]:
		f.ErrorCode = health.CodeFabricSlow
		f.Summary = "NVLink fabric has degraded bandwidth"
	default:
		return
	}
	f.Evidence = fmt.Sprintf("the driver reports %v", gpu.Sample.FabricProblems())
	p.add(f)
}
