package checks

import (
	"slices"
	"time"

	"muster/gres/gpumon"
	"muster/health"
	"muster/noded/health/checks/report"
	"muster/noded/telemetry"
)

// linkTrainingTime is how long a GPU's NVLinks may take to come up after it has left MIG mode.
const linkTrainingTime = time.Minute

// unlinkedByMIG returns the GPUs whose NVLinks are down because they are in MIG mode, or have just left it.
func unlinkedByMIG(p *poll, gpus []telemetry.GPU) []*telemetry.GPU {
	var unlinked []*telemetry.GPU
	for i := range gpus {
		gpu := &gpus[i]
		baseline := "was-in-mig/" + gpu.Name
		wasInMIG, _ := p.reporter.Baseline(baseline)
		training := health.Finding{Check: health.CheckNVLinkDown, Device: baseline} // only timed
		switch {
		case gpu.InMIGMode():
			p.reporter.SetBaseline(baseline, report.Baseline{Value: 1, PerBoot: true})
		case wasInMIG == 0:
			continue
		case p.duration(&training) >= linkTrainingTime:
			p.reporter.SetBaseline(baseline, report.Baseline{PerBoot: true})
			continue
		}
		unlinked = append(unlinked, gpu)
	}
	return unlinked
}

// linksTo returns a bit for each link of gpu that ends at one of the peers. It remembers the ends, because the driver does
// not name that of a link that is down.
func linksTo(p *poll, gpu *telemetry.GPU, peers []*telemetry.GPU) uint64 {
	baseline := func(bus string) string { return "links-to/" + gpu.Name + "/" + bus }
	for _, link := range gpu.Sample.Links {
		if link.Peer != "" {
			known, _ := p.reporter.Baseline(baseline(link.Peer))
			p.reporter.SetBaseline(baseline(link.Peer), report.Baseline{Value: known | 1<<uint(link.Index)})
		}
	}
	var links uint64
	for _, peer := range peers {
		known, _ := p.reporter.Baseline(baseline(peer.Sample.BusID))
		links |= known
	}
	return links
}

// hasDirectLinks reports whether a GPU's links lead to other GPUs instead of switches.
func hasDirectLinks(gpu *telemetry.GPU) bool {
	return slices.ContainsFunc(gpu.Sample.Links, func(l gpumon.Link) bool { return l.Peer != "" })
}
