package sched

import (
	"muster/job"
	"muster/partition/placement"
)

// keptPicture is what is free when the promises are kept, too, of jobs that are still to be
// looked at (see promises).
type keptPicture struct {
	lines    []line // one without segments: as in the free picture
	licenses line
	careful  bool // the search goes by it
	pins     int  // promises of jobs that are still to be looked at
}

// begin makes the picture that of the free one.
func (k *keptPicture) begin(f *finder) {
	k.lines = roomFor(k.lines, len(f.lines))
	for i := range k.lines {
		k.lines[i].drop()
	}
	k.licenses.copy(&f.licenses)
	k.careful, k.pins = false, 0
}

// keeping tells whether there are promises of jobs that are still to be looked at, so that the two
// pictures may differ.
func (f *finder) keeping() bool { return f.kept != nil && f.kept.pins > 0 }

// careful tells whether the search goes by the kept picture.
func (f *finder) careful() bool { return f.kept != nil && f.kept.careful }

// carefully searches in the kept picture.
func (f *finder) carefully(search func() (spot, bool)) (spot, bool) {
	f.kept.careful = true
	s, ok := search()
	f.kept.careful = false
	return s, ok
}

// line is what is free on a node, in the picture that the search goes by.
func (f *finder) line(node int) *line {
	if f.careful() {
		return f.keptLine(node)
	}
	return &f.lines[node]
}

// keptLine is what is free on a node in the kept picture.
func (f *finder) keptLine(node int) *line {
	if k := f.kept; k != nil && k.lines[node].segments != nil {
		return &k.lines[node]
	}
	return &f.lines[node]
}

func (f *finder) licensesLine() *line {
	if k := f.kept; k != nil && k.careful {
		return &k.licenses
	}
	return &f.licenses
}

// follow keeps the kept picture up with a change of the free one.
func (k *keptPicture) follow(f *finder, s *spot, sign int) {
	changeAll(k.lines, s, sign)
	if f.grid != nil {
		f.keptOutlines.changedBy(s)
	}
	if len(s.licenses) > 0 {
		r := f.view.licenseRoom(s.licenses)
		k.licenses.change(s.start, s.end, &r, sign)
	}
}

// hold changes the kept picture alone.
func (k *keptPicture) hold(f *finder, s *spot, sign int) {
	if f.sharded {
		f.holdings.book(s, sign, true)
	}
	for i := range s.placed {
		if at := s.placed[i].Candidate; k.lines[at].segments == nil {
			k.lines[at].copy(&f.lines[at])
		}
	}
	changeAll(k.lines, s, sign)
	if f.grid != nil {
		f.keptOutlines.changedBy(s)
	}
	if len(s.licenses) > 0 {
		r := f.view.licenseRoom(s.licenses)
		k.licenses.change(s.start, s.end, &r, sign)
	}
	for i := range s.later {
		k.hold(f, &s.later[i], sign)
	}
}

// changeLine changes what is free on a node, in both pictures.
func (f *finder) changeLine(node int, from, to job.Time, r *placement.Resources, sign int) {
	f.taken++
	f.lines[node].change(from, to, r, sign)
	if f.grid != nil {
		f.freeOutlines.changed(node)
		f.keptOutlines.changed(node)
	}
	if f.kept != nil && f.kept.lines[node].segments != nil {
		f.kept.lines[node].change(from, to, r, sign)
	}
}
