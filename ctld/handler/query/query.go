// Package query handles the read-only RPCs: jobs, nodes, partitions, reservations, licenses,
// accounting, configuration and statistics.
//
// Handlers read one snapshot, and the ledger for finished jobs. They filter on the controller,
// apply PrivateData (see service.Visibility) and stream large results in chunks. Package readmodel
// converts state to API records, and tableBuilder produces the text tables of sacctmgr, sshare and
// sprio.
package query

import (
	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
)

// Methods returns the read-only RPCs. Any controller serves them from its own snapshot, except
// at api.ReadLive.
func Methods() []service.Method {
	return []service.Method{
		{Name: api.MethodPing, AllowsTokens: true, Handle: ping},
		{Name: api.MethodJobs, AllowsTokens: true, Handle: listJobs},
		{Name: api.MethodScript, OwnerOnly: true, AllowsTokens: true, Handle: getScript},
		{Name: api.MethodNodes, AllowsTokens: true, Handle: listNodes},
		{Name: api.MethodPartitions, AllowsTokens: true, Handle: listPartitions},
		{Name: api.MethodReservations, AllowsTokens: true, Handle: listReservations},
		{Name: api.MethodLicenses, AllowsTokens: true, Handle: listLicenses},
		{Name: api.MethodConfig, AllowsTokens: true, Handle: showConfig},
		{Name: api.MethodAccounting, AllowsTokens: true, Handle: listAccounting},
		{Name: api.MethodStats, AllowsTokens: true, Handle: getStats},
		{Name: api.MethodWhy, AllowsTokens: true, Handle: explainJob},
		{Name: api.MethodConfigHistory, AllowsTokens: true, Handle: listConfigHistory},
		{Name: api.MethodAccountingList, AllowsTokens: true, Handle: listTable},
		{Name: api.MethodCrontab, OwnerOnly: true, AllowsTokens: true, Handle: getCrontab},
		{Name: api.MethodUsage, AllowsTokens: true, Handle: reportUsage},
		{Name: api.MethodTop, AllowsTokens: true, Handle: reportTop},
		{Name: api.MethodHealth, AllowsTokens: true, Handle: listHealth},
		{Name: api.MethodNodeSteps, AllowsTokens: true, Handle: listNodeSteps},
		{Name: api.MethodAudit, ClusterWide: true, AllowsTokens: true, Handle: listAudits},
		{Name: api.MethodLogs, LeaderOnly: true, ClusterWide: true, AllowsTokens: true, Handle: getLogs},
		{Name: api.MethodLiveMetrics, ControllersOnly: true, Handle: getLiveMetrics},
		{Name: api.MethodLocalLogs, ControllersOnly: true, Handle: getLocalLogs},
	}
}

// errPrivate returns the error for private nodes and partitions, which Slurm denies entirely
// instead of filtering.
func errPrivate() error { return &api.Error{Kind: api.ErrDenied, Text: slurm.TextDenied} }
