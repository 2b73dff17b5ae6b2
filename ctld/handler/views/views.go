// Package views implements the view RPCs, which build the documents of api/v1 and api/pages for the REST API
// and the web UI. Each handler applies private_data and bounds its own cost.
package views

import (
	"context"
	"slices"

	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/service"
)

// Methods returns the RPCs of this package.
func Methods() []service.Method {
	return slices.Concat(
		[]service.Method{service.View(viewrpc.MethodSession, session)},
		jobListMethods(),
		jobMethods(),
		nodeMethods(),
		overviewMethods(),
		scheduleMethods(),
		teamMethods(),
		incidentMethods(),
		lastChangeMethods(),
	)
}

func session(_ context.Context, core service.Core, r *service.Request, _ *struct{}) (*v1.Session, error) {
	snap := core.Snapshot()
	return &v1.Session{User: r.Caller.User, Cluster: snap.Cluster().Name, Operator: r.IsOperator(snap)}, nil
}
