// Package query handles the read-only RPCs: jobs, nodes, partitions, reservations, licenses,
// accounting, configuration and statistics.
//
// Handlers read one snapshot, and the ledger for finished jobs. They filter on the controller,
// apply PrivateData (see service.Visibility) and stream large results in chunks. Package readmodel
// converts state to API records, and registryLister those of sacctmgr, sshare and sprio.
package query

import (
	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
)

// Methods returns the read-only RPCs. Any controller serves them from its own snapshot, except
// at api.ReadLive.
func Methods() []service.Method {
	return []service.Method{
		service.Unary(api.MethodPing, ping),
		service.Stream(api.MethodJobs, listJobs),
		service.Unary(api.MethodFindJobs, findJobs),
		service.Unary(api.MethodScript, getScript),
		service.Unary(api.MethodOriginal, getOriginal),
		service.Unary(api.MethodStages, listStages),
		service.Unary(api.MethodPlanResume, planResume),
		service.Stream(api.MethodNodes, listNodes),
		service.Unary(api.MethodPartitions, listPartitions),
		service.Unary(api.MethodReservations, listReservations),
		service.Unary(api.MethodLicenses, listLicenses),
		service.Unary(api.MethodConfig, showConfig),
		service.Stream(api.MethodAccounting, listAccounting),
		service.Unary(api.MethodStats, getStats),
		service.Unary(api.MethodWhy, readmodel.Why),
		service.Unary(api.MethodConfigHistory, listConfigHistory),
		service.Stream(api.MethodAccountingList, listAccountingRecords),
		service.Unary(api.MethodCrontab, getCrontab),
		service.Unary(api.MethodUsage, reportUsage),
		service.Stream(api.MethodTop, reportTop),
		service.Stream(api.MethodHealth, listHealth),
		service.Unary(api.MethodNodeSteps, listNodeSteps),
		service.Stream(api.MethodAudit, listAudits),
		service.Unary(api.MethodLogs, getLogs),
		service.Unary(api.MethodLiveMetrics, getLiveMetrics),
		service.Unary(api.MethodLocalLogs, getLocalLogs),
		service.Unary(api.MethodLocalLoadHistory, getLocalLoadHistory),
	}
}

// errPrivate returns the error for private nodes and partitions, which Slurm denies entirely
// instead of filtering.
func errPrivate() error { return api.Reject(api.ErrDenied, api.CodeDenied) }
