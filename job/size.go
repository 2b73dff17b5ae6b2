package job

import "muster/internal/wire"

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
