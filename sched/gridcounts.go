package sched

import "math/bits"

// For jobs of many nodes the grid also keeps how many nodes of a partition are in a set,
// by column. It counts only those sets that somebody has asked for.

// tally is a number by column. A change of a stretch of columns is noted at both of its ends and summed
// up when somebody asks (a difference array): there are far more changes than questions.
type tally struct {
	sum    [gridRuns * runLength]int32
	change [gridRuns*runLength + 1]int32 // from each column on
	stale  bool                          // some change is not in sum
}

// add adds a number in columns [first, end).
func (t *tally) add(first, end int, n int32) {
	t.change[first] += n
	t.change[end] -= n
	t.stale = true
}

// now is the number in each column, until the next change.
func (t *tally) now() []int32 {
	if t.stale {
		by := int32(0)
		for col := range t.sum {
			by += t.change[col]
			t.sum[col] += by
		}
		clear(t.change[:])
		t.stale = false
	}
	return t.sum[:gridColumns]
}

// counts is the number of a partition's nodes in a row, by column.
func (m *Memory) counts(g *grid, part, row int) []int32 {
	at := &g.count[row*len(m.members)+part]
	if *at == nil {
		*at = &tally{}
		for word, of := range m.members[part] {
			if of != 0 {
				g.strip(word, row).count(of, *at)
			}
		}
	}
	return (*at).now()
}

// recount adds a set of nodes of a word, or with sign -1 takes it off, in columns [first, end) of all counts of a row.
func (m *Memory) recount(g *grid, word int, set uint64, row, first, end, sign int) {
	of := g.count[row*len(m.members):]
	for _, p := range m.parts[word] {
		if count := of[p.part]; count != nil && set&p.set != 0 {
			count.add(first, end, int32(sign*bits.OnesCount64(set&p.set)))
		}
	}
}

// memberships are which nodes are in which partitions.
type memberships struct {
	parts   [][]inPartition // of each word of nodes
	members [][]uint64      // nodes of each partition
}

// inPartition is the nodes of a word that are in a partition.
type inPartition struct {
	part int
	set  uint64
}

func membershipsOf(v *View) memberships {
	m := memberships{parts: make([][]inPartition, wordsFor(len(v.Nodes))), members: make([][]uint64, len(v.Partitions))}
	for p := range v.Partitions {
		m.members[p] = make([]uint64, wordsFor(len(v.Nodes)))
		for _, i := range v.Partitions[p].Nodes {
			m.members[p][i/64] |= 1 << (i % 64)
		}
		for word, set := range m.members[p] {
			if set != 0 {
				m.parts[word] = append(m.parts[word], inPartition{p, set})
			}
		}
	}
	return m
}
