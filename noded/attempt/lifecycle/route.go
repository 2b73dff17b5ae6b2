package lifecycle

import "muster/api/pb"

// Route is the reason for which a job is signaled. It determines the recipients.
type Route uint8

const (
	RouteScancel      Route = iota // scancel --signal, for a job or a step
	RouteScancelBatch              // scancel --batch
	RouteScancelFull               // scancel --full
	RouteSrun                      // forwarded by srun
	RouteWarning                   // --signal
	RouteWarningBatch              // the same with B:
	RouteGraceTime                 // start of the grace time of a preempted job
	RouteStepEnd                   // step time limit, failed task, or end of the batch script
	RouteJobEnd                    // scancel, time limit, requeue or preemption
	RouteSuspend                   // suspend and resume
	RouteNodeChange                // the default of --node-change-signal
)

// Recipients is a set of kinds of processes.
type Recipients uint8

const (
	ToShell      Recipients = 1 << iota // the batch shell alone, whatever the settings
	ToShellGroup                        // the batch shell's process group, which includes its sruns
	ToBatchStep                         // the batch shell and, if the signal reaches children, all processes outside steps
	ToSteps                             // the tasks and, if the signal reaches children, all processes of their steps
)

// routes defines which processes receive a signal, as in Slurm with proctrack/cgroup. The table in
// docs/user/signals.md presents it to users.
var routes = [...]struct {
	to        Recipients
	continues bool // SIGCONT is sent first, so that a stopped process can act on the signal
}{
	RouteScancel:      {to: ToSteps},
	RouteScancelBatch: {to: ToShell},
	RouteScancelFull:  {to: ToShellGroup},
	RouteSrun:         {to: ToSteps},
	RouteWarning:      {to: ToSteps, continues: true},
	RouteWarningBatch: {to: ToShell, continues: true},
	RouteGraceTime:    {to: ToSteps, continues: true},
	RouteStepEnd:      {to: ToSteps, continues: true},
	RouteJobEnd:       {to: ToBatchStep | ToSteps, continues: true},
	RouteSuspend:      {to: ToBatchStep | ToSteps},
	RouteNodeChange:   {to: ToShell | ToSteps},
}

// Recipients returns the processes that the route reaches, and whether they get SIGCONT first.
func (r Route) Recipients() (to Recipients, continues bool) { return routes[r].to, routes[r].continues }

// WarningRoute returns the route of a --signal.
func WarningRoute(s *pb.WarningSignal) Route {
	if s.Shell {
		return RouteWarningBatch
	}
	return RouteWarning
}
