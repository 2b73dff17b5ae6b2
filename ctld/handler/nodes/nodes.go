// Package nodes handles the RPCs that create, update and delete nodes and partitions, and that
// reboot nodes.
package nodes

import (
	"muster/api"
	"muster/ctld/service"
)

// Methods returns the RPCs that change nodes and partitions.
func Methods() []service.Method {
	return []service.Method{
		{Name: api.MethodUpdateNode, LeaderOnly: true, Handle: updateNode},
		{Name: api.MethodUpdatePartition, LeaderOnly: true, Handle: updatePartition},
	}
}
