package placement

import "encoding/binary"

// Append appends bytes that are equal for two needs only if the needs are.
func (n *Requirements) Append(b []byte) []byte {
	flags := uint64(0)
	for i, on := range [...]bool{n.Overcommit, n.Whole, n.Cores, n.Track, n.Spread, n.Fewest, n.Contiguous, n.CoresNear, n.CoresAny, n.MixTypes, n.Alone, n.AllMinCPUs, n.TasksBound} {
		if on {
			flags |= 1 << i
		}
	}
	for _, v := range [...]uint64{
		flags, uint64(n.MinNodes), uint64(n.MaxNodes), uint64(n.Tasks), uint64(n.PerNode), uint64(n.CPUsPerTask), uint64(n.CPUsPerGPU),
		uint64(n.MinCPUs), uint64(n.TasksPerCore), uint64(n.TasksPerSocket), uint64(n.TasksPerGPU), uint64(n.ThreadsUsed),
		uint64(n.Memory.Per), n.Memory.MB, uint64(n.MaxMemory), uint64(n.CoreSpec), uint64(len(n.Counts)),
	} {
		b = binary.AppendUvarint(b, v)
	}
	for _, v := range n.Counts {
		b = binary.AppendUvarint(b, uint64(v))
	}
	for _, text := range [...]string{n.Gres.Node.String(), n.Gres.Task.String(), n.Gres.Job.String()} {
		b = append(binary.AppendUvarint(b, uint64(len(text))), text...)
	}
	if n.Others > 0 { // promises of before there was such a thing have no such bytes
		b = binary.AppendUvarint(b, uint64(n.Others))
	}
	if n.GPUsPerSocket > 0 {
		b = binary.AppendUvarint(append(b, 0), uint64(n.GPUsPerSocket))
	}
	return b
}
