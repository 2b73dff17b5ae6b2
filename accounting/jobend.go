package accounting

import (
	"muster/internal/wire"
	"muster/job"
)

// DecodeJobEnd returns the job end time from an encoded Record, or 0 if the record holds no job.
// It skips all other fields, which is much cheaper than a full decode.
func DecodeJobEnd(record []byte) (job.Time, error) {
	var e endTimeRecord
	err := wire.Decode(record, &e)
	return e.job.times.End, err
}

// endTimeRecord and endTimeJob mirror the wire field numbers of Record and job.Job.
type endTimeRecord struct{ job endTimeJob }

// Code implements wire.Message.
func (e *endTimeRecord) Code(c *wire.Coder) { wire.Struct(c, 1, &e.job) }

type endTimeJob struct{ times job.Times }

// Code implements wire.Message.
func (j *endTimeJob) Code(c *wire.Coder) { wire.Struct(c, 15, &j.times) }
