package partition

import (
	"slices"

	"muster/gres"
)

// DynamicNode describes a node that cluster.toml does not declare. Either an administrator created
// it with scontrol, or it joined with a dynamic token and defines itself each time it registers.
type DynamicNode struct {
	TokenID      uint64       `wire:"1"` // the token with which the node joined; 0 if scontrol created it
	FeatureLimit FeatureLimit `wire:"2"` // copied from the token
	// IsDefined is false from the time a host joins until it registers.
	IsDefined  bool   `wire:"3"`
	Parameters string `wire:"4"` // the --conf option of the node's daemon

	// The remaining fields are the node's definition. The fields of Node with the same names also
	// reflect scontrol update and the node's own reports.
	Features []string       `wire:"5"`
	Weight   uint32         `wire:"6"`
	GRES     gres.Inventory `wire:"7"`
	Address  []string       `wire:"8"`
}

// FeatureLimit restricts the features that a dynamic node may claim, and thereby its partitions.
// The zero value allows any feature.
type FeatureLimit struct {
	IsSet   bool     `wire:"1"`
	Allowed []string `wire:"2"`
}

// Allows reports whether a node may claim the feature.
func (l *FeatureLimit) Allows(feature string) bool {
	return !l.IsSet || slices.Contains(l.Allowed, feature)
}

// DefinesItself reports whether the node joined with a dynamic token.
func (n *Node) DefinesItself() bool { return n.Dynamic != nil && n.Dynamic.TokenID != 0 }

// AwaitsHardware reports whether the node has joined with a dynamic token but has never registered,
// so that its hardware is unknown. Such a node belongs to no partition.
func (n *Node) AwaitsHardware() bool { return n.Dynamic != nil && n.Declared.CPUs == 0 }
