package partition

import (
	"slices"
)

// DynamicNode describes a node that exists whether or not cluster.toml has a table for it. Either an administrator
// created it with scontrol, or it joined with a dynamic token.
type DynamicNode struct {
	TokenID      uint64       `wire:"1"` // the token with which the node joined; 0 if scontrol created it
	FeatureLimit FeatureLimit `wire:"2"` // copied from the token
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

// IsDynamic reports whether cluster.toml has no table for the node (Slurm's DYNAMIC_NORM).
func (n *Node) IsDynamic() bool { return n.Dynamic != nil && (n.Table == nil || !n.DefinesItself()) }
