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
type endTimeRecord struct {
	job endTimeJob `wire:"1"`
}

type endTimeJob struct {
	times job.Times `wire:"15"`
}
