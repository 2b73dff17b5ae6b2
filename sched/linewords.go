package sched

import (
	"math/bits"

	"muster/job"
)

// Between two plans most nodes of a large cluster stay as they are. The view says so for 64 at a time
// (View.Versions), and what was worked out of these is not looked at again.

// nodeWord is what a memory has of 64 nodes in a row.
type nodeWord struct {
	version     uint64    // of the view that they were last looked at in
	same        bool      // that is so in the present view, too
	from, until job.Time  // in between all their lines would be drawn the same
	running     []jobCPUs // see runningOn
	unowned     bool      // see origin
	counted     bool      // running is worked out
}

// jobCPUs says that a job has so many CPUs on each of some nodes of a word.
type jobCPUs struct {
	job   job.ID
	cpus  int
	nodes uint64
}

// compareWords notes which words of nodes are as in the last view.
func (m *Cache) compareWords(v *View) {
	known := v.Versions != nil && same(m.nodes, v.Nodes)
	for i := range m.words {
		w := &m.words[i]
		w.same = known && w.version == v.Versions[i]
		w.counted, w.unowned = w.counted && w.same, w.unowned && w.same
		if i < len(v.Versions) {
			w.version = v.Versions[i]
		}
	}
	m.nodes = v.Nodes
}

// nodesOfWord are the places in the view of the nodes of a word.
func (v *View) nodesOfWord(word int) (first, end int) {
	return word * 64, min(len(v.Nodes), word*64+64)
}

// runningOn lists what jobs hold of the nodes of a word. A job of many nodes is there once, as a rule.
func (f *finder) runningOn(word int) []jobCPUs {
	w := &f.words[word]
	if w.counted {
		return w.running
	}
	list, above := w.running[:0], 0 // above: where the jobs of the node before begin
	for node, end := f.view.nodesOfWord(word); node < end; node++ {
		n, before := &f.view.Nodes[node], len(list)
		for k := range n.Allocs {
			x := jobCPUs{n.Allocs[k].Job, n.Allocs[k].Resources.Cores * n.Host.Threads, 1 << (node % 64)}
			if at := above + k; at < before && list[at].job == x.job && list[at].cpus == x.cpus && list[at].nodes&x.nodes == 0 {
				list[at].nodes |= x.nodes
			} else {
				list = append(list, x)
			}
		}
		if len(list) > before {
			above = before
		}
	}
	w.running, w.counted = list, true
	return list
}

// on is how many CPUs the job has on some nodes of the word.
func (x *jobCPUs) on(nodes uint64) int { return x.cpus * bits.OnesCount64(x.nodes&nodes) }
