package convert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"muster/api"
	v1 "muster/api/v1"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/job"
)

// TelemetryTables selects the tables of a Telemetry.
type TelemetryTables struct{ Nodes, Jobs, GPUs bool }

// ParseTelemetryTables parses a comma-separated list of the words node, job and gpu.
func ParseTelemetryTables(list string) (TelemetryTables, error) {
	var t TelemetryTables
	for name := range strings.SplitSeq(list, ",") {
		switch strings.TrimSuffix(name, "s") {
		case "node":
			t.Nodes = true
		case "job":
			t.Jobs = true
		case "gpu":
			t.GPUs = true
		default:
			return TelemetryTables{}, fmt.Errorf("%q: want node, job or gpu", name)
		}
	}
	return t, nil
}

// GPUActivity computes the means.
func GPUActivity(a *job.GPUActivity) v1.GPUActivity {
	return v1.GPUActivity{
		SM: a.SM.Value(), Occupancy: a.Occupancy.Value(), Tensor: a.Tensor.Value(),
		PCIeReceived: optionalMiB(a.PCIeReceived.Value()), PCIeSent: optionalMiB(a.PCIeSent.Value()),
		LinkReceived: optionalMiB(a.LinkReceived.Value()), LinkSent: optionalMiB(a.LinkSent.Value()),
	}
}

// Telemetry builds the selected tables. Nodes and jobs with idle GPUs come first, and nodes without
// jobs last, so that a terminal shows the rows that matter. With onlyIdle, the tables omit all
// other rows.
func Telemetry(r *api.TopReply, tables TelemetryTables, onlyIdle bool) *v1.Telemetry {
	v := &v1.Telemetry{
		Cluster:          r.Cluster,
		Time:             Time(r.Now),
		Nodes:            []v1.TelemetryNode{},
		Jobs:             []v1.TelemetryJob{},
		GPUs:             []v1.TelemetryGPU{},
		UnreachableNodes: hostlist.Compress(r.Unreachable),
	}
	if !r.NodesHidden {
		v.Summary = newTelemetrySummary(r)
	}
	for i := range r.Nodes {
		if n := &r.Nodes[i]; tables.Nodes && (!onlyIdle || n.GPUs.Load.Idle > 0) {
			v.Nodes = append(v.Nodes, TelemetryNode(n))
		}
	}
	for i := range r.Jobs {
		if j := &r.Jobs[i]; tables.Jobs && (!onlyIdle || j.Load.GPUs.Idle > 0) {
			v.Jobs = append(v.Jobs, newTelemetryJob(j))
		}
	}
	for i := range r.GPUs {
		if g := TelemetryGPU(&r.GPUs[i]); tables.GPUs && (!onlyIdle || g.Idle) {
			v.GPUs = append(v.GPUs, g)
		}
	}
	slices.SortStableFunc(v.Nodes, func(a, b v1.TelemetryNode) int {
		return cmp.Or(cmp.Compare(idleGPUs(&b.GPUs), idleGPUs(&a.GPUs)), cmp.Compare(min(b.JobCount, 1), min(a.JobCount, 1)))
	})
	slices.SortStableFunc(v.Jobs, func(a, b v1.TelemetryJob) int {
		return cmp.Or(cmp.Compare(idleGPUs(&b.GPUs), idleGPUs(&a.GPUs)), cmp.Compare(b.GPUs.Allocated, a.GPUs.Allocated))
	})
	return v
}

func newTelemetrySummary(r *api.TopReply) *v1.TelemetrySummary {
	s := &v1.TelemetrySummary{NodeCount: len(r.Nodes), JobCount: len(r.Jobs)}
	var sum api.GPUTotals
	var types []api.GPUCount
	for i := range r.Nodes {
		sum.Add(&r.Nodes[i].GPUs)
		types = api.AddGPUCounts(types, r.Nodes[i].GPUTypes...)
		for _, use := range r.Nodes[i].OutsideUses {
			s.OutsideUses = append(s.OutsideUses, v1.OutsideUse(use))
		}
		if r.Nodes[i].Reporting {
			s.ReportingNodeCount++
		} else if r.Nodes[i].Off {
			s.OffNodeCount++
		}
	}
	s.TotalGPUs = sum.Total
	s.GPUs = newTelemetryGPUSet(sum.Allocated, &sum.Load)
	s.GPUTypes = GPUCounts(types)
	return s
}

// GPUCounts converts the counts of GPUs by type.
func GPUCounts(counts []api.GPUCount) []v1.GPUCount {
	gpus := func(count uint64) float64 { return float64(count) / gres.WholeDevice }
	var out []v1.GPUCount
	for _, c := range counts {
		out = append(out, v1.GPUCount{
			GRES: c.GRES, Type: c.Type, Total: gpus(c.Total()), Free: gpus(c.Free), Allocated: gpus(c.Allocated),
			Reserved: gpus(c.Reserved), UsedOutside: gpus(c.UsedOutside), OutOfService: gpus(c.OutOfService),
		})
	}
	return out
}

