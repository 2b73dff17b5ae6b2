// Package steps gives the steps of a running job their part of what it has.
package steps

import (
	"muster/api"
	"muster/ctld/service"
)

// Methods are the calls that change steps.
func Methods() []service.Method {
	return []service.Method{
		{Name: api.MethodStep, Leader: true, Handle: createStep},
		{Name: api.MethodStepEnd, Leader: true, Handle: endStep},
		{Name: api.MethodLimit, Leader: true, Handle: limitStep},
	}
}
