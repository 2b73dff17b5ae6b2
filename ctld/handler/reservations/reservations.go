// Package reservations handles scontrol create, update and delete of advance reservations. It
// parses and validates the request; package ctld/leader/reservation selects the resources.
package reservations

import (
	"muster/api"
	"muster/ctld/service"
)

// Methods returns the RPC that creates, updates and deletes reservations.
func Methods() []service.Method {
	return []service.Method{service.Unary(api.MethodUpdateReservation, service.OneAtATime(updateReservation))}
}
