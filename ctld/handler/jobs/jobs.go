// Package jobs answers the calls that act on jobs: it ends, signals, holds, requeues and
// suspends them, and waits for them.
package jobs

import (
	"muster/api"
	"muster/ctld/service"
)

// Methods are the calls that act on jobs, and those that wait for them.
func Methods() []service.Method {
	return []service.Method{
		{Name: api.MethodCancel, Leader: true, Handle: cancel},
		{Name: api.MethodControlJob, Leader: true, Handle: controlJob},
		{Name: api.MethodComplete, Leader: true, Handle: complete},
		{Name: api.MethodWaitJob, Leader: false, Handle: waitJob},
		{Name: api.MethodReady, Leader: false, Handle: ready},
	}
}
