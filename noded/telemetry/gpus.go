package telemetry

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"muster/gres/gpumon"
	"muster/noded/host/inventory"
)

// notReported is Sample.Lost of an expected GPU that is missing from the monitor's samples.
const notReported = "not reported by the GPU monitor"

// noIndex is Sample.Index of a GPU that no monitor covers.
const noIndex = -1

// gpuTable joins the GPUs that the node is expected to have with the monitor's samples.
type gpuTable struct {
	expected     []inventory.GPU // those that the monitor must report
	unmonitored  []inventory.GPU
	foreign      []string             // see Snapshot.ForeignGPUs
	isTurnedOff  bool                 // the site has turned monitoring off
	pci          map[string]*PCIState // by address
	samples      []gpumon.Sample
	sampledAt    time.Time // zero until the monitor has reported
	monitorError string
	histories    map[int]*gpuHistory // by the monitor's index
}

// gpuHistory is the state of one GPU that outlasts a restart of the monitor.
type gpuHistory struct {
	isSampled     bool
	resets        uint64  // the published counter
	reported      *uint64 // the monitor's counter when it was last present
	pendingResets uint64  // successful calls of ResetGPU since the last sample
	lastXid       uint32
}

func (t *gpuTable) history(index int) *gpuHistory {
	if t.histories == nil {
		t.histories = map[int]*gpuHistory{}
	}
	if t.histories[index] == nil {
		t.histories[index] = &gpuHistory{}
	}
	return t.histories[index]
}

// update stores a line of samples, of which it takes ownership.
func (t *gpuTable) update(samples []gpumon.Sample, now time.Time) {
	for i := range samples {
		s := &samples[i]
		s.Resets = new(t.history(s.Index).countResets(s.Resets))
	}
	t.samples = samples
	t.sampledAt = now
}

// countResets folds the monitor's reset counter, which may be absent or restart from 0, into a
// counter that never decreases, and returns the latter.
func (h *gpuHistory) countResets(reported *uint64) uint64 {
	increase := h.pendingResets
	switch {
	case reported == nil:
	case !h.isSampled:
		h.resets = *reported
	case h.reported != nil && *reported > *h.reported:
		increase = max(increase, *reported-*h.reported) // the monitor may have counted ours
	}
	if increase > 0 {
		h.lastXid = 0
	}
	h.resets += increase
	h.pendingResets = 0
	h.reported = cmp.Or(reported, h.reported)
	h.isSampled = true
	return h.resets
}

// match returns the position in t.samples of each expected GPU's sample, or -1 if it has none. A
// sample is identified by its PCI address or UUID. Its index counts only if the addresses cannot be
// compared, because a driver may renumber the remaining GPUs when one disappears.
func (t *gpuTable) match() []int {
	positions := slices.Repeat([]int{-1}, len(t.expected))
	taken := make([]bool, len(t.samples))
	for _, same := range []func(*inventory.GPU, *gpumon.Sample) bool{
		func(g *inventory.GPU, s *gpumon.Sample) bool { return g.BusID != "" && g.BusID == s.BusID },
		func(g *inventory.GPU, s *gpumon.Sample) bool { return g.UUID != "" && g.UUID == s.UUID },
		func(g *inventory.GPU, s *gpumon.Sample) bool {
			return (g.BusID == "" || s.BusID == "") && g.Number == s.Index
		},
	} {
		for i := range t.expected {
			for k := 0; k < len(t.samples) && positions[i] < 0; k++ {
				if !taken[k] && same(&t.expected[i], &t.samples[k]) {
					positions[i] = k
					taken[k] = true
				}
			}
		}
	}
	return positions
}

// setGPUs sets the node's GPUs, of which the monitor covers those in monitored.
func (t *gpuTable) setGPUs(all, monitored []inventory.GPU) {
	t.expected = monitored
	t.unmonitored = slices.DeleteFunc(slices.Clone(all), func(g inventory.GPU) bool {
		return slices.ContainsFunc(monitored, func(m inventory.GPU) bool { return m.Number == g.Number })
	})
}

// all returns the node's GPUs.
func (t *gpuTable) all() []inventory.GPU { return slices.Concat(t.expected, t.unmonitored) }

// newGPU returns one of the node's GPUs with the given sample and its state on the PCI bus.
func (t *gpuTable) newGPU(known *inventory.GPU, sample gpumon.Sample) GPU {
	gpu := GPU{Name: known.Name(), Number: known.Number, GRES: known.GRES, Indexes: known.Indexes(), PCI: t.pci[known.BusID], Sample: sample}
	for _, d := range known.Devices {
		gpu.IsSliced = d.Parent != "" || d.LacksSlices
	}
	gpu.Sample.BusID = cmp.Or(sample.BusID, known.BusID)
	gpu.Sample.UUID = cmp.Or(sample.UUID, known.UUID)
	if gpu.PCI != nil && gpu.PCI.Gone && sample.Lost != notReported {
		gpu.Sample.Lost = GoneFromBus
		gpu.Sample.Unmonitored = ""
	}
	return gpu
}

