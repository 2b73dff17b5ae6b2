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
		{Name: api.MethodCancel, LeaderOnly: true, AllowsTokens: true, Handle: cancel},
		{Name: api.MethodControlJob, LeaderOnly: true, AllowsTokens: true, Handle: controlJob},
		{Name: api.MethodComplete, LeaderOnly: true, Handle: complete},
		{Name: api.MethodPinImage, LeaderOnly: true, AllowsTokens: true, Handle: new(imagePinner).handle},
		{Name: api.MethodWaitJob, LeaderOnly: false, AllowsTokens: true, Handle: waitJob},
		{Name: api.MethodReady, LeaderOnly: false, Handle: waitReady},
	}
}
