package placement

import "encoding/binary"

// AppendKey appends to b an encoding that is equal for two Requirements only if they are equal.
func (req *Requirements) Append(b []byte) []byte {
	flags := uint64(0)
	for i, on := range [...]bool{
		req.Overcommit, req.Whole, req.Cores, req.Track, req.Spread, req.Fewest, req.Contiguous,
		req.CoresNear, req.CoresAny, req.MixTypes, req.Alone, req.AllMinCPUs, req.TasksBound,
	} {
		if on {
			flags |= 1 << i
		}
	}
	for _, v := range [...]uint64{
		flags, uint64(req.MinNodes), uint64(req.MaxNodes), uint64(req.Tasks), uint64(req.PerNode), uint64(req.CPUsPerTask), uint64(req.CPUsPerGPU),
		uint64(req.MinCPUs), uint64(req.TasksPerCore), uint64(req.TasksPerSocket), uint64(req.TasksPerGPU), uint64(req.ThreadsUsed),
		uint64(req.Memory.Per), req.Memory.MB, uint64(req.MaxMemory), uint64(req.CoreSpec), uint64(len(req.Counts)),
	} {
		b = binary.AppendUvarint(b, v)
	}
	for _, v := range req.Counts {
		b = binary.AppendUvarint(b, uint64(v))
	}
	for _, text := range [...]string{req.Gres.Node.String(), req.Gres.Task.String(), req.Gres.Job.String()} {
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	if req.Others > 0 { // omitted by default, which keeps stored promise keys stable
		b = binary.AppendUvarint(b, uint64(req.Others))
	}
	if req.GPUsPerSocket > 0 {
		b = binary.AppendUvarint(append(b, 0), uint64(req.GPUsPerSocket))
	}
	return b
}
