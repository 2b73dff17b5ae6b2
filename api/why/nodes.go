package why

import (
	"cmp"
	"time"

	"muster/api"
	"muster/internal/english"
	"muster/job"
	"muster/partition"
)

var proofCauses = map[api.ProofCause]string{
	api.ProofForPartition: "The partition's fence setting requires that.",
	api.ProofForOutage:    "The controllers hear at most half of the nodes, and the others may keep their jobs running as in an outage of the controllers.",
	api.ProofForVersion:   "That node does not freeze it, because the node or the attempt dates from before an upgrade, or the job could not be requeued when it started.",
}

// printNodeWaits explains how nodes hold up a job. w may be nil.
func (p *printer) printNodeWaits(w *api.NodeWaits) {
	if w == nil {
		return
	}
	if w.Absent != "" {
		p.line("The node daemon is stopped or starting on %s. Running processes continue there; new steps and cleanup wait for it.", w.Absent)
	}
	if w.Freezing != "" {
		p.line("It may still be running on %s, which is down and does not respond. It goes on once that node must have frozen it, after about %s of silence.",
			w.Freezing, partition.LeaseTimeout(w.FreezeAfter).Round(time.Second))
	}
	if w.Unproven != "" {
		p.line("It waits for proof that it has stopped on %s, which is down and does not respond, so that two attempts never run at once. %s", w.Unproven, proofCauses[w.ProofCause])
		p.line("The node gives that proof when it reconnects or reboots. If it is off, an administrator can confirm that: scontrol update NodeName=%s State=FENCED", w.Unproven)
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
	p.printLeftovers(s.Leftovers)
	u := s.Unsaved
	if u == nil {
		return
	}
	p.line("Its results were not saved on %s. On %s: %s", cmp.Or(s.UnsavedNodes, u.Node), u.Node, english.Printable(u.Cause))
	if u.KeptUntil == 0 {
		p.line("Unless its disk was lost, they are kept in %s.", u.Place())
	} else {
		p.line("They are kept until %s. To fetch them: srun -w %s cp -a %s DEST", p.date(u.KeptUntil), u.Node, u.Dir)
		p.line("They go sooner if the node's disk runs full. If the node is out of service, ask an administrator for them.")
	}
}

// printLeftovers says where the files from a job's private directories are. l may be nil.
func (p *printer) printLeftovers(l *job.Leftovers) {
	switch {
	case l == nil:
		return
	case l.KeptUntil == 0:
		p.line("It left temporary files on %s, which had no room to keep them.", l.Node)
	default:
		p.line("It left temporary files on %s, which keeps them until %s if it has room. To fetch them: srun -w %s cp -a %s DEST",
			l.Node, p.date(l.KeptUntil), l.Node, english.Printable(l.Dir))
	}
	if l.OtherNodes > 0 {
		p.line("It also left some on %s, where the path has the name of that node.", english.Count(int(l.OtherNodes), "other node"))
	}
}
