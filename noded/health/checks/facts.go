package checks

import (
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strconv"

	"muster/health"
	"muster/noded/host/hostio"
	"muster/noded/telemetry"
)

// readHostFacts returns the facts that cannot change without a reboot.
func readHostFacts(host hostio.Host) health.Facts {
	var facts health.Facts
	for name, file := range map[health.FactName]string{
		health.FactKernel:  "proc/sys/kernel/osrelease",
		health.FactBIOS:    "sys/class/dmi/id/bios_version",
		health.FactProduct: "sys/class/dmi/id/product_name",
	} {
		facts = append(facts, newFact(name, host.Text(file)))
	}
	return facts
}

// newFact returns a fact with those of the values that are not empty.
func newFact(name health.FactName, values ...string) health.Fact {
	return health.Fact{Name: name, Values: slices.DeleteFunc(values, func(v string) bool { return v == "" })}
}

// deviceFacts returns the facts of the GPUs and ports. The links are described by their baselines instead of their
// current state, because each change of a fact is committed to the Raft log.
func deviceFacts(p *poll, s *telemetry.Snapshot) health.Facts {
	var ids, drivers, firmware, widths, links []string
	for i := range s.GPUs {
		gpu := &s.GPUs[i]
		if gpu.GRES == "" {
			continue
		}
		drivers = append(drivers, gpu.Sample.Driver)
		firmware = append(firmware, gpu.Sample.Firmware)
		if gpu.PCI != nil {
			ids = append(ids, gpu.PCI.ID)
		}
		if width := bestWidth(p, gpu); width > 0 {
			widths = append(widths, fmt.Sprint("x", width))
		}
		if wereUp, ok := p.reporter.Baseline(linksUpBaseline + gpu.Name); ok {
			links = append(links, strconv.Itoa(bits.OnesCount64(wereUp)))
		}
	}
	facts := portFacts(p, s.Ports)
	if count := len(drivers); count > 0 {
		facts = append(facts,
			newFact(health.FactGPUCount, strconv.Itoa(count)), newFact(health.FactGPUID, ids...),
			newFact(health.FactGPUDriver, drivers...), newFact(health.FactGPUFirmware, firmware...),
			newFact(health.FactPCIeWidth, widths...), newFact(health.FactGPULinks, links...))
	}
	return facts
}

func portFacts(p *poll, ports []telemetry.Port) health.Facts {
	var firmware, working []string
	counts := map[uint64]int{} // by rate
	for i := range ports {
		if port := &ports[i]; port.RDMA && !port.IsVirtual {
			firmware = append(firmware, port.Firmware)
			if rate, wasUp := p.reporter.Baseline(portRateBaseline + port.Name); wasUp {
				counts[rate]++
			}
		}
	}
	for _, rate := range slices.Sorted(maps.Keys(counts)) {
		working = append(working, fmt.Sprintf("%d x %g Gb/s", counts[rate], gigabits(rate)))
	}
	if len(working) == 0 {
		working = []string{"none"}
	}
	facts := health.Facts{newFact(health.FactRDMAPorts, working...)}
	if len(firmware) > 0 {
		facts = append(facts, newFact(health.FactNICFirmware, firmware...))
	}
	return facts
}
