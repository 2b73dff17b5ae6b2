package ctld

import (
	"slices"

	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admin"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/config"
	"muster/ctld/handler/jobs"
	"muster/ctld/handler/nodes"
	"muster/ctld/handler/query"
	"muster/ctld/handler/reservations"
	"muster/ctld/handler/steps"
	"muster/ctld/service"
)

// methods are all calls that a controller answers.
func methods() []service.Method {
	return slices.Concat(admit.Methods(), jobs.Methods(), steps.Methods(), nodes.Methods(), reservations.Methods(),
		accounts.Methods(), config.Methods(), admin.Methods(), query.Methods())
}
