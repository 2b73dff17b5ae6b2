package why

import "muster/api"

// printNodeWaits explains how nodes hold up a job. w may be nil.
func (p *printer) printNodeWaits(w *api.NodeWaits) {
	if w == nil {
		return
	}
	if w.Absent != "" {
		p.line("The node daemon is stopped or starting on %s. Running processes continue there; new steps and cleanup wait for it.", w.Absent)
	}
	if w.Staging != "" {
		p.line("Its input is being copied to %s. Steps there start afterwards.", w.Staging)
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
