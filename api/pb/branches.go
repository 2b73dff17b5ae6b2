package pb

// Branches splits nodes into at most width groups of nearly equal size, for the
// forwarding tree of a step. The first node of each group is dialed directly, and the
// others are reached through it.
func Branches(nodes []uint32, width int) [][]uint32 {
	width = min(max(width, 1), len(nodes))
	out := make([][]uint32, 0, width)
	for ; width > 0; width-- {
		n := (len(nodes) + width - 1) / width
		out = append(out, nodes[:n:n])
		nodes = nodes[n:]
	}
	return out
}
