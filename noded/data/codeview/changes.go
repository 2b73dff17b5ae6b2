package codeview

import (
	"math"
	"sync"
	"time"

	"muster/internal/codesnap"
)

// This file tells the changes of jobs from the edits of the user, with the notes of codesnap.Write.

const (
	// noteDelay is how long a note lags behind a file that the job keeps open and writes.
	noteDelay = 250 * time.Millisecond
	// notePatience is how old a change without a note must be before it counts as an edit.
	notePatience = 5 * time.Second
)

// change keeps the note of one path up to date. Its methods do nothing if it is nil.
type change struct {
	project *project

	mu    sync.Mutex
	note  *codesnap.Write // as it was last stored
	timer *time.Timer     // set while the note lags
}

// findWrite returns the note of a path if the real file is as a job has left it, and otherwise nil. Unless f is nil, only jobs
// must have changed the file since that version.
func (p *project) findWrite(name string, f *codesnap.File) (*codesnap.Write, error) {
	stat, statErr := p.stat(name)
	deadline := time.Now().Add(p.patience - max(time.Since(time.Unix(stat.Mtim.Unix())), 0))
	for {
		w, err := p.store.Written(p.manifest, name)
		switch {
		case w == nil || f != nil && !w.Continues(f):
			return nil, err
		case statErr == nil && stat.Mtim.Nano() <= w.Until, statErr != nil && w.IsRemoved:
			return w, nil
		case statErr != nil:
			if _, err := p.stat(name); err == nil { // a job has put it back, and updated the note
				return p.findWrite(name, f)
			}
			return nil, nil
		case time.Now().After(deadline):
			return nil, nil
		}
		time.Sleep(noteDelay / 10)
	}
}

// beginChange prepares a change of a real file or a new package. It returns nil unless a snapshot holds that path, or a later one could.
func (p *project) beginChange(name string, isDir bool) (*change, error) {
	f := p.files[name]
	isNewModule := isDir && p.files[name+".py"] != nil || !isDir && p.mayBeNewModule(name, false)
	if f == nil && !isNewModule && (isDir || !codesnap.IsSource(name) || p.isIgnored(name)) {
		return nil, nil
	}
	entry, _ := p.changes.LoadOrStore(name, &change{project: p})
	c := entry.(*change)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.note != nil {
		return c, nil
	}
	note, err := p.findWrite(name, nil)
	if note == nil && err == nil {
		note = &codesnap.Write{Path: name, Job: p.job, Since: math.MaxInt64, IsRemoved: true}
		if stat, err := p.stat(name); err == nil {
			note.Since, note.Until, note.IsRemoved = stat.Mtim.Nano(), stat.Mtim.Nano(), false
		}
		if f != nil {
			note.Base = f.ModTime
		}
		err = p.store.NoteWrite(p.manifest, note)
	}
	switch {
	case err == nil:
		c.note = note
		return c, nil
	case f == nil && !isNewModule: // a full home directory must not cost the job its results
		return nil, nil
	}
	p.notices.tell(noticeUnstored, name, err)
	return nil, err
}

// changeOf returns the change of a path, or nil if this server has begun none.
func (p *project) changeOf(name string) *change {
	entry, _ := p.changes.Load(name)
	c, _ := entry.(*change)
	return c
}

// hasChanged reports whether the job has changed a path on this node.
func (p *project) hasChanged(name string) bool {
	c := p.changeOf(name)
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.note != nil
}

// announceRemoval must precede the file's removal, because a missing file has no time by which others could wait for the note.
func (c *change) announceRemoval() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	note := *c.note
	note.IsRemoved = true
	c.storeLocked(&note)
}

// noteSoon follows a change that is probably not the last.
func (c *change) noteSoon() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer == nil {
		c.timer = time.AfterFunc(noteDelay, c.noteNow)
	}
}

// noteNow follows a change.
func (c *change) noteNow() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer != nil {
		c.timer.Stop()
		c.timer = nil
	}
	// The note may have overwritten a newer one of another job, so the file is examined again. If it keeps changing, its writer
	// has a note to come.
	for tries := 0; c.note != nil && tries < 3; tries++ {
		note := *c.note
		stat, err := c.project.stat(note.Path)
		if note.IsRemoved = err != nil; err == nil {
			note.Until = stat.Mtim.Nano()
			note.Since = min(note.Since, note.Until)
		}
		if note == *c.note || !c.storeLocked(&note) {
			return
		}
	}
}

func (c *change) storeLocked(note *codesnap.Write) bool {
	p := c.project
	note.Job = p.job
	if err := p.store.NoteWrite(p.manifest, note); err != nil {
		p.notices.tell(noticeUnnoted, note.Path, err)
		return false
	}
	c.note = note
	return true
}
