package transfer

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"time"

	"muster/job"
)

// A remote has neither locks nor exclusive creation. A writer that is not alone therefore works in three steps:
//
//  1. It uploads its results below a prefix of its own.
//  2. It copies them to their names, within the server. An object of the same submission is first moved aside.
//  3. It deletes its own copies, except where another writer's prefix holds a different file of the same name.
//
// Two writers that overlap in step 2 may overwrite each other's object, but then each finds the other's copy in step 3.

// object is an entry of rclone's listing.
type object struct {
	Path    string
	Size    int64
	IsDir   bool
	ModTime time.Time // when the server got it, if the server tells
	Hashes  map[string]string
}

// equals reports whether two objects are certain to have the same contents.
func (o object) equals(other object) bool {
	for kind, hash := range o.Hashes {
		if hash != "" && hash == other.Hashes[kind] {
			return o.Size == other.Size
		}
	}
	return false
}

// sharedSave is one writer's copy of a result to a remote.
type sharedSave struct {
	*rclone
	destination string // as the user has named it; it ends with a slash or a colon
	copies      string // holds the prefixes of the submission's writers
	own         string // this writer's prefix
}

// saveShared is save for a submission with several writers.
func (r *rclone) saveShared(ctx context.Context, res *result, destination string, m *meter) error {
	s := &sharedSave{rclone: r, destination: destination}
	s.copies = fmt.Sprintf("%sjob-%d-copies/", s.destination, r.keeper.submission.Job)
	s.own = s.copies + r.keeper.writer + "/"
	if err := r.upload(ctx, res, s.own, m); err != nil {
		return err
	}
	s.onDirectory(ctx, "mkdir", s.own) // on a file system, an empty result has created nothing to list
	own, err := s.list(ctx, s.own, nil)
	if err != nil {
		return err
	}
	if len(own) > 0 {
		if err := s.publish(ctx, own); err != nil {
			return err
		}
	}
	return s.removeCopies(ctx, own)
}

// list returns the objects below a prefix by their names. names is as for commandFor.
func (s *sharedSave) list(ctx context.Context, prefix string, names []string) (map[string]object, error) {
	args := []string{"lsjson", "--recursive", "--files-only", "--no-mimetype", "--use-server-modtime", "--hash"}
	return s.decodeListing(s.commandFor(ctx, s.destination, names, args, prefix))
}

// decodeListing runs rclone lsjson, and returns the entries by their names. That of a directory ends with a slash.
func (r *rclone) decodeListing(cmd *exec.Cmd) (map[string]object, error) {
	text, err := r.output(cmd)
	if err != nil {
		return nil, err
	}
	var list []object
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		return nil, fmt.Errorf("decode rclone's listing: %w", err)
	}
	objects := make(map[string]object, len(list))
	for _, o := range list {
		if o.IsDir {
			o.Path += "/"
		}
		objects[o.Path] = o
	}
	return objects, nil
}

// publish is step 2.
func (s *sharedSave) publish(ctx context.Context, own map[string]object) error {
	names := slices.Sorted(maps.Keys(own))
	existing, err := s.list(ctx, s.destination, names)
	if err != nil {
		return err
	}
	var free, taken []string
	for _, name := range names {
		switch old, exists := existing[name]; {
		case !exists || !s.keeper.submission.MayHaveWritten(old.ModTime):
			free = append(free, name)
		case !old.equals(own[name]):
			taken = append(taken, name)
		}
	}
	if len(free) > 0 {
		if err := s.run(s.commandFor(ctx, s.destination, free, s.withinFlags(s.own, "copy"), s.own, s.destination), nil); err != nil {
			return err
		}
	}
	if taken = s.withoutIdentical(ctx, taken, s.destination); len(taken) == 0 {
		return nil
	}
	suffix, err := s.unusedSuffix(ctx, taken)
	if err != nil {
		return err
	}
	if err := s.run(s.commandFor(ctx, s.destination, taken, s.withinFlags(s.own, "copy", "--suffix="+suffix), s.own, s.destination), nil); err != nil {
		return err
	}
	for _, name := range taken {
		s.keeper.note(s.destination+name, name+suffix)
	}
	return nil
}

// withoutIdentical removes the names whose objects below a prefix have the contents of this writer's. On an S3 server, equal
// objects may have different ETags. rclone reads only objects of the same size, and stops at the first difference.
func (s *sharedSave) withoutIdentical(ctx context.Context, names []string, prefix string) []string {
	if len(names) == 0 || !s.isS3(prefix) {
		return names
	}
	report, err := s.compare(ctx, s.destination, names, []string{"--download"}, s.own, prefix)
	if err != nil {
		return names // in doubt, both are kept
	}
	return slices.DeleteFunc(names, func(name string) bool {
		_, isSame := slices.BinarySearch(report.same, name)
		return isSame
	})
}

// unusedSuffix returns a suffix with which none of the names exists. An earlier try may have used the first.
func (s *sharedSave) unusedSuffix(ctx context.Context, names []string) (string, error) {
	first := s.keeper.displacedSuffix()
	for n, suffix := 2, first; ; n, suffix = n+1, fmt.Sprintf("%s-%d", first, n) {
		var asides []string
		for _, name := range names {
			asides = append(asides, name+suffix)
		}
		if found, err := s.list(ctx, s.destination, asides); err != nil || len(found) == 0 {
			return suffix, err
		}
	}
}

// removeCopies is step 3.
func (s *sharedSave) removeCopies(ctx context.Context, own map[string]object) error {
	all, err := s.list(ctx, s.copies, nil)
	if err != nil {
		return err
	}
	conflicts := map[string][]string{} // by the other writer
	for _, path := range slices.Sorted(maps.Keys(all)) {
		writer, name, _ := strings.Cut(path, "/")
		if mine, isShared := own[name]; isShared && writer != s.keeper.writer && !mine.equals(all[path]) {
			conflicts[writer] = append(conflicts[writer], name)
		}
	}
	for _, writer := range slices.Sorted(maps.Keys(conflicts)) {
		names := slices.DeleteFunc(conflicts[writer], func(name string) bool { return own[name].Path == "" })
		for _, name := range s.withoutIdentical(ctx, names, s.copies+writer) {
			delete(own, name)
			s.keeper.note(s.own+name, s.copies+writer+"/"+name)
		}
	}
	if len(own) > 0 {
		if err := s.run(s.commandFor(ctx, s.destination, slices.Collect(maps.Keys(own)), []string{"delete"}, s.own), nil); err != nil {
			s.warn(err.Error()) // the results are saved, and the user may lack the right to delete
		}
	}
	s.onDirectory(ctx, "rmdirs", s.own)
	s.onDirectory(ctx, "rmdir", s.copies)
	return nil
}

// onDirectory runs a command on a directory, if the remote has such. It may fail, as when other writers still use that.
func (s *sharedSave) onDirectory(ctx context.Context, verb, path string) {
	if !strings.HasPrefix(path, job.S3Scheme) {
		s.commandFor(ctx, s.destination, nil, []string{verb}, path).Run()
	}
}
