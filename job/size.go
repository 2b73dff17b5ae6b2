package job

import (
	"slices"
	"strings"

	"muster/internal/wire"
)

// ApproxSize estimates the bytes of j's record from the parts that can be large, without encoding
// its steps. Use it to bound a batch of records.
func (j *Job) ApproxSize(sizer *wire.Sizer) int {
	const shareBytes = 64
	size := int(j.Attempt.StepBytes)
	for i := range j.ImagePins {
		size += sizer.Size(&j.ImagePins[i])
	}
	if j.Owner != nil {
		size += sizer.Size(j.Owner)
	}
	if j.Request != nil {
		size += sizer.Size(j.Request)
	}
	if j.Alloc != nil {
		size += shareBytes*len(j.Alloc.Nodes) + BroadcastBytes(j.Alloc.Broadcasts...)
	}
	return size
}

// WithoutArrayList returns j without a long --array list, which the history would repeat for each task. The record with
// the array's own ID keeps it.
func (j *Job) WithoutArrayList() *Job {
	const option, maxBytes = "--array=", 200
	if j.Array.JobID == 0 || j.Array.JobID == j.ID || j.Request.Invocation == nil {
		return j
	}
	options := j.Request.Invocation.Options
	isLong := func(o string) bool { return strings.HasPrefix(o, option) && len(o) > maxBytes }
	at := slices.IndexFunc(options, isLong)
	if at < 0 {
		return j
	}
	q := *j.Request
	q.Invocation = new(*q.Invocation)
	q.Invocation.Options = slices.DeleteFunc(slices.Clone(options), isLong)
	head := options[at][len(option):maxBytes]
	if before, rest, ok := strings.Cut(q.SubmitLine, head); ok {
		_, after, _ := strings.Cut(rest, " ")
		q.SubmitLine = strings.TrimSpace(before + head + "... " + after)
	}
	short := *j
	short.Request = &q
	return &short
}