// whyUnmonitored returns Sample.Unmonitored of a GPU that no monitor covers.
func (t *gpuTable) whyUnmonitored(gpu *inventory.GPU) string {
	switch {
	case t.isTurnedOff:
		return `gpu_monitor is "none"`
	case gpu.BusID == "":
		return "the device was not found on the PCI bus, and gpu_monitor is not set"
	case len(t.expected) > 0:
		return fmt.Sprintf("the node's monitor covers only its %s devices; set gpu_monitor", t.expected[0].Vendor)
	}
	return "Muster has no monitor for this vendor; set gpu_monitor"
}

// list returns the expected GPUs, the unmonitored ones, and the others that the monitor reports.
func (t *gpuTable) list() []GPU {
	positions := t.match()
	var gpus []GPU
	for i := range t.expected {
		sample := gpumon.Sample{Index: t.expected[i].Number}
		var lastXid uint32
		if positions[i] >= 0 {
			sample = t.samples[positions[i]]
			lastXid = t.history(sample.Index).lastXid
		} else if !t.sampledAt.IsZero() {
			sample.Lost = notReported
		}
		gpu := t.newGPU(&t.expected[i], sample)
		gpu.LastXid = lastXid
		gpus = append(gpus, gpu)
	}
	for i := range t.unmonitored {
		gpus = append(gpus, t.newGPU(&t.unmonitored[i], gpumon.Sample{Index: noIndex, Unmonitored: t.whyUnmonitored(&t.unmonitored[i])}))
	}
	for k, sample := range t.samples {
		if !slices.Contains(positions, k) && !slices.Contains(t.foreign, sample.BusID) {
			gpus = append(gpus, t.unexpectedGPU(sample, gpus))
		}
	}
	return gpus
}

// unexpectedGPU returns a GPU that jobs cannot be given, with a number that none of known has.
func (t *gpuTable) unexpectedGPU(sample gpumon.Sample, known []GPU) GPU {
	number := sample.Index
	for slices.ContainsFunc(known, func(g GPU) bool { return g.Number == number }) {
		number++
	}
	return GPU{Name: "gpu" + strconv.Itoa(number), Number: number, Sample: sample, LastXid: t.history(sample.Index).lastXid}
}

// isForeign reports whether the GPU with an index of the monitor belongs to another container.
func (t *gpuTable) isForeign(index int) bool {
	return slices.ContainsFunc(t.samples, func(s gpumon.Sample) bool { return s.Index == index && slices.Contains(t.foreign, s.BusID) })
}

// recordEvent returns the GPU that an event concerns.
func (t *gpuTable) recordEvent(event gpumon.Event) GPU {
	if event.Xid != 0 {
		t.history(event.Index).lastXid = event.Xid
	}
	gpus := t.list()
	hasIndex := func(g GPU) bool { return g.Sample.Index == event.Index }
	// The index of a GPU that was not reported is a guess, so a reported GPU takes precedence.
	at := slices.IndexFunc(gpus, func(g GPU) bool { return hasIndex(g) && g.Sample.Lost != notReported })
	if at < 0 {
		at = slices.IndexFunc(gpus, hasIndex)
	}
	if at < 0 {
		return t.unexpectedGPU(gpumon.Sample{Index: event.Index}, gpus)
	}
	return gpus[at]
}

// monitorIndex returns the monitor's index with which to reset the named GPU. It fails for a GPU that the monitor
// has not reported, whose index may belong to another GPU, and for one whose configuration a reset would destroy.
func (t *gpuTable) monitorIndex(name string) (int, error) {
	for _, gpu := range t.list() {
		if gpu.Name != name || gpu.Sample.Index == noIndex {
			continue
		}
		if t.sampledAt.IsZero() || gpu.Sample.Lost == notReported {
			return 0, fmt.Errorf("cannot reset %s: it is %s", name, notReported)
		}
		if gpu.InMIGMode() {
			return 0, fmt.Errorf("cannot reset %s: that would destroy its MIG configuration; drain the node, reset the GPU with nvidia-smi, and partition it again", name)
		}
		return gpu.Sample.Index, nil
	}
	return 0, fmt.Errorf("cannot reset %s: no such GPU is monitored", name)
}
