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
		{Name: api.MethodCancel, Leader: true, Handle: cancel},
		{Name: api.MethodControlJob, Leader: true, Handle: controlJob},
		{Name: api.MethodComplete, Leader: true, Handle: complete},
		{Name: api.MethodWaitJob, Leader: false, Handle: waitJob},
		{Name: api.MethodReady, Leader: false, Handle: waitReady},
	}
}