// valueIfMeasured returns a pointer to value if it was measured, and nil otherwise.
func valueIfMeasured[T any](measured bool, value T) *T {
	if !measured {
		return nil
	}
	return &value
}

// widenReading converts a reading, which may be nil.
func widenReading(reading *uint32) *uint64 {
	if reading == nil {
		return nil
	}
	return new(uint64(*reading))
}

func newTelemetryGPUSet(allocated uint64, l *api.GPULoad) v1.TelemetryGPUSet {
	measured := uint64(l.Measured)
	return v1.TelemetryGPUSet{
		Allocated:   allocated,
		Measured:    l.Measured,
		Busy:        valueIfMeasured(measured > 0, uint64(l.Busy)),
		Idle:        valueIfMeasured(measured > 0, uint64(l.Idle)),
		Utilization: valueIfMeasured(measured > 0, (l.UtilizationSum+measured/2)/max(1, measured)),
		MemoryUsed:  valueIfMeasured(l.MemoryTotalMB > 0, MiB(l.MemoryUsedMB)),
		MemoryTotal: valueIfMeasured(l.MemoryTotalMB > 0, MiB(l.MemoryTotalMB)),
		Celsius:     valueIfMeasured(l.MaxCelsius > 0, uint64(l.MaxCelsius)),
		Watts:       valueIfMeasured(l.Watts > 0, l.Watts),
		Activity:    GPUActivity(&l.Activity),
	}
}

func idleGPUs(s *v1.TelemetryGPUSet) uint64 {
	if s.Idle == nil {
		return 0
	}
	return *s.Idle
}

// TelemetryNode converts the load of a node.
func TelemetryNode(n *api.TopNode) v1.TelemetryNode {
	return v1.TelemetryNode{
		Name:          n.Name,
		Reporting:     n.Reporting,
		JobCount:      n.Jobs,
		CPUs:          n.CPUs,
		AllocatedCPUs: n.AllocatedCPUs,
		CPUsUsed:      valueIfMeasured(n.Reporting, float64(n.CPUHundredths)/100),
		Memory:        MiB(n.MemoryMB),
		MemoryUsed:    valueIfMeasured(n.Reporting, v1.Bytes(n.RSSKB)*v1.KiB),
		TotalGPUs:     n.GPUs.Total,
		GPUs:          newTelemetryGPUSet(n.GPUs.Allocated, &n.GPUs.Load),
		GPUTypes:      GPUCounts(n.GPUTypes),
	}
}

func newTelemetryJob(j *api.TopJob) v1.TelemetryJob {
	reporting := j.ReportingNodes > 0
	return v1.TelemetryJob{
		JobID:              uint32(j.Load.Job),
		ID:                 j.ID,
		Name:               j.Name,
		User:               j.User,
		NodeCount:          j.Nodes,
		ReportingNodeCount: j.ReportingNodes,
		AllocatedCPUs:      j.CPUs,
		CPUsUsed:           valueIfMeasured(reporting, float64(j.Load.CPUHundredths)/100),
		Memory:             MiB(j.MemoryMB),
		MemoryUsed:         valueIfMeasured(reporting, v1.Bytes(j.Load.RSSKB)*v1.KiB),
		Read:               valueIfMeasured(reporting, v1.Bytes(j.Load.ReadKB)*v1.KiB),
		Written:            valueIfMeasured(reporting, v1.Bytes(j.Load.WrittenKB)*v1.KiB),
		GPUs:               newTelemetryGPUSet(j.GPUs, &j.Load.GPUs),
		IdleGPUs:           IdleGPUs(j.Load.IdleSeconds.AtLeast(0), j.GPUs),
	}
}

// IdleGPUs converts the idle GPUs of a job that holds the given number. It returns nil if none is idle.
func IdleGPUs(idle job.IdleGPUs, allocated uint64) *v1.IdleGPUs {
	if idle.Count == 0 {
		return nil
	}
	return &v1.IdleGPUs{Count: idle.Count, Allocated: allocated, Shortest: v1.Seconds(idle.ShortestSeconds), Longest: v1.Seconds(idle.LongestSeconds)}
}

// TelemetryGPU converts the reading of a GPU.
func TelemetryGPU(g *api.GPUReading) v1.TelemetryGPU {
	return v1.TelemetryGPU{
		Node:        g.Node,
		Name:        g.Name,
		Model:       g.Model,
		JobIDs:      jobIDs(g.Jobs),
		Utilization: widenReading(g.Utilization),
		MemoryUsed:  optionalMiB(g.MemoryUsedMB),
		MemoryTotal: optionalMiB(g.MemoryTotalMB),
		Celsius:     widenReading(g.Celsius),
		Watts:       widenReading(g.Watts),
		Unused:      v1.Seconds(g.UnusedSeconds),
		Idle:        g.UnusedSeconds >= job.GPUIdleTime/1000,
		Error:       g.Error,
		Obstacle:    g.Obstacle.String(),
		Cause:       g.Cause,
		Activity:    GPUActivity(&g.Activity),
	}
}
