package gres

// WholeDevice is one device, in the thousandths in which fractions of devices are counted.
const WholeDevice = 1000

// Demand is a request shape as seen by fragmentation-aware placement. CPUs and Memory may use any
// unit, as long as NodeFree uses the same.
type Demand struct {
	CPUs, Memory int64
	Count        int    // number of devices; may be 0
	Share        int    // thousandths of each device; below WholeDevice only if Count is 1
	Types        uint64 // bit i is set if device type i is acceptable; 0 accepts any
	Weight       int64  // relative frequency of this shape in the workload
	// TakesCPUs and TakesMemory are set if the request gets the default share of its devices, beyond CPUs and Memory.
	TakesCPUs, TakesMemory bool
}

// NodeFree holds the free resources of one node.
type NodeFree struct {
	CPUs, Memory int64
	Type         int     // device type number, below 64
	Free         []int32 // free thousandths of each device
	Idle         bool    // no job runs on the node
	PerDevice    DeviceShare
}

// DeviceShare is what a job with a default share gets for each device of a node, with CPUs in thousandths. It is zero if
// there are no default shares.
type DeviceShare struct{ MilliCPUs, Memory int64 }

// A default share is about whole if it has these percentages. Too few cores only slow a job down, whereas too little
// memory kills it.
const (
	EnoughCPUsPercent   = 75
	EnoughMemoryPercent = 90
)

// lacksShare reports whether the free devices, which divide the CPUs and memory, would get much less than their share.
func (r *NodeFree) lacksShare(devices int64) bool {
	return 100*1000*r.CPUs < EnoughCPUsPercent*devices*r.PerDevice.MilliCPUs || 100*r.Memory < EnoughMemoryPercent*devices*r.PerDevice.Memory
}

// Fits reports whether the request could run on the node.
func (r *NodeFree) Fits(a *Demand) bool {
	count, _ := r.devicesWithFree(a.Share)
	return count >= a.Count && r.fitsHost(a)
}

// fitsHost checks CPUs, memory and device type, but not how much of each device is free.
func (r *NodeFree) fitsHost(a *Demand) bool {
	typeOK := a.Count == 0 || a.Types == 0 || a.Types>>r.Type&1 == 1
	return a.CPUs <= r.CPUs && a.Memory <= r.Memory && typeOK
}

// devicesWithFree returns how many devices have at least share free, and their total free amount.
func (r *NodeFree) devicesWithFree(share int) (count int, free int64) {
	for _, f := range r.Free {
		if int(f) >= share {
			count++
			free += int64(f)
		}
	}
	return count, free
}

// totalFree returns the free thousandths summed over all devices.
func (r *NodeFree) totalFree() int64 {
	var n int64
	for _, f := range r.Free {
		n += int64(f)
	}
	return n
}
