// Package query handles the read-only RPCs: jobs, nodes, partitions, reservations, licenses,
// accounting, configuration and statistics.
//
// Handlers read one snapshot, and the ledger for finished jobs. They filter on the controller,
// apply PrivateData (see visibility) and stream large results in chunks. jobView and nodeView
// convert state to API records, and tableBuilder produces the text tables of sacctmgr, sshare and
// sprio.
package query

import (
	"context"
	"slices"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
)

// Methods returns the read-only RPCs. Any controller serves them from its own snapshot, except
// at api.ReadLive.
func Methods() []service.Method {
	return []service.Method{
		{Name: api.MethodPing, Handle: ping},
		{Name: api.MethodJobs, Handle: listJobs},
		{Name: api.MethodScript, OwnerOnly: true, Handle: getScript},
		{Name: api.MethodNodes, Handle: listNodes},
		{Name: api.MethodPartitions, Handle: listPartitions},
		{Name: api.MethodReservations, Handle: listReservations},
		{Name: api.MethodLicenses, Handle: listLicenses},
		{Name: api.MethodConfig, Handle: showConfig},
		{Name: api.MethodAccounting, Handle: listAccounting},
		{Name: api.MethodStats, Handle: getStats},
		{Name: api.MethodWhy, Handle: explainJob},
		{Name: api.MethodConfigHistory, Handle: listConfigHistory},
		{Name: api.MethodAccountingList, Handle: listTable},
		{Name: api.MethodCrontab, OwnerOnly: true, Handle: getCrontab},
		{Name: api.MethodUsage, Handle: reportUsage},
		{Name: api.MethodNodeSteps, Handle: listNodeSteps},
		{Name: api.MethodAudit, ClusterWide: true, Handle: listAudits},
		{Name: api.MethodLogs, LeaderOnly: true, ClusterWide: true, Handle: getLogs},
		{Name: api.MethodLocalLogs, ControllersOnly: true, Handle: getLocalLogs},
	}
}

// jobStream sends job records to the client in chunks.
type jobStream struct {
	ctx    context.Context
	r      *service.Request
	list   api.JobList
	buf    []byte
	sent   bool
	fields api.JobFields // optional parts that the records include
}

// next appends an empty record and returns it, sending the current chunk first if it is full. The
// record is valid until the next call.
func (s *jobStream) next() (*api.JobRecord, error) {
	if len(s.list.Jobs) == api.RecordsPerChunk(s.fields) {
		if err := s.flush(); err != nil {
			return nil, err
		}
	}
	s.list.Jobs = append(s.list.Jobs, api.JobRecord{})
	return &s.list.Jobs[len(s.list.Jobs)-1], nil
}

// flush sends the buffered records.
func (s *jobStream) flush() error {
	if err := s.ctx.Err(); err != nil {
		return err
	}
	err := s.send(s.list.Jobs)
	s.list.Jobs = s.list.Jobs[:0]
	s.sent = true
	return err
}

// send sends records, splitting them until each chunk fits in a frame. One user's oversized jobs
// must not break everyone's listings.
func (s *jobStream) send(records []api.JobRecord) error {
	list := s.list
	list.Jobs = records
	s.buf = wire.Encode(s.buf[:0], &list)
	switch half := len(records) / 2; {
	case len(s.buf) < api.MaxFrame:
	case half > 0:
		if err := s.send(records[:half]); err != nil {
			return err
		}
		return s.send(records[half:])
	default:
		records[0].Steps = truncateStepText(records[0].Steps)
		s.buf = wire.Encode(s.buf[:0], &list)
	}
	return s.r.Send(s.buf)
}

// truncateStepText returns a copy of steps with user-supplied strings shortened, for a job whose
// record exceeds a frame.
func truncateStepText(steps []job.Step) []job.Step {
	const maxLen = 32
	steps = slices.Clone(steps)
	for i := range steps {
		s := &steps[i]
		for _, text := range []*string{&s.Name, &s.Host, &s.CommandLine, &s.Stdin, &s.Stdout, &s.Stderr} {
			*text = (*text)[:min(len(*text), maxLen)]
		}
	}
	return steps
}

// close sends the remaining records. A response always has at least one chunk, which tells the
// client the time and the cluster name.
func (s *jobStream) close() error {
	if len(s.list.Jobs) == 0 && s.sent {
		return nil
	}
	return s.flush()
}
