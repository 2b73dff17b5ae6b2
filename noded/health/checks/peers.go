package checks

import (
	"fmt"
	"math/bits"
	"slices"

	"muster/gres/gpumon"
	"muster/health"
	"muster/noded/telemetry"
)

// A part that was faulty from the first start has no better past to be compared with. The checks in this file
// compare it with the identical parts of the same node. ctld/read/readmodel compares nodes.

// Prefixes of the baselines of GPUs.
const (
	pcieWidthBaseline = "pcie-width/" // highest number of lanes
	linksUpBaseline   = "links-up/"   // one bit for each link that has ever been up
)

// usual returns the highest value that at least quorum of the values reach, and at least two. It returns 0 if there
// are too few values.
func usual(values []uint64, quorum int) uint64 {
	quorum = max(quorum, 2)
	if len(values) < quorum {
		return 0
	}
	return slices.Sorted(slices.Values(values))[len(values)-quorum]
}

func majority(n int) int { return n/2 + 1 }

// identicalGPUs returns the GPUs of the same model as gpu, including itself.
func identicalGPUs(gpu *telemetry.GPU, all []telemetry.GPU) []*telemetry.GPU {
	var identical []*telemetry.GPU
	for i := range all {
		other := &all[i]
		isSameModel := other.Sample.Model == gpu.Sample.Model
		if gpu.PCI != nil && other.PCI != nil && gpu.PCI.ID != "" {
			isSameModel = other.PCI.ID == gpu.PCI.ID
		}
		if other.GRES != "" && isSameModel {
			identical = append(identical, other)
		}
	}
	return identical
}

// bestWidth returns the most PCIe lanes that a GPU has had, or 0 if that is unknown.
func bestWidth(p *poll, gpu *telemetry.GPU) uint64 {
	best, _ := p.reporter.Baseline(pcieWidthBaseline + gpu.Name)
	if gpu.Sample.PCIeWidth == nil && gpu.PCI != nil {
		return max(best, valueOf(gpu.PCI.Width))
	}
	return max(best, valueOf(gpu.Sample.PCIeWidth))
}

// usualWidth returns the PCIe lanes that most of the GPUs identical to gpu have had, or 0 if there are too few.
func usualWidth(p *poll, gpu *telemetry.GPU, all []telemetry.GPU) uint64 {
	var widths []uint64
	for _, other := range identicalGPUs(gpu, all) {
		widths = append(widths, bestWidth(p, other))
	}
	return usual(widths, majority(len(widths)))
}

// hasUsableLinks reports whether the state of a GPU's links says something about their health. MIG turns the links
// off, and they train while the GPU joins its fabric.
func hasUsableLinks(gpu *telemetry.GPU) bool {
	return len(gpu.Sample.Links) > 0 && !gpu.InMIGMode() && gpu.Sample.Fabric != gpumon.FabricPending
}

func countLinksUp(gpu *telemetry.GPU) uint64 {
	var up uint64
	for _, link := range gpu.Sample.Links {
		if link.Up {
			up++
		}
	}
	return up
}

// compareLinks reports a GPU that has fewer working links than identical GPUs.
func compareLinks(p *poll, gpu *telemetry.GPU, all []telemetry.GPU) {
	var counts []uint64
	linked := 0
	for _, other := range identicalGPUs(gpu, all) {
		if hasUsableLinks(other) {
			counts = append(counts, countLinksUp(other))
			linked += int(min(countLinksUp(other), 1))
		}
	}
	// A dead link between two GPUs is missing at both ends, so half of four GPUs may lack one.
	up, expected := countLinksUp(gpu), usual(counts, (len(counts)+1)/2)
	if up >= expected {
		return
	}
	f := gpuFinding(gpu, health.CheckNVLinkDown, degraded, fmt.Sprintf("GPU has %d working links, but identical GPUs have %d", up, expected))
	f.ErrorCode = health.CodeUnlikePeers
	f.Evidence = fmt.Sprintf("links up on the identical GPUs: %v", counts)
	// PCIe cards need not have a bridge, but a bridge connects an even number of them.
	if up == 0 && gpu.Sample.Fabric == "" && linked%2 == 0 {
		f.Severity = info
	}
	p.addConfirmed(f)
}

// portGroup is a set of identical RDMA ports.
type portGroup struct {
	ports []*telemetry.Port
	// isFabric is set if the site has declared that these ports carry the traffic of jobs.
	isFabric bool
}

// groupOf returns the ports that are identical to port and have the same role, including itself.
func groupOf(port *telemetry.Port, all []telemetry.Port, fabricNICs []string) portGroup {
	isFabric := func(p *telemetry.Port) bool { return slices.Contains(fabricNICs, nicOf(p.Name)) }
	g := portGroup{isFabric: isFabric(port)}
	for i := range all {
		if other := &all[i]; other.RDMA && !other.IsVirtual && other.Kind == port.Kind && isFabric(other) == g.isFabric {
			g.ports = append(g.ports, other)
		}
	}
	return g
}

// severity returns how serious it is to differ from the given number of the group's ports. A compute fabric has 4, 8, 16
// or 32 rails. A group of another size usually includes a card for storage or a spare one, which differs by design on
// every node of a cluster, so that a drain would stop them all.
func (g portGroup) severity(agreeing int) health.Severity {
	n := len(g.ports)
	isRails := n >= 4 && bits.OnesCount(uint(n)) == 1 && 4*agreeing >= 3*n
	if g.isFabric || isRails {
		return degraded
	}
	return info
}

// comparePort reports a port that is down or slow, unlike most ports of its group.
func comparePort(p *poll, port *telemetry.Port, g portGroup) {
	var rates []uint64 // of the ports that are up
	for _, other := range g.ports {
		if other.Up {
			rates = append(rates, other.BitsPerSecond)
		}
	}
	f := health.Finding{Device: port.Name, ErrorCode: health.CodeUnlikePeers}
	agreeing := len(rates)
	switch expected := usual(rates, majority(len(rates))); {
	case !port.Up && agreeing >= max(majority(len(g.ports)), 2):
		f.Check = health.CheckIBDown
		f.Summary = fmt.Sprintf("port is down, but %d of %d identical ports are up", agreeing, len(g.ports))
	case port.Up && port.BitsPerSecond != 0 && port.BitsPerSecond < expected:
		agreeing = len(slices.DeleteFunc(rates, func(rate uint64) bool { return rate < expected }))
		f.Check = health.CheckLinkRate
		f.Summary = fmt.Sprintf("port runs at %g Gb/s, but identical ports at %g", gigabits(port.BitsPerSecond), gigabits(expected))
	default:
		return
	}
	f.Severity = g.severity(agreeing)
	f.Evidence = "it has never been better; if that is by design, list the fabric in nics, or the port in ignore_devices"
	p.add(f)
}
