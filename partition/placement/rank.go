package placement

import "muster/partition"

// Rank orders nodes by the administrator's preference; jobs take the nodes with the lowest rank. Nodes
// that are on rank before nodes that are powering up, powered down and powering down, in that order. Within
// each of these states, nodes rank by weight (slurm.conf(5), Weight).
type Rank uint64

// weightBits is the number of low bits of a Rank that hold the weight.
const weightBits = 32

// RankOf returns the rank of a node.
func RankOf(n *partition.Node) Rank {
	var power Rank
	switch {
	case n.IsPoweringDown():
		power = 3
	case n.Flags&partition.NodePoweringUp != 0:
		power = 1
	case n.Flags&partition.NodePoweredDown != 0:
		power = 2
	}
	return power<<weightBits | Rank(n.Weight)
}

// Power returns the part of the rank that follows from the power state. It is 0 for a node that is on.
func (r Rank) Power() int { return int(r >> weightBits) }
