package gres

import (
	"math/bits"
	"strconv"
)

// Path classifies the connection between two devices of a node, from farthest to nearest. The
// names are those of `nvidia-smi topo -m`.
type Path uint8

// Connection types.
const (
	Unknown Path = iota
	SYS          // between NUMA domains
	NODE         // between host bridges of a NUMA domain
	PHB          // through one host bridge
	PXB          // through several PCIe bridges
	PIX          // through one PCIe bridge
	XGMI         // AMD Infinity Fabric links
	NV           // NVLinks
	Self         // the device itself
)

// Link is a Path together with, for XGMI and NV, the number of bonded links.
type Link uint16

// NewLink returns a Link. lanes must be 0 unless p is XGMI or NV.
func NewLink(p Path, lanes uint8) Link { return Link(p)<<8 | Link(lanes) }

// Path returns the link's connection type.
func (l Link) Path() Path { return Path(l >> 8) }

// Lanes returns the number of bonded links for XGMI and NV, and 0 otherwise.
func (l Link) Lanes() int { return int(l & 255) }

// String formats the link as `nvidia-smi topo -m` does; X is the device itself.
func (l Link) String() string {
	switch l.Path() {
	case Self:
		return "X"
	case NV:
		return "NV" + strconv.Itoa(l.Lanes())
	case XGMI:
		return "XGMI" + strconv.Itoa(l.Lanes())
	}
	if int(l.Path()) < len(pathNames) {
		return pathNames[l.Path()]
	}
	return "N/A"
}

// pathNames holds the names of the paths that have no lane count.
var pathNames = [...]string{SYS: "SYS", NODE: "NODE", PHB: "PHB", PXB: "PXB", PIX: "PIX", Unknown: "N/A"}

// ParseLink parses the output of Link.String, and also NVB# (bonded lanes on POWER systems).
func ParseLink(text string) (Link, bool) {
	for p, name := range pathNames {
		if text == name {
			return NewLink(Path(p), 0), true
		}
	}
	if text == "X" {
		return NewLink(Self, 0), true
	}
	for _, kind := range []struct {
		prefix string
		path   Path
	}{{"XGMI", XGMI}, {"NVB", NV}, {"NV", NV}} {
		if len(text) <= len(kind.prefix) || text[:len(kind.prefix)] != kind.prefix {
			continue
		}
		n, err := strconv.ParseUint(text[len(kind.prefix):], 10, 8)
		return NewLink(kind.path, uint8(n)), err == nil && n > 0
	}
	return 0, false
}

// Bandwidth returns a nominal one-way bandwidth in GB/s for comparing links: 25 per NVLink, 50 per
// XGMI link, and a fraction of PCIe 4's 32 that shrinks with distance. It is a ranking, not a
// measurement.
func (l Link) Bandwidth() int {
	switch l.Path() {
	case NV:
		return 25 * l.Lanes()
	case XGMI:
		return 50 * l.Lanes()
	case PIX:
		return 24
	case PXB:
		return 22
	case PHB:
		return 18
	case NODE:
		return 14
	case SYS:
		return 10
	}
	return 0
}

// Distance groups links by what their traffic has to cross: 0 for a direct GPU interconnect or an
// unknown link, 1 for PCIe switches, 2 for a host bridge and 3 for the link between sockets.
func (l Link) Distance() int {
	switch l.Path() {
	case PIX, PXB:
		return 1
	case PHB, NODE:
		return 2
	case SYS:
		return 3
	}
	return 0
}

// NICRole is the purpose of a network interface.
type NICRole uint8

// NIC roles.
const (
	RoleNone    NICRole = iota
	RoleFabric          // traffic between the GPUs of a job
	RoleStorage         // file systems
	RoleControl         // management, logins
)

// String returns the role's name in cluster.toml, or "" for RoleNone.
func (r NICRole) String() string {
	return [...]string{"", "fabric", "storage", "control"}[min(r, RoleControl)]
}

// ParseNICRole parses a role name. It returns RoleNone for an unknown name.
func ParseNICRole(text string) NICRole {
	for r := RoleFabric; r <= RoleControl; r++ {
		if text == r.String() {
			return r
		}
	}
	return RoleNone
}

// NIC is a network interface card.
type NIC struct {
	Name string  `wire:"1"` // RDMA device name (mlx5_0), or else the interface name
	Role NICRole `wire:"2"`
	RDMA bool    `wire:"3"`
}

// Links is a square, row-major matrix of the connections within a node. GPUs come first, in order
// of their numbers, followed by NICs. It is empty if the topology is unknown.
type Links []Link

// InferRoles assigns a role to each NIC that has none. RDMA NICs that share a PCIe switch with a
// GPU are fabric, and other RDMA NICs are storage; if none is that close to a GPU, all RDMA NICs
// are fabric. NICs without RDMA are control.
func (v *Inventory) InferRoles() {
	gpus := v.deviceRows()
	n := gpus + len(v.NICs)
	near := make([]bool, len(v.NICs))
	anyNear := false
	for k := range v.NICs {
		for g := range gpus {
			if len(v.Links) == n*n && v.Links[g*n+gpus+k].Path() >= PXB {
				near[k] = true
				anyNear = anyNear || v.NICs[k].RDMA
			}
		}
	}
	for k := range v.NICs {
		nic := &v.NICs[k]
		switch {
		case nic.Role != RoleNone:
		case !nic.RDMA:
			nic.Role = RoleControl
		case near[k] || !anyNear:
			nic.Role = RoleFabric
		default:
			nic.Role = RoleStorage
		}
	}
}

// NICRole returns the role of the k-th NIC: the declared role, or else the inferred one. A role
// that is declared for any NIC is never inferred for another.
func (v *Inventory) NICRole(k int) NICRole {
	role := v.NICs[k].Role
	for _, declared := range v.Roles {
		if declared.Name == v.NICs[k].Name {
			return declared.Role
		}
		if declared.Role == role {
			role = RoleNone
		}
	}
	return role
}

// deviceRows returns the number of rows in the link matrix that precede the NICs.
func (v *Inventory) deviceRows() int {
	n := 0
	for i := range v.Devices {
		if v.Devices[i].IsLinked() {
			n++
		}
	}
	return n
}

// NearestNICs returns the names of the fabric NICs closest to any of the selected GPUs, in the
// order of v.NICs. selected reports whether the GPU with a given number is included.
func (v *Inventory) NearestNICs(selected func(index int) bool) []string {
	total := v.deviceRows()
	n := total + len(v.NICs)
	if len(v.Links) != n*n {
		return nil
	}
	picked := make([]bool, len(v.NICs))
	row := 0
	for i := range v.Devices {
		if !v.Devices[i].IsLinked() {
			continue
		}
		if selected(v.Devices[i].Index) {
			best := 0
			for k := range v.NICs {
				if v.NICRole(k) == RoleFabric {
					best = max(best, v.Links[row*n+total+k].Bandwidth())
				}
			}
			for k := range v.NICs {
				if v.NICRole(k) == RoleFabric && best > 0 && v.Links[row*n+total+k].Bandwidth() == best {
					picked[k] = true
				}
			}
		}
		row++
	}
	var out []string
	for k, p := range picked {
		if p {
			out = append(out, v.NICs[k].Name)
		}
	}
	return out
}

// lowestBit returns the position of the lowest set bit of a non-empty set.
func lowestBit(set uint64) int { return bits.TrailingZeros64(set) }
