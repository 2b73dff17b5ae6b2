// Package reservations handles scontrol create, update and delete of advance reservations. It
// parses and validates the request; package ctld/leader/reservation selects the resources.
package reservations

import (
	"muster/api"
	"muster/api/viewrpc"
	"muster/ctld/service"
)

// Methods returns the RPCs that create, update and delete reservations, and preview maintenance.
func Methods() []service.Method {
	return []service.Method{
		service.Unary(api.MethodUpdateReservation, service.OneAtATime(updateReservation)),
		service.View(viewrpc.MethodMaintenance, previewMaintenance),
	}
}
