// Package steps handles the RPCs that create job steps, change their time limits and record their
// end.
//
// Creating a step computes a stepLayout, which assigns part of the job's nodes, CPUs, memory and
// GRES to the step and distributes its tasks. The client receives a signed api.Grant, which it
// presents to the nodes to launch the tasks.
package steps

import (
	"muster/api"
	"muster/ctld/service"
)

// Methods returns the RPCs that create, update, diagnose and end steps.
func Methods() []service.Method {
	return []service.Method{
		service.Unary(api.MethodStep, createStep),
		service.Unary(api.MethodStepEnd, endStep),
		service.Unary(api.MethodRecordBroadcast, recordBroadcast),
		service.Unary(api.MethodDiagnoseStep, new(diagnoser).diagnoseStep),
		service.Unary(api.MethodCheckStep, checkStep),
		service.Unary(api.MethodHostHeartbeat, recordHeartbeat),
		service.Unary(api.MethodStepLimit, updateTimeLimit),
	}
}
