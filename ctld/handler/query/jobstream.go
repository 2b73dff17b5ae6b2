package query

import (
	"context"

	"muster/api"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// chunkBytes is the size at which a chunk of job records is sent, however few records it has.
const chunkBytes = 1 << 20

// jobStream sends job records to the client in chunks.
type jobStream struct {
	ctx     context.Context
	r       *service.Request
	view    *readmodel.Jobs
	header  api.JobList // starts every chunk
	one     api.JobList // holds the record being encoded
	coder   wire.Coder
	buf     []byte // the current chunk; empty if none has been started
	records int    // in buf
	sent    bool
}

func newJobStream(ctx context.Context, r *service.Request, v *readmodel.Jobs, snap *state.Snapshot, now job.Time) *jobStream {
	return &jobStream{
		ctx: ctx, r: r, view: v,
		header: api.JobList{Now: now, Cluster: snap.Cluster().Name, Zone: snap.Cluster().TimeZone},
		one:    api.JobList{Jobs: make([]api.JobRecord, 1)},
	}
}

// add appends the record of j to the response. The steps of a job that has many follow in chunks
// of their own.
func (s *jobStream) add(j *job.Job) error {
	rec := &s.one.Jobs[0]
	*rec = api.JobRecord{}
	s.view.Fill(rec, j)
	var steps []job.Step
	if j.Attempt.StepBytes > chunkBytes {
		steps, rec.Steps = rec.Steps, nil
	}
	s.encode(&s.one)
	s.records++
	for i := range steps {
		if len(s.buf) >= chunkBytes {
			if err := s.flush(); err != nil {
				return err
			}
		}
		more := api.MoreSteps(steps[i : i+1])
		s.encode(&more)
	}
	if len(steps) > 0 || len(s.buf) >= chunkBytes || s.records == api.RecordsPerChunk(s.view.Fields()) {
		return s.flush()
	}
	return nil
}

// encode appends the fields of part to the current chunk, starting one if necessary.
func (s *jobStream) encode(part wire.Message) {
	if len(s.buf) == 0 {
		s.buf = s.coder.Append(s.buf, &s.header)
	}
	s.buf = s.coder.Append(s.buf, part)
}

// flush sends the current chunk.
func (s *jobStream) flush() error {
	if err := s.ctx.Err(); err != nil {
		return err
	}
	err := s.r.Send(s.buf)
	s.buf = s.buf[:0]
	s.records = 0
	s.sent = true
	return err
}

// close sends the remaining records. A response always has at least one chunk, which tells the
// client the time and the cluster name.
func (s *jobStream) close() error {
	if len(s.buf) == 0 && s.sent {
		return nil
	}
	s.encode(&api.JobList{})
	return s.flush()
}
