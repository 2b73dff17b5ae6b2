// Package admit checks jobs that are submitted or changed: whether the cluster could
// ever run them, and what their user may ask for. It works out what needs a clock or a
// name, and proposes the command. Nothing that a client says is believed.
package admit

import (
	"muster/api"
	"muster/ctld/service"
)

// Methods are the calls that submit jobs and change what they ask for.
func Methods() []service.Method {
	return []service.Method{
		{Name: api.MethodSubmit, Leader: true, Handle: submit},
		{Name: api.MethodAllocate, Leader: true, Handle: submit},
		{Name: api.MethodUpdateJob, Leader: true, Handle: updateJob},
		{Name: api.MethodSetCrontab, Leader: true, Handle: setCrontab},
	}
}
