package v1

import "muster/api"

// View declares a read-only RPC whose query and reply are JSON documents. Its name must begin with
// api.ViewPrefix.
type View[Query, Reply any] api.MethodInfo

// maxQueryBytes bounds the JSON of a query.
const maxQueryBytes = 64 << 10

// Info implements api.AnyMethod. It adds the properties that all views have.
func (v View[Query, Reply]) Info() api.MethodInfo {
	v.ReadOnly = true
	v.AllowsTokens = true
	v.MaxRequestBytes = maxQueryBytes
	return api.MethodInfo(v)
}

// View RPCs.
var (
	// MethodSession returns the caller's identity and rights.
	MethodSession = View[struct{}, Session]{Name: "view.session", Read: api.ReadLocal, WithoutQuorum: true}
	// MethodOverview returns the overview page.
	MethodOverview = View[OverviewQuery, Overview]{Name: "view.overview", Read: api.ReadLive}
	// MethodLoad returns the current load of the cluster.
	MethodLoad = View[struct{}, ClusterLoad]{Name: "view.load", Read: api.ReadLive}
	// MethodJobs searches jobs.
	MethodJobs = View[JobSearch, JobList]{Name: "view.jobs", Read: api.ReadLive}
	// MethodJob describes one job.
	MethodJob = View[JobPageQuery, JobPage]{Name: "view.job", Read: api.ReadLive}
	// MethodJobWhy explains a job in any state.
	MethodJobWhy = View[JobWhyQuery, JobWhy]{Name: "view.job.why", Read: api.ReadLinearizable}
	// MethodJobTelemetry returns a job's usage over time.
	MethodJobTelemetry = View[JobTelemetryQuery, JobTelemetry]{Name: "view.job.telemetry", Read: api.ReadLive}
	// MethodJobOutput returns a part of a job's output.
	MethodJobOutput = View[JobOutputQuery, JobOutput]{Name: "view.job.output", Read: api.ReadLive, OwnerOnly: true}
	// MethodJobOutputFiles lists a job's output files.
	MethodJobOutputFiles = View[JobOutputFilesQuery, JobOutputFiles]{Name: "view.job.output.files", Read: api.ReadLive, OwnerOnly: true}
	// MethodJobOutputSearch searches one of a job's output files.
	MethodJobOutputSearch = View[JobOutputSearch, JobOutputMatches]{Name: "view.job.output.search", Read: api.ReadLive, OwnerOnly: true}
	// MethodSubmitChoices returns what the caller can choose when submitting a job.
	MethodSubmitChoices = View[struct{}, SubmitChoices]{Name: "view.submit_choices", Read: api.ReadLocal}
	// MethodNodeList lists nodes.
	MethodNodeList = View[NodeListQuery, NodeList]{Name: "view.nodes", Read: api.ReadLive}
	// MethodNode describes one node.
	MethodNode = View[NodeQuery, NodeDetail]{Name: "view.node", Read: api.ReadLive}
	// MethodPlan returns the scheduler's plan.
	MethodPlan = View[PlanQuery, Plan]{Name: "view.plan", Read: api.ReadLinearizable}
	// MethodTeams returns the teams' quotas and usage.
	MethodTeams = View[TeamsQuery, Teams]{Name: "view.teams", Read: api.ReadLive}
	// MethodIncidents lists incidents.
	MethodIncidents = View[IncidentFilter, IncidentPage]{Name: "view.incidents", Read: api.ReadLinearizable}
	// MethodIncident describes one incident.
	MethodIncident = View[IncidentRef, IncidentDetail]{Name: "view.incident", Read: api.ReadLinearizable}
	// MethodLastChange backs the update_time parameter of Slurm's API.
	MethodLastChange = View[LastChangeQuery, LastChange]{Name: "view.last_change", Read: api.ReadLive}
)
