package gres

import (
	"cmp"
	"slices"
)

// Mix is a distribution of request shapes. It estimates how useful a node's free resources will be
// to future requests.
type Mix struct {
	// The most frequent shapes, covering 95% of the weight, in descending order.
	typical       []Demand
	weight        int64 // total weight of typical
	values        *valueTable
	cpusPerDevice int64     // 90% of the mean number of CPUs requested per device
	pressure      [64]int64 // indexed by device type; see typePressure
	shareTakers   int64     // thousandths of the requested devices that come with a default share
	reliable      bool      // the mix is based on at least minReliableSample requests
}

// maxTypical limits the number of typical shapes, since evaluating a node costs time for each.
const maxTypical = 128

// singleDeviceWeight is the weight factor of a single-device request; each further device adds 1.
// With equal weights, rare large jobs wait longer in favor of small ones. Weighted by device
// count, they keep nodes empty that small jobs could have used.
const singleDeviceWeight = 4

// The next job may be larger than any in the mix, and then it is too late to make room. Idle nodes
// and idle devices are therefore worth more than the mix suggests. Amounts are in thousandths of a
// device.
const (
	// minReliableSample is the number of requests below which a mix says little about the next
	// job. An idle node is then worth all of its devices, so that used nodes fill up first.
	minReliableSample = 256
	// idleNodeWorth is the worth of an idle node given a reliable mix. It decides close calls only,
	// because always filling used nodes strands GPUs without CPUs on a busy cluster.
	idleNodeWorth = 2 * scoreStep
	// idleDeviceWorth makes fractional requests share a device unless that wastes much of it.
	idleDeviceWorth = WholeDevice / 3
)

// NewMix returns the Mix of the weighted request shapes on a cluster whose idle nodes are given. A
// weight is a number of requests; shapes with a weight of 0 or less are ignored.
func NewMix(demands []Demand, nodes []NodeFree) *Mix {
	m := &Mix{values: newValueTable(demands), pressure: typePressure(demands, nodes)}
	var requests, all, cpus, devices, withShare int64
	for _, a := range demands {
		if a.Weight <= 0 {
			continue
		}
		a.Weight = min(a.Weight, 1<<30)
		requests += a.Weight
		if n := a.deviceAmount(); n > 0 {
			cpus += a.Weight * a.CPUs
			devices += a.Weight * n
			if a.TakesCPUs || a.TakesMemory {
				withShare += a.Weight * n
			}
		}
		a.Weight *= singleDeviceWeight + int64(max(0, a.Count-1))
		m.typical = append(m.typical, a)
		all += a.Weight
	}
	m.reliable = requests >= minReliableSample
	if devices > 0 {
		m.cpusPerDevice = mulDiv(cpus, WholeDevice*9/10, devices)
		m.shareTakers = mulDiv(withShare, 1000, devices)
	}
	slices.SortStableFunc(m.typical, func(x, y Demand) int { return cmp.Compare(y.Weight, x.Weight) })
	for i := range m.typical {
		m.weight += m.typical[i].Weight
		if m.weight*100 >= all*95 || i+1 == maxTypical {
			m.typical = m.typical[:i+1]
			break
		}
	}
	return m
}

// deviceAmount returns the total devices requested, in thousandths.
func (a *Demand) deviceAmount() int64 { return int64(a.Count) * int64(a.Share) }

// typePressure returns, for each device type, the fraction of its devices that typed requests
// would occupy if total demand equaled total capacity, in thousandths and capped at 1000. A
// request that accepts several types is split among them in proportion to their capacity.
func typePressure(demands []Demand, nodes []NodeFree) (out [64]int64) {
	var have, want [64]int64
	var haveAll, wantAll int64
	for i := range nodes {
		have[nodes[i].Type&63] += int64(len(nodes[i].Free))
		haveAll += int64(len(nodes[i].Free))
	}
	for i := range demands {
		a := &demands[i]
		n := min(max(0, a.Weight), 1<<30) * a.deviceAmount()
		wantAll += n
		if a.Types == 0 {
			continue
		}
		var named int64
		for t, h := range have {
			named += h * int64(a.Types>>t&1)
		}
		for t, h := range have {
			if named > 0 && a.Types>>t&1 == 1 {
				want[t] += mulDiv(n, h, named)
			}
		}
	}
	for t, h := range have {
		if h > 0 && wantAll > 0 {
			out[t] = min(1000, mulDiv(want[t], 1000*haveAll, wantAll)/h)
		}
	}
	return out
}

// Fragmentation returns the expected amount of a node's free devices that the next request cannot
// use, in thousandths of a device: everything if the request does not fit, and otherwise the free
// part of devices with too little left. Dividing by the total free amount gives a ratio between 0
// and 1. See Weng et al., "Beware of Fragmentation", USENIX ATC 2023; the weights differ as
// described at singleDeviceWeight.
func (m *Mix) Fragmentation(r *NodeFree) int64 {
	free := r.totalFree()
	if m.weight == 0 || free == 0 {
		return 0
	}
	wholes, inWholes := r.devicesWithFree(WholeDevice) // the common case, computed once
	var sum int64
	for i := range m.typical {
		a := &m.typical[i]
		count, usable := wholes, inWholes
		if a.Share != WholeDevice {
			count, usable = r.devicesWithFree(a.Share)
		}
		if a.Count == 0 || count < a.Count || !r.fitsHost(a) {
			usable = 0
		}
		sum += a.Weight * (free - usable)
	}
	return sum / m.weight
}

// Loss estimates how much of a node's free devices will be wasted, in thousandths of a device. The
// best placement of a request is the one that increases the loss least.
//
// Fragmentation looks only one request ahead, so Loss corrects it by:
//   - adding the free amount that even an optimal packing cannot use;
//   - adding most of the usable amount that will lack CPUs at the mean CPU-to-device ratio;
//   - adding half of the free devices that jobs with a default share would avoid, as far as such jobs are expected;
//   - subtracting the free amount on contended types, so that untyped requests avoid them;
//   - subtracting the worth of an idle node and of idle devices.
func (m *Mix) Loss(r *NodeFree) int64 {
	free := int64(0)
	value := int64(0)
	for _, f := range r.Free {
		free += int64(f)
		value += m.values[f/cellSize]
	}
	loss := m.Fragmentation(r) + free - value - m.pressure[r.Type&63]*free/WholeDevice
	if m.cpusPerDevice > 0 {
		loss += max(0, value-r.CPUs*WholeDevice/m.cpusPerDevice) * 4 / 5
	}
	if m.shareTakers > 0 {
		if devices, _ := r.devicesWithFree(WholeDevice); r.lacksShare(int64(devices)) {
			loss += int64(devices) * m.shareTakers / 2
		}
	}
	return loss - m.idleWorth(r)
}

// idleWorth returns what a node's idleness and its idle devices are worth to requests that the mix
// does not foresee.
func (m *Mix) idleWorth(r *NodeFree) int64 {
	devices, amount := r.devicesWithFree(WholeDevice)
	worth := int64(devices) * idleDeviceWorth
	switch {
	case !r.Idle:
		return worth
	case m.reliable:
		return worth + idleNodeWorth
	}
	return worth + amount
}
