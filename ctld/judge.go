package ctld

import (
	"sync"
	"sync/atomic"
	"time"

	"muster/conf/jobsubmit"
	"muster/partition"
)

// judge keeps the site's program for submits as it was read last.
type judge struct {
	last atomic.Pointer[judged]
	slow sync.Mutex // held by the run that rests
}

// judgeRest is how long a run of the program rests after each 10,000 steps, which take about half a
// millisecond. Runs rest one after the other, so that all that loop have a tenth of a processor together.
const judgeRest = 5 * time.Millisecond

func (c *Controller) restOfJudge() {
	c.judge.slow.Lock()
	defer c.judge.slow.Unlock()
	<-c.clock.After(judgeRest)
}

type judged struct {
	from partition.JobSubmitScript
	prog *jobsubmit.Program
	err  error
}

// Judge implements service.Core.
func (c *Controller) Judge() (*jobsubmit.Program, error) {
	now := c.store.Snapshot().Cluster().JobSubmit
	if now.Text == "" {
		return nil, nil
	}
	last := c.judge.last.Load()
	if last == nil || last.from != now {
		last = &judged{from: now}
		last.prog, last.err = jobsubmit.Parse(now.Text, uint64(now.Steps))
		if last.prog != nil {
			last.prog.Rest = c.restOfJudge
		}
		c.judge.last.Store(last)
	}
	return last.prog, last.err
}
