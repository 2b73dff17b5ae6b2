// Package nodes answers the calls that change nodes and partitions.
package nodes

import (
	"muster/api"
	"muster/ctld/service"
)

// Methods are the calls that change nodes and partitions.
func Methods() []service.Method {
	return []service.Method{
		{Name: api.MethodUpdateNode, Leader: true, Handle: updateNode},
		{Name: api.MethodUpdatePart, Leader: true, Handle: updatePartition},
	}
}
