// Package nodes handles the RPCs that create, update and delete nodes and partitions, and that
// reboot nodes and override their health conditions.
package nodes

import (
	"muster/api"
	"muster/ctld/service"
)

// Methods returns the RPCs that change nodes and partitions.
func Methods() []service.Method {
	return []service.Method{
		{Name: api.MethodUpdateNode, LeaderOnly: true, AllowsTokens: true, Handle: updateNode},
		{Name: api.MethodUpdatePartition, LeaderOnly: true, AllowsTokens: true, Handle: updatePartition},
		{Name: api.MethodClearHealth, LeaderOnly: true, AllowsTokens: true, Handle: clearHealth},
		{Name: api.MethodResetBreaker, LeaderOnly: true, AllowsTokens: true, Handle: resetBreaker},
	}
}
