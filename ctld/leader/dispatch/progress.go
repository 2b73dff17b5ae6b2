package dispatch

import (
	"muster/api/pb"
	"muster/job"
)

// newProgressWatch returns the value of pb.Launch.Progress, which is nil if the nodes need not watch
// the job.
func newProgressWatch(j *job.Job) *pb.ProgressWatch {
	o := &j.Request.Recovery
	if o.HangTimeout == 0 && !o.HasNotifySocket() {
		return nil
	}
	return &pb.ProgressWatch{TimeoutS: o.HangTimeout, Sign: uint32(o.Progress), HasSocket: o.HasNotifySocket(), Generation: j.Alloc.Generation}
}
