// Package admit validates job submissions and job updates.
//
// It checks that the cluster could ever run the job and that the user may request it, applies
// the job submit script, defaults and submit rules, resolves anything that depends on the clock or
// on names, and proposes the state command. All client input is untrusted.
//
// A submission carries one job through these checks. A jobUpdate applies the fields of scontrol
// update and reuses the same checks.
package admit

import (
	"muster/api"
	"muster/ctld/handler/service"
)

// Methods returns the RPCs that submit jobs, update them and install crontabs.
func Methods() []service.Method {
	return []service.Method{
		service.Unary(api.MethodSubmit, submit),
		service.Unary(api.MethodAllocate, submit),
		service.Unary(api.MethodUpdateJob, updateJob),
		service.Unary(api.MethodSetCrontab, setCrontab),
	}
}
