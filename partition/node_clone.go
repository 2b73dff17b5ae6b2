package partition

import (
	"slices"
	"time"

	"muster/job"
)

// Clone is a machine that has presented a node's certificate while the node's own machine was answering.
type Clone struct {
	BootID  string `wire:"1"`
	Journal string `wire:"2"`
	// Address and OriginalAddress describe the two machines, as in "gpu3 at 10.0.0.7".
	Address         string   `wire:"3"`
	OriginalAddress string   `wire:"4"`
	RefusedAt       job.Time `wire:"5"` // of a recent refusal
}

// maxClones bounds Node.Clones.
const maxClones = 8

// cloneActiveFor exceeds the longest pause of a refused daemon between two tries.
const cloneActiveFor = time.Minute

// ActiveClones returns the clones whose daemons still try to connect.
func (n *Node) ActiveClones(now job.Time) []Clone {
	return slices.DeleteFunc(slices.Clone(n.Clones), func(c Clone) bool { return now.Sub(c.RefusedAt) >= cloneActiveFor })
}

// FindClone returns the clone with the given boot and journal, or nil. n may be nil.
func (n *Node) FindClone(bootID, journal string) *Clone {
	for i := 0; n != nil && i < len(n.Clones); i++ {
		if c := &n.Clones[i]; c.BootID == bootID && c.Journal == journal {
			return c
		}
	}
	return nil
}

// AddClone adds or replaces the record of a clone. It does not modify the slice in n.Clones.
func (n *Node) AddClone(c Clone) {
	n.ForgetClone(c.BootID, c.Journal)
	n.Clones = append(n.Clones[max(0, len(n.Clones)+1-maxClones):], c)
}

// ForgetClone removes the record of a clone, if there is one. It does not modify the slice in n.Clones.
func (n *Node) ForgetClone(bootID, journal string) {
	n.Clones = slices.DeleteFunc(slices.Clone(n.Clones), func(c Clone) bool { return c.BootID == bootID && c.Journal == journal })
	if len(n.Clones) == 0 {
		n.Clones = nil
	}
}
