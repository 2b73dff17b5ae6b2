package slurm

import (
	"cmp"
	"slices"
	"strings"

	"muster/api"
)

// RPC holds the statistics of one Slurm message type, as sdiag(1) reports them.
type RPC struct {
	Type  uint32 // Slurm's message number; 0 if Slurm has no equivalent
	Name  string // such as REQUEST_JOB_INFO; Muster's method name if Type is 0
	Count uint64
	Time  uint64 // total, in microseconds
}

// Mean returns the average duration in microseconds, or 0 if there were no calls.
func (r *RPC) Mean() uint64 { return r.Time / max(1, r.Count) }

// IsAccounting reports whether Slurm would send the message to its accounting daemon, slurmdbd.
func (r *RPC) IsAccounting() bool { return strings.HasPrefix(r.Name, "DBD_") }

// messageType is a Slurm RPC message type.
type messageType struct {
	number uint32
	name   string
}

// messageTypes maps Muster's RPC methods to the messages that Slurm's commands send for the same
// purpose.
func messageTypes() map[string]messageType {
	return map[string]messageType{
		api.MethodPing.Name:              {1008, "REQUEST_PING"},
		api.MethodConfigure.Name:         {1003, "REQUEST_RECONFIGURE"},
		api.MethodLogLevel.Name:          {1010, "REQUEST_SET_DEBUG_LEVEL"},
		api.MethodLicenses.Name:          {1021, "REQUEST_LICENSE_INFO"},
		api.MethodAccountingList.Name:    {1410, "DBD_GET_ASSOCS"},
		api.MethodUsage.Name:             {1411, "DBD_GET_ASSOC_USAGE"},
		api.MethodAccountingChange.Name:  {1429, "DBD_MODIFY_ASSOCS"},
		api.MethodAccounting.Name:        {1444, "DBD_GET_JOBS_COND"},
		api.MethodConfig.Name:            {2001, "REQUEST_BUILD_INFO"},
		api.MethodJobs.Name:              {2003, "REQUEST_JOB_INFO"},
		api.MethodNodes.Name:             {2007, "REQUEST_NODE_INFO"},
		api.MethodPartitions.Name:        {2009, "REQUEST_PARTITION_INFO"},
		api.MethodWaitJob.Name:           {2021, "REQUEST_JOB_INFO_SINGLE"},
		api.MethodReservations.Name:      {2024, "REQUEST_RESERVATION_INFO"},
		api.MethodStats.Name:             {2035, "REQUEST_STATS_INFO"},
		api.MethodResetStats.Name:        {2035, "REQUEST_STATS_INFO"},
		api.MethodScript.Name:            {2051, "REQUEST_BATCH_SCRIPT"},
		api.MethodCrontab.Name:           {2200, "REQUEST_CRONTAB"},
		api.MethodSetCrontab.Name:        {2202, "REQUEST_UPDATE_CRONTAB"},
		api.MethodUpdateJob.Name:         {3001, "REQUEST_UPDATE_JOB"},
		api.MethodControlJob.Name:        {3001, "REQUEST_UPDATE_JOB"},
		api.MethodUpdateNode.Name:        {3002, "REQUEST_UPDATE_NODE"},
		api.MethodUpdatePartition.Name:   {3005, "REQUEST_UPDATE_PARTITION"},
		api.MethodUpdateReservation.Name: {3009, "REQUEST_UPDATE_RESERVATION"},
		api.MethodAllocate.Name:          {4001, "REQUEST_RESOURCE_ALLOCATION"},
		api.MethodSubmit.Name:            {4003, "REQUEST_SUBMIT_BATCH_JOB"},
		api.MethodReady.Name:             {4019, "REQUEST_JOB_READY"},
		api.MethodStep.Name:              {5001, "REQUEST_JOB_STEP_CREATE"},
		api.MethodStepLimit.Name:         {5007, "REQUEST_UPDATE_JOB_STEP"},
		api.MethodStepEnd.Name:           {5016, "REQUEST_STEP_COMPLETE"},
		api.MethodComplete.Name:          {5017, "REQUEST_COMPLETE_JOB_ALLOCATION"},
		api.MethodNodeSteps.Name:         {5027, "REQUEST_JOB_STEP_PIDS"},
		api.MethodCancel.Name:            {5032, "REQUEST_KILL_JOB"},
		api.MethodUserToken.Name:         {5039, "REQUEST_AUTH_TOKEN"},
	}
}

// RPCs aggregates call statistics by Slurm message type, most frequent first.
func RPCs(calls []api.StatsCall) []RPC {
	table := messageTypes()
	var out []RPC
	for _, c := range calls {
		m, ok := table[c.Method]
		if !ok {
			m = messageType{name: c.Method}
		}
		i := slices.IndexFunc(out, func(r RPC) bool { return r.Name == m.name })
		if i < 0 {
			i = len(out)
			out = append(out, RPC{Type: m.number, Name: m.name})
		}
		out[i].Count += c.Count
		out[i].Time += c.Sum
	}
	slices.SortStableFunc(out, func(a, b RPC) int { return cmp.Compare(b.Count, a.Count) })
	return out
}
