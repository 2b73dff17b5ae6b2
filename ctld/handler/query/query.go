// Package query answers the calls that read: jobs, nodes, partitions,
// reservations, licences, accounting, configuration and counters. It filters
// where the data is and sends what was asked for, in chunks.
package query

import (
	"context"
	"slices"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
)

// Methods are the reading calls with their handlers. Every controller answers
// them from its own root; the leader is asked for what it alone hears.
func Methods() []service.Method {
	return []service.Method{
		{Name: api.MethodPing, Handle: ping},
		{Name: api.MethodJobs, Handle: jobs},
		{Name: api.MethodScript, Own: true, Handle: script},
		{Name: api.MethodNodes, Live: true, Handle: nodes},
		{Name: api.MethodPartitions, Handle: partitions},
		{Name: api.MethodReservations, Handle: reservations},
		{Name: api.MethodLicenses, Handle: licenses},
		{Name: api.MethodConfig, Live: true, Handle: config},
		{Name: api.MethodAccounting, Live: true, Handle: acctJobs},
		{Name: api.MethodStats, Live: true, Handle: stats},
		{Name: api.MethodWhy, Handle: why},
		{Name: api.MethodConfigs, Handle: configs},
		{Name: api.MethodBookList, Handle: bookList},
		{Name: api.MethodCrontab, Own: true, Handle: crontab},
		{Name: api.MethodUse, Live: true, Handle: use},
		{Name: api.MethodNodeSteps, Live: true, Handle: nodeSteps},
		{Name: api.MethodAudit, Site: true, Handle: audits},
		{Name: api.MethodLogs, Leader: true, Site: true, Handle: logs},
		{Name: api.MethodOwnLogs, Controllers: true, Handle: ownLogs},
	}
}

// jobStream sends job records in chunks.
type jobStream struct {
	ctx    context.Context
	r      *service.Request
	list   api.JobList
	buf    []byte
	sent   bool
	fields api.JobFields // of the records
}

// next makes room for one more record and returns it; the chunk is sent first if
// it is full. The record is valid until the next call.
func (s *jobStream) next() (*api.JobRecord, error) {
	if len(s.list.Jobs) == api.ChunkRecords(s.fields) {
		if err := s.flush(); err != nil {
			return nil, err
		}
	}
	s.list.Jobs = append(s.list.Jobs, api.JobRecord{})
	return &s.list.Jobs[len(s.list.Jobs)-1], nil
}

// flush sends what there is.
func (s *jobStream) flush() error {
	if err := s.ctx.Err(); err != nil {
		return err
	}
	err := s.send(s.list.Jobs)
	s.list.Jobs = s.list.Jobs[:0]
	s.sent = true
	return err
}

// send sends records in as many chunks as their length needs: those of one user must not make the
// listings of all fail.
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
		records[0].Steps = withShortTexts(records[0].Steps)
		s.buf = wire.Encode(s.buf[:0], &list)
	}
	return s.r.Send(s.buf)
}

// withShortTexts cuts what a user wrote of steps, for a job whose record is longer than a frame.
func withShortTexts(steps []job.Step) []job.Step {
	const most = 32
	steps = slices.Clone(steps)
	for i := range steps {
		s := &steps[i]
		for _, text := range []*string{&s.Name, &s.Host, &s.Line, &s.Stdin, &s.Stdout, &s.Stderr} {
			*text = (*text)[:min(len(*text), most)]
		}
	}
	return steps
}

// close sends the rest; an answer has at least one chunk, so that the reader
// knows the time and the cluster's name.
func (s *jobStream) close() error {
	if len(s.list.Jobs) == 0 && s.sent {
		return nil
	}
	return s.flush()
}
