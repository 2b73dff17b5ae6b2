// Package jobs handles the RPCs that act on existing jobs: cancel, signal, hold, release, requeue,
// suspend and reorder. It also serves the blocking RPCs that wait for a job to start or finish.
package jobs

import (
	"muster/api"
	"muster/ctld/service"
)

// Methods returns the RPCs that control jobs or wait for them.
func Methods() []service.Method {
	return []service.Method{
		service.Unary(api.MethodCancel, cancel),
		service.Unary(api.MethodControlJob, controlJob),
		service.Unary(api.MethodComplete, complete),
		service.Unary(api.MethodPinImage, new(imagePinner).handle),
		service.Stream(api.MethodWaitJob, waitJob),
		service.Unary(api.MethodTransfers, listTransfers),
		service.Unary(api.MethodStacks, new(stackCollector).handle),
		service.Unary(api.MethodReady, waitReady),
	}
}
