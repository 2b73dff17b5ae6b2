package inventory

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"muster/api/pb"
	"muster/gres"
)

// GPU is a physical GPU or other accelerator that jobs can be given.
type GPU struct {
	// Number is the position among the host's GPUs, which nvidia-smi and similar tools show.
	Number  int
	BusID   string // "" if the GPU was not found on the PCI bus
	UUID    string // "" if it is unknown
	Vendor  gres.Vendor
	GRES    string
	Devices []Device // the whole GPU, or its MIG slices or partitions
}

// Name returns the name under which the GPU is shown, such as "gpu3".
func (g *GPU) Name() string { return g.GRES + strconv.Itoa(g.Number) }

// Indexes returns the GRES indexes of the GPU's devices.
func (g *GPU) Indexes() []uint32 {
	var indexes []uint32
	for _, d := range g.Devices {
		indexes = append(indexes, d.Index)
	}
	return indexes
}

// GPUs returns the GPUs that cluster.toml declares in GRES index order. If it declares no devices,
// GPUs returns the detected GPUs instead.
func (inv *Inventory) GPUs() []GPU {
	devices := inv.Devices[:cmp.Or(inv.configured, len(inv.Devices))]
	numbers, next := inv.numberDetectedGPUs()
	var gpus []GPU
	for i, d := range devices {
		detectedAt := i
		if inv.detected != nil {
			detectedAt = inv.detectedIndex[i]
		}
		number, isDetected := numbers[detectedAt]
		if !isDetected && !gres.IsAccelerator(d.Name) || inv.isSlicedOtherwise(i) {
			continue
		}
		if !isDetected {
			number = next
			next++
		}
		at := slices.IndexFunc(gpus, func(g GPU) bool { return g.Number == number })
		if at < 0 {
			at = len(gpus)
			gpus = append(gpus, GPU{Number: number, BusID: d.BusID, Vendor: vendorOf(inv.hostDevice(i)), GRES: d.Name})
		}
		if d.Parent == "" {
			gpus[at].UUID = d.UUID
		}
		gpus[at].Devices = append(gpus[at].Devices, d)
	}
	return gpus
}

// GPUFiles returns the device files that give access to GPUs, and the names of the GPUs that have none.
func (inv *Inventory) GPUFiles() (files, without []string) {
	for _, gpu := range inv.GPUs() {
		before := len(files)
		for _, d := range gpu.Devices {
			files = append(files, inv.gpuFilesOf(&d)...)
		}
		if len(files) == before {
			without = append(without, gpu.Name())
		}
	}
	slices.Sort(files)
	return slices.Compact(files), without
}

// HeldGPUFiles is like GPUFiles for the GPUs of which held has the whole, a slice or a shard. It may repeat a file.
func (inv *Inventory) HeldGPUFiles(held []*pb.AllocatedGres) (files []string) {
	for i := range inv.Devices {
		if d := &inv.Devices[i]; gres.IsAccelerator(d.Name) && isHeld(held, d) {
			files = append(files, inv.gpuFilesOf(d)...)
		}
	}
	return files
}

func (inv *Inventory) gpuFilesOf(d *Device) []string {
	return inv.filesOf(&Device{File: cmp.Or(d.Parent, d.File)}) // a MIG slice is useless without its GPU
}

// numberDetectedGPUs returns the number of the physical GPU of each detected accelerator, by its
// position among the detected devices, and the count of physical GPUs.
func (inv *Inventory) numberDetectedGPUs() (numbers map[int]int, count int) {
	numbers = map[int]int{}
	detected := inv.detectedDevices()
	for i, d := range detected {
		if !gres.IsAccelerator(d.Name) {
			continue
		}
		isNextSlice := i > 0 && (d.Parent != "" || inv.isPartition(&d)) && d.BusID != "" && d.BusID == detected[i-1].BusID
		if !isNextSlice {
			count++
		}
		numbers[i] = count - 1
	}
	return numbers, count
}

// isSlicedOtherwise reports whether the i'th device is declared, and was not found because the MIG instances are not as declared.
// The registration is then invalid, but no GPU is lost.
func (inv *Inventory) isSlicedOtherwise(i int) bool {
	if i >= inv.configured || inv.detectedIndex[i] >= 0 {
		return false
	}
	if gres.IsSliceType(inv.Devices[i].Type) {
		return slices.ContainsFunc(inv.Devices, func(d Device) bool { return d.Vendor == gres.NVIDIA })
	}
	return slices.ContainsFunc(inv.Devices[inv.configured:], func(d Device) bool { return d.Parent != "" })
}

// isPartition reports whether a detected device is one of several on an AMD GPU. The chips of other vendors' cards are GPUs of their own.
func (inv *Inventory) isPartition(d *Device) bool {
	isSibling := func(other Device) bool { return other.BusID == d.BusID && other.Index != d.Index }
	return d.Vendor == gres.AMD && slices.ContainsFunc(inv.detectedDevices(), isSibling)
}

func vendorOf(d *Device) gres.Vendor {
	if strings.HasPrefix(d.File, "/dev/nvidia") {
		return gres.NVIDIA
	}
	return cmp.Or(d.Vendor, gres.VendorOfGRES(d.Name))
}
