// Package handler collects the handlers of all client RPCs, which its subpackages implement.
package handler

import (
	"slices"

	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admin"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/config"
	"muster/ctld/handler/destinations"
	"muster/ctld/handler/events"
	"muster/ctld/handler/healthtest"
	"muster/ctld/handler/hosts"
	"muster/ctld/handler/jobs"
	"muster/ctld/handler/nodecache"
	"muster/ctld/handler/nodes"
	"muster/ctld/handler/query"
	"muster/ctld/handler/reliability"
	"muster/ctld/handler/reservations"
	"muster/ctld/handler/routes"
	"muster/ctld/handler/services"
	"muster/ctld/handler/steps"
	"muster/ctld/handler/views"
	"muster/ctld/service"
)

// Methods returns new handlers for all RPCs that a controller serves.
func Methods() []service.Method {
	return slices.Concat(admit.Methods(), jobs.Methods(), steps.Methods(), nodes.Methods(), reservations.Methods(),
		accounts.Methods(), config.Methods(), admin.Methods(), query.Methods(), healthtest.Methods(),
		events.Methods(), reliability.Methods(), nodecache.Methods(), hosts.Methods(), services.Methods(), views.Methods(), routes.Methods(),
		destinations.Methods())
}
