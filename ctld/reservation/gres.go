package reservation

import (
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/gres"
	"muster/partition"
	"muster/partition/placement"
)

// This file makes reservations that have devices of nodes, with cores beside them
// (scontrol(1), TRES=gres/gpu:a100=2 and TRESPerNode=). As in Slurm they have all cores of
// their nodes if no CPUs are asked for, and one of each node if the devices are by node.

// addGres reads so many of a kind of device, gres/NAME or gres/NAME:TYPE, into a list.
func (u *reservationUpdate) addGres(to *gres.Spec, name, count string) error {
	kind, ok := strings.CutPrefix(strings.ToLower(name), "gres/")
	n, err := strconv.ParseUint(count, 10, 31)
	if !ok || err != nil || n == 0 {
		return &api.Error{Kind: api.ErrInvalid, Text: u.prefix + slurm.TextTRES, Hint: "a reservation keeps cpu, node, license/NAME, gres/NAME and gres/NAME:TYPE, each with a number"}
	}
	it := gres.Item{Name: kind, Count: n}
	it.Name, it.Type, _ = strings.Cut(kind, ":")
	for node := range u.snap.Nodes() {
		if slices.ContainsFunc(node.Gres.Kinds(), func(k gres.Kind) bool { return isOf(&k, &it) }) {
			*to = append(*to, it)
			return nil
		}
	}
	return &api.Error{Kind: api.ErrInvalid, Text: u.prefix + slurm.TextTRES, Hint: "no node has " + name}
}

// isOf tells whether an item asks for devices of a kind.
func isOf(k *gres.Kind, it *gres.Item) bool {
	return k.Name == it.Name && (it.Type == "" || strings.EqualFold(k.Type, it.Type))
}

// setTRESPerNode reads what each node of the reservation gives.
func (u *reservationUpdate) setTRESPerNode(value string) error {
	for word := range strings.SplitSeq(value, ",") {
		name, count, _ := strings.Cut(word, "=")
		if !strings.EqualFold(name, "cpu") {
			if err := u.addGres(&u.each, name, count); err != nil {
				return err
			}
			continue
		}
		n, err := strconv.ParseUint(count, 10, 16)
		if err != nil || n == 0 {
			return api.Invalid(u.prefix + slurm.TextTRES)
		}
		u.eachCores = int(n)
	}
	if len(u.each) == 0 {
		return &api.Error{Kind: api.ErrInvalid, Text: u.prefix + slurm.TextTRES, Hint: "TRESPerNode is for devices; cores alone are asked for with CoreCnt"}
	}
	return nil
}

// nodePart is what a node gives to the reservation.
type nodePart struct {
	node        *partition.Node
	cores, free int
	devices     gres.Spec
}

// settleGres gives the reservation its devices: of the named nodes, of NodeCnt nodes as evenly
// as can be, or of as many as it takes, one after the other.
func (u *reservationUpdate) settleGres() error {
	v := &u.value
	busy := api.Invalid(u.prefix + textBusyNodes)
	count := u.count
	names := u.partitionNodes()
	if u.chosen {
		count = len(v.Nodes)
		names = nil
		for _, id := range v.Nodes {
			names = append(names, u.snap.Node(id).Name)
		}
	} else if len(u.each) > 0 {
		count = max(1, count)
	}
	left := slices.Clone(u.gres)
	var parts []nodePart
	for _, name := range names {
		if n := u.snap.NodeNamed(name); u.chosen || n.Available() && u.featured(n) {
			if p, ok := u.partOf(n, left, count-len(parts)); ok {
				parts = append(parts, p)
			} else if u.chosen {
				return busy
			}
		}
		if len(parts) == count && count > 0 || count == 0 && none(left) {
			break
		}
	}
	if !none(left) || len(parts) == 0 || len(parts) < count || !u.dealCores(parts) {
		return busy
	}
	names = nil
	for _, p := range parts {
		names = append(names, p.node.Name)
	}
	u.take(names)
	v.Cores = nil
	v.CoreCount = 0
	v.Gres = nil
	for _, id := range v.Nodes {
		p := &parts[slices.IndexFunc(parts, func(p nodePart) bool { return p.node.ID == id })]
		v.Cores = append(v.Cores, uint32(p.cores))
		v.CoreCount += uint32(p.cores)
		for _, it := range p.devices {
			v.Gres = append(v.Gres, partition.ReservedGres{Node: id, Item: it})
		}
	}
	return nil
}

// none tells whether nothing is left to be given.
func none(list gres.Spec) bool {
	return !slices.ContainsFunc(list, func(it gres.Item) bool { return it.Count > 0 })
}

// partOf takes what a node gives off what is left to be given by so many nodes, 0: by any
// number. It is false if the node has too little.
func (u *reservationUpdate) partOf(n *partition.Node, left gres.Spec, nodes int) (p nodePart, ok bool) {
	free := u.free(n.ID)
	p = nodePart{node: n, cores: u.eachCores, free: free.Cores}
	switch whole := placement.NewHost(n).Cores; {
	case len(u.each) > 0:
		p.cores = max(1, p.cores)
	case u.cores == 0 && free.Cores < whole:
		return p, false
	case u.cores == 0:
		p.cores = whole
	}
	if free.Cores < max(1, p.cores) {
		return p, false
	}
	kinds := n.Gres.Kinds()
	for _, it := range u.each {
		if give(&p.devices, kinds, free.Devices, &it, it.Count) < it.Count {
			return p, false
		}
	}
	for i := range left {
		most := left[i].Count
		if nodes > 0 {
			most = (most + uint64(nodes) - 1) / uint64(nodes)
		}
		left[i].Count -= give(&p.devices, kinds, free.Devices, &left[i], most)
	}
	return p, len(p.devices) > 0
}

// give takes at most so many devices of an item from what a node has free, by kind, and tells
// how many it took.
func give(to *gres.Spec, kinds []gres.Kind, free []int64, it *gres.Item, most uint64) (got uint64) {
	for k := range kinds {
		if !isOf(&kinds[k], it) {
			continue
		}
		if n := min(most-got, uint64(max(0, free[k]))); n > 0 {
			*to = append(*to, gres.Item{Name: kinds[k].Name, Type: kinds[k].Type, Count: n})
			free[k] -= int64(n)
			got += n
		}
	}
	return got
}

// dealCores gives each node its part of CoreCnt, as evenly as can be.
func (u *reservationUpdate) dealCores(parts []nodePart) bool {
	if u.cores == 0 {
		return true
	}
	left := u.cores
	for i := range parts {
		p := &parts[i]
		nodes := len(parts) - i
		p.cores = min(p.free, (left+nodes-1)/nodes)
		left -= p.cores
		if p.cores == 0 {
			return false
		}
	}
	return left == 0
}

// hasRoom tells whether a node can give a reservation what another one gave.
func (u *reservationUpdate) hasRoom(n *partition.Node, cores uint32, devices gres.Spec) bool {
	free := u.free(n.ID)
	kinds := n.Gres.Kinds()
	for _, it := range devices {
		k := slices.IndexFunc(kinds, func(k gres.Kind) bool { return k.Name == it.Name && k.Type == it.Type })
		if k < 0 || free.Devices[k] < int64(it.Count) {
			return false
		}
	}
	return free.Cores >= int(cores)
}
