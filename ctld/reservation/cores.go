package reservation

import (
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
)

// This file makes reservations that have cores of nodes, not whole ones (scontrol(1),
// CoreCnt= and TRES=cpu=).

// setCores reads a number of cores for all nodes together.
func (u *reservationUpdate) setCores(value string) error {
	if strings.Contains(value, ",") {
		return &api.Error{Kind: api.ErrInvalid, Text: "scontrol: error: Using a comma separated array for CoreCnt is no longer valid.", Hint: "CoreCnt is the number of cores on all nodes together"}
	}
	n, err := strconv.ParseUint(value, 10, 31)
	if err != nil || n == 0 {
		return &api.Error{Kind: api.ErrInvalid, Text: "scontrol: error: Invalid core count " + value + u.none(), Hint: "CoreCnt is the number of cores on all nodes together"}
	}
	u.cores = int(n)
	return nil
}

// setTRES reads amounts: of CPUs, which make whole cores, of nodes, of licences and of devices.
func (u *reservationUpdate) setTRES(f api.Pair) error {
	var licenses []string
	for word := range strings.SplitSeq(f.Value, ",") {
		name, count, _ := strings.Cut(word, "=")
		license, licensed := strings.CutPrefix(strings.ToLower(name), "license/")
		var err error
		switch {
		case licensed:
			licenses = append(licenses, license+":"+count)
		case strings.EqualFold(name, "cpu"):
			err = u.setCores(count)
		case strings.EqualFold(name, "node"):
			err = u.set(api.Pair{Name: "NodeCnt", Value: count})
		default:
			err = u.addGres(&u.gres, name, count)
		}
		if err != nil {
			return err
		}
	}
	if len(licenses) > 0 {
		return u.setLicenses(api.Pair{Name: "Licenses", Value: strings.Join(licenses, ",")})
	}
	return nil
}

// settlePart gives the reservation parts of nodes that are free. As in Slurm it shares those of others, where
// flags allow that, only if these do not suffice.
func (u *reservationUpdate) settlePart(settle func() error) error {
	if f, err := partition.ParseFeatures(u.value.Features); err == nil && (len(f.Groups) > 0 || len(f.Any) > 1) {
		return &api.Error{Kind: api.ErrInvalid, Text: u.prefix + slurm.TextFeature, Hint: "counts and brackets are for whole nodes: name the nodes with Nodes="}
	}
	u.onlyFree = true
	err := settle()
	u.onlyFree = false
	if err != nil {
		return settle()
	}
	return nil
}

// free is what a reservation of a part of a node can have of it: what no other reservation
// has in its time, and no job that may go on into it.
func (u *reservationUpdate) free(id job.NodeID) placement.Resources {
	n := u.snap.Node(id)
	if n == nil {
		return placement.Resources{}
	}
	h := placement.NewHost(n)
	free := h.All()
	free.Devices = slices.Clone(free.Devices)
	for other := range u.snap.Reservations() {
		if !u.yieldsTo(other) {
			continue
		}
		for i, node := range other.Nodes {
			switch {
			case node != id:
			case i < len(other.Cores):
				part := h.Reserved(int(other.Cores[i]), other.GresOf(id))
				withhold(&free, &part)
			default:
				return placement.Resources{Devices: make([]int64, len(h.Kinds))}
			}
		}
	}
	for j := range u.snap.OnNode(id) {
		if at := j.Alloc.OnNode(id); at >= 0 && u.yieldsToJob(j) {
			held := h.Of(&j.Alloc.Nodes[at])
			withhold(&free, &held)
		}
	}
	return free
}

// withhold takes cores and devices off what is free.
func withhold(free, r *placement.Resources) {
	free.Cores -= r.Cores
	for k, n := range r.Devices {
		free.Devices[k] -= n
	}
}

// freeCores is how many cores of a node a reservation can have.
func (u *reservationUpdate) freeCores(id job.NodeID) int { return u.free(id).Cores }

// settleCores gives the reservation its cores: some of each named node, of NodeCnt nodes, or of
// as many nodes as there are, and what is beyond one of each from the first ones.
func (u *reservationUpdate) settleCores() error {
	v := &u.value
	var nodes []*partition.Node
	if u.chosen {
		for _, id := range v.Nodes {
			if n := u.snap.Node(id); n != nil {
				nodes = append(nodes, n)
			}
		}
	} else {
		for _, name := range u.partitionNodes() {
			if n := u.snap.NodeNamed(name); n.Available() && u.featured(n) && u.freeCores(n.ID) > 0 {
				nodes = append(nodes, n)
			}
		}
		most := u.cores
		if u.count > 0 {
			most = u.count
		}
		nodes = nodes[:min(len(nodes), most)]
	}
	of, ok := u.deal(nodes)
	if !ok || len(nodes) < u.count {
		return api.Invalid(u.prefix + textBusyNodes)
	}
	if !u.chosen {
		var names []string
		for _, n := range nodes {
			names = append(names, n.Name)
		}
		u.take(names)
	}
	v.Cores = nil
	v.CoreCount = uint32(u.cores)
	v.Gres = nil
	for _, id := range v.Nodes {
		v.Cores = append(v.Cores, uint32(of[id]))
	}
	return nil
}

// deal says how many cores each of some nodes gives; false if they have too few.
func (u *reservationUpdate) deal(nodes []*partition.Node) (of map[job.NodeID]int, ok bool) {
	of = map[job.NodeID]int{}
	left := u.cores
	for i, n := range nodes {
		share := min(u.freeCores(n.ID), left-(len(nodes)-1-i))
		if share <= 0 {
			return nil, false
		}
		of[n.ID] = share
		left = left - share
	}
	return of, left == 0
}
