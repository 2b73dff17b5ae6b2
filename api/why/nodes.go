package why

import (
	"cmp"

	"muster/api"
	"muster/internal/english"
)

// printNodeWaits explains how nodes hold up a job. w may be nil.
func (p *printer) printNodeWaits(w *api.NodeWaits) {
	if w == nil {
		return
	}
	if w.Absent != "" {
		p.line("The node daemon is stopped or starting on %s. Running processes continue there; new steps and cleanup wait for it.", w.Absent)
	}
	switch {
	case w.Silent == "":
	case w.Lease == 0:
		p.line("Not responding: %s.", w.Silent)
	default:
		p.line("Not responding: %s. The job gives up a silent node when its lease of %d seconds has expired.", w.Silent, w.Lease)
		p.line("If many nodes went silent together, the network is the likely cause, and it waits ten times as long for them to return.")
		if w.InPlace {
			p.line("That wait ends as soon as each silent node has a replacement that responds, if the job has restarts left.")
		}
	}
}

// printStaging explains a job's staging. s may be nil.
func (p *printer) printStaging(id string, s *api.WhyStaging) {
	switch {
	case s == nil:
		return
	case s.IsOut:
		p.line("Its results are being copied from %s, until %s at the latest. That time is charged; scancel %s stops the copy.", s.Nodes, p.date(s.Deadline), id)
	case s.Nodes != "":
		p.line("Its input is being copied to %s. Steps there start afterwards. That time is charged, and counts toward its time limit.", s.Nodes)
	}
	u := s.Unsaved
	if u == nil {
		return
	}
	p.line("Its results were not saved on %s. On %s: %s", cmp.Or(s.UnsavedNodes, u.Node), u.Node, english.Printable(u.Cause))
	if u.KeptUntil == 0 {
		p.line("If its disk is intact when it returns, they are kept in %s.", u.Dir)
	} else {
		p.line("They are kept until %s. To fetch them: srun -w %s cp -a %s DEST", p.date(u.KeptUntil), u.Node, u.Dir)
		p.line("If the node is out of service, ask an administrator for them.")
	}
}
