// Package viewrpc declares the RPCs that answer with a JSON document of package api/v1 or api/pages. The controller that has
// the data builds the document once, and the REST API passes it on without decoding it.
package viewrpc

import (
	"muster/api"
	"muster/api/pages"
	v1 "muster/api/v1"
)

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
	MethodSession = View[struct{}, v1.Session]{Name: "view.session", Read: api.ReadLocal, WithoutQuorum: true}
	// MethodOverview returns the overview page.
	MethodOverview = View[pages.OverviewQuery, pages.Overview]{Name: "view.overview", Read: api.ReadLive}
	// MethodLoad returns the current load of the cluster.
	MethodLoad = View[struct{}, pages.ClusterLoad]{Name: "view.load", Read: api.ReadLive}
	// MethodJobs searches jobs.
	MethodJobs = View[v1.JobSearch, v1.List[v1.JobSummary]]{Name: "view.jobs", Read: api.ReadLive}
	// MethodJobTable is like MethodJobs, with counts. It succeeds even if the history cannot be read. Its default
	// order has running jobs first, then pending and finished ones.
	MethodJobTable = View[v1.JobSearch, pages.JobTable]{Name: "view.job_table", Read: api.ReadLive}
	// MethodJob describes one job.
	MethodJob = View[JobQuery, v1.Job]{Name: "view.job", Read: api.ReadLive}
	// MethodJobWhy explains a job in any state.
	MethodJobWhy = View[JobWhyQuery, v1.JobWhy]{Name: "view.job.why", Read: api.ReadLinearizable}
	// MethodJobPipeline returns the graph of a job's pipeline; since version 2.
	MethodJobPipeline = View[JobQuery, pages.Pipeline]{Name: "view.job.pipeline", Read: api.ReadLive}
	// MethodJobTelemetry returns a job's usage over time.
	MethodJobTelemetry = View[JobTelemetryQuery, v1.JobTelemetry]{Name: "view.job.telemetry", Read: api.ReadLive}
	// MethodJobOutput returns a part of a job's output.
	MethodJobOutput = View[JobOutputQuery, v1.JobOutput]{Name: "view.job.output", Read: api.ReadLive, OwnerOnly: true}
	// MethodJobOutputParts returns consecutive parts of a job's output, one in each chunk; since version 2. The chunks are
	// those of AppendOutputPart. Call it through an OutputReader.
	MethodJobOutputParts = View[JobOutputQuery, v1.JobOutput]{Name: "view.job.output.parts", Read: api.ReadLive, OwnerOnly: true}
	// MethodJobOutputFiles lists a job's output files.
	MethodJobOutputFiles = View[JobOutputFilesQuery, v1.JobOutputFileList]{Name: "view.job.output.files", Read: api.ReadLive, OwnerOnly: true}
	// MethodJobOutputSearch searches one of a job's output files.
	MethodJobOutputSearch = View[JobOutputSearch, v1.JobOutputMatchList]{Name: "view.job.output.search", Read: api.ReadLive, OwnerOnly: true}
	// MethodTaskOutput returns the last line of each task of an array; since version 2.
	MethodTaskOutput = View[TaskOutputQuery, v1.List[v1.TaskOutput]]{Name: "view.job.output.tasks", Read: api.ReadLive, OwnerOnly: true}
	// MethodSubmitChoices returns what the caller can choose when submitting a job.
	MethodSubmitChoices = View[struct{}, pages.SubmitChoices]{Name: "view.submit_choices", Read: api.ReadLocal}
	// MethodNodes lists nodes.
	MethodNodes = View[v1.NodeSearch, v1.List[v1.NodeSummary]]{Name: "view.nodes", Read: api.ReadLive}
	// MethodNodeMap returns the page of nodes.
	MethodNodeMap = View[pages.NodeMapQuery, pages.NodeMap]{Name: "view.node_map", Read: api.ReadLive}
	// MethodNode describes one node.
	MethodNode = View[NodeQuery, v1.Node]{Name: "view.node", Read: api.ReadLive}
	// MethodNodeSet says what an action would do to a list of nodes; since version 2.
	MethodNodeSet = View[pages.NodeSetQuery, pages.NodeSet]{Name: "view.node_set", Read: api.ReadLive}
	// MethodRollout describes the latest rolling update of nodes; since version 2.
	MethodRollout = View[struct{}, v1.Rollout]{Name: "view.rollout", Read: api.ReadLinearizable}
	// MethodPlan returns the scheduler's plan.
	MethodPlan = View[pages.PlanQuery, pages.Plan]{Name: "view.plan", Read: api.ReadLinearizable}
	// MethodMaintenance says what reserving nodes for maintenance would do; since version 2.
	MethodMaintenance = View[pages.MaintenanceQuery, pages.MaintenancePreview]{Name: "view.maintenance", Read: api.ReadLive}
	// MethodServiceTable returns the pages of services; since version 2.
	MethodServiceTable = View[pages.ServiceTableQuery, pages.ServiceTable]{Name: "view.service_table", Read: api.ReadLive}
	// MethodTeams returns the teams' quotas and usage.
	MethodTeams = View[pages.TeamsQuery, pages.Teams]{Name: "view.teams", Read: api.ReadLive}
	// MethodIncidents lists incidents.
	MethodIncidents = View[IncidentQuery, v1.IncidentList]{Name: "view.incidents", Read: api.ReadLinearizable}
	// MethodIncidentTable returns the page of incidents.
	MethodIncidentTable = View[pages.IncidentTableQuery, pages.IncidentTable]{Name: "view.incident_table", Read: api.ReadLinearizable}
	// MethodIncident describes one incident.
	MethodIncident = View[IncidentRef, v1.IncidentDetail]{Name: "view.incident", Read: api.ReadLinearizable}
	// MethodLastChange backs the update_time parameter of Slurm's API.
	MethodLastChange = View[LastChangeQuery, LastChange]{Name: "view.last_change", Read: api.ReadLive}
)
