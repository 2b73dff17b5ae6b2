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
		api.MethodPing:              {1008, "REQUEST_PING"},
		api.MethodConfigure:         {1003, "REQUEST_RECONFIGURE"},
		api.MethodLogLevel:          {1010, "REQUEST_SET_DEBUG_LEVEL"},
		api.MethodLicenses:          {1021, "REQUEST_LICENSE_INFO"},
		api.MethodAccountingList:    {1410, "DBD_GET_ASSOCS"},
		api.MethodUsage:             {1411, "DBD_GET_ASSOC_USAGE"},
		api.MethodAccountingChange:  {1429, "DBD_MODIFY_ASSOCS"},
		api.MethodAccounting:        {1444, "DBD_GET_JOBS_COND"},
		api.MethodConfig:            {2001, "REQUEST_BUILD_INFO"},
		api.MethodJobs:              {2003, "REQUEST_JOB_INFO"},
		api.MethodNodes:             {2007, "REQUEST_NODE_INFO"},
		api.MethodPartitions:        {2009, "REQUEST_PARTITION_INFO"},
		api.MethodWaitJob:           {2021, "REQUEST_JOB_INFO_SINGLE"},
		api.MethodReservations:      {2024, "REQUEST_RESERVATION_INFO"},
		api.MethodStats:             {2035, "REQUEST_STATS_INFO"},
		api.MethodResetStats:        {2035, "REQUEST_STATS_INFO"},
		api.MethodScript:            {2051, "REQUEST_BATCH_SCRIPT"},
		api.MethodCrontab:           {2200, "REQUEST_CRONTAB"},
		api.MethodSetCrontab:        {2202, "REQUEST_UPDATE_CRONTAB"},
		api.MethodUpdateJob:         {3001, "REQUEST_UPDATE_JOB"},
		api.MethodControlJob:        {3001, "REQUEST_UPDATE_JOB"},
		api.MethodUpdateNode:        {3002, "REQUEST_UPDATE_NODE"},
		api.MethodUpdatePartition:   {3005, "REQUEST_UPDATE_PARTITION"},
		api.MethodUpdateReservation: {3009, "REQUEST_UPDATE_RESERVATION"},
		api.MethodAllocate:          {4001, "REQUEST_RESOURCE_ALLOCATION"},
		api.MethodSubmit:            {4003, "REQUEST_SUBMIT_BATCH_JOB"},
		api.MethodReady:             {4019, "REQUEST_JOB_READY"},
		api.MethodStep:              {5001, "REQUEST_JOB_STEP_CREATE"},
		api.MethodStepLimit:         {5007, "REQUEST_UPDATE_JOB_STEP"},
		api.MethodStepEnd:           {5016, "REQUEST_STEP_COMPLETE"},
		api.MethodComplete:          {5017, "REQUEST_COMPLETE_JOB_ALLOCATION"},
		api.MethodNodeSteps:         {5027, "REQUEST_JOB_STEP_PIDS"},
		api.MethodCancel:            {5032, "REQUEST_KILL_JOB"},
		api.MethodUserToken:         {5039, "REQUEST_AUTH_TOKEN"},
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
