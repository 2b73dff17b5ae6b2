package convert

import (
	"muster/api"
	v1 "muster/api/v1"
)

// NodeClass returns the class of a node's state.
func NodeClass(base api.NodeBase, flags api.NodeFlag) string {
	switch {
	case base == api.NodeDown || flags&(api.NodeNoResponse|api.NodeInvalid) != 0:
		return v1.NodeDown
	case flags&(api.NodeDrain|api.NodeFail|api.NodeRebootIssued) != 0:
		return v1.NodeDrain
	case base == api.NodeAllocated:
		return v1.NodeAllocated
	case base == api.NodeMixed:
		return v1.NodeMixed
	case base != api.NodeIdle:
		return v1.NodeUnknown
	case flags&api.NodeOff != 0:
		return v1.NodeOff
	case flags&(api.NodeReserved|api.NodeMaint) != 0:
		return v1.NodeReserved
	}
	return v1.NodeIdle
}
