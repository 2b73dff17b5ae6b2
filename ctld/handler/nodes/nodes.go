// Package nodes handles the RPCs that create, update and delete nodes and partitions, and that
// reboot nodes, control their rolling updates and override their health conditions.
package nodes

import (
	"muster/api"
	"muster/ctld/service"
)

// Methods returns the RPCs that change nodes and partitions.
func Methods() []service.Method {
	return []service.Method{
		service.Unary(api.MethodUpdateNode, updateNode),
		service.Unary(api.MethodUpdatePartition, service.OneAtATime(updatePartition)),
		service.Unary(api.MethodClearHealth, clearHealth),
		service.Unary(api.MethodOverrideHealth, overrideHealth),
		service.Unary(api.MethodResetBreaker, resetBreaker),
		service.Unary(api.MethodChangeRollout, changeRollout),
	}
}
