// Package gres models generic resources (GRES): GPUs, MIG slices, shards, NICs and plain counters.
//
// A [Spec] is a request as written in --gres. An [Inventory] lists a node's devices and the links
// between them. Three decisions build on these:
//   - which devices of a node a job gets, by interconnect and CPU affinity ([Layout.Choose]);
//   - which node leaves the least GPU fragmentation for the expected workload ([Mix],
//     [Scoreboard]);
//   - which of a step's devices each task sees ([Binding]).
//
// The scheduler calls this package, so it is deterministic and uses no floating point.
package gres

import (
	"slices"
	"strings"

	"muster/internal/bitset"
)

// Item is a count of one GRES, optionally of a specific type.
type Item struct {
	Name  string `wire:"1"` // such as gpu, nic or shard
	Type  string `wire:"2"` // such as a100 or 1g.10gb; empty means any but MIG slices
	Count uint64 `wire:"3"`
}

// Values of Item.Type that users cannot write.
const (
	NoType  = ":" // matches only devices without a type
	AnyType = "*" // matches all types, including MIG slices
)

// HasType reports whether the item is restricted to one type.
func (it Item) HasType() bool { return it.Type != "" && it.Type != AnyType }

// Accepts reports whether devices of kind k satisfy the item.
func (it Item) Accepts(k *Kind) bool {
	if k.Name != it.Name {
		return false
	}
	switch it.Type {
	case "":
		return !k.Slice
	case AnyType:
		return true
	case NoType:
		return k.Type == ""
	}
	return k.Type == it.Type
}

// Spec is a GRES request, as given by --gres or --gpus.
type Spec []Item

// Device is one individually allocatable device of a node.
type Device struct {
	Name  string      `wire:"1"`
	Type  string      `wire:"2"`
	Index int         `wire:"3"` // number among the node's devices of this name
	File  string      `wire:"4"` // device file; empty if it has none
	UUID  string      `wire:"5"`
	Cores *bitset.Set `wire:"6"` // cores near the device; nil means all
	// VisibleEnv lists, separated by commas, the environment variables that tell programs which
	// devices they may use, such as CUDA_VISIBLE_DEVICES. Empty selects the default for the
	// device's name and type.
	VisibleEnv string `wire:"7"`
	// Linked marks an accelerator that is declared under a name other than "gpu" but is treated
	// like a GPU, with a row in Inventory.Links.
	Linked bool `wire:"8"`
}

// IsLinked reports whether the device has a row in Inventory.Links: it is a GPU or, on a node without
// GPUs, one of the accelerators that placement and health treat like GPUs.
func (d *Device) IsLinked() bool { return d.Name == GPU || d.Linked }

// Inventory lists all GRES of a node.
type Inventory struct {
	Devices  []Device `wire:"1"` // sorted by name, then index
	Counts   []Item   `wire:"2"` // GRES that are only counted, without individual devices
	NICs     []NIC    `wire:"3"`
	Roles    []NIC    `wire:"6"` // NIC roles declared in cluster.toml; see NICRole
	Links    Links    `wire:"4"`
	Detected bool     `wire:"5"` // detected by the node; cluster.toml declares none
	// NoConsume names the GRES in Counts that jobs require but do not use up (slurm.conf(5), Gres).
	NoConsume []string `wire:"105"`
	// None declares that the node offers no GRES, whatever it detects.
	None bool `wire:"7"`
}

// GPU is the GRES name that Slurm's GPU options, such as --gpus and --mem-per-gpu, refer to, and GPUTRES
// is its TRES name. Code that means the devices of any vendor uses IsAccelerator instead.
const (
	GPU     = "gpu"
	GPUTRES = "gres/" + GPU
)

// AcceleratorNames returns the GRES names of GPUs and of similar devices of other vendors: Ascend NPUs,
// Cambricon MLUs and Hygon DCUs.
func AcceleratorNames() []string { return []string{GPU, "npu", "mlu", "dcu"} }

// IsAccelerator reports whether a GRES name is one of AcceleratorNames.
func IsAccelerator(name string) bool { return slices.Contains(AcceleratorNames(), name) }

// IsAcceleratorTRES reports whether a TRES name, such as gres/npu or gres/gpu:h100, counts accelerators.
func IsAcceleratorTRES(tres string) bool {
	rest, isGRES := strings.CutPrefix(tres, "gres/")
	name, _, _ := strings.Cut(rest, ":")
	return isGRES && IsAccelerator(name)
}
