package transfer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// result describes a file or a directory that goes to a remote. Unless noted, names are those of rclone's listings.
type result struct {
	path        string                 // without links
	fileName    string                 // the name of the copy, unless the result is a directory
	types       map[string]fs.FileMode // of the files, links and directories; a link's name has no linkSuffix
	executables []string               // sorted
	linkFiles   []string               // regular files whose names end with linkSuffix, as a stage-in leaves them
	emptyDirs   []string               // by their local names
}

func examineResult(name string) (*result, error) {
	root, err := filepath.EvalSymlinks(name)
	if err != nil {
		return nil, err
	}
	res := &result{path: root, types: map[string]fs.FileMode{}}
	empty := map[string]bool{}
	err = filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
		if err != nil || file == root && d.IsDir() || d.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 {
			return err
		}
		local := strings.TrimPrefix(file, root+"/")
		if file == root {
			local = filepath.Base(name)
			res.fileName = listedName(local)
		}
		res.types[listedName(local)] = d.Type()
		delete(empty, filepath.Dir(local))
		if d.IsDir() {
			empty[local] = true
		}
		info, err := d.Info()
		switch {
		case err != nil:
		case file != root && info.Mode().IsRegular() && strings.HasSuffix(local, linkSuffix):
			res.linkFiles = append(res.linkFiles, listedName(local))
		case isExecutable(info):
			res.executables = append(res.executables, listedName(local))
		}
		return err
	})
	slices.Sort(res.executables)
	res.emptyDirs = slices.Sorted(maps.Keys(empty))
	return res, err
}

// withoutLinkFiles returns the filters that leave out res.linkFiles.
func (res *result) withoutLinkFiles() (filters []string) {
	for _, name := range res.linkFiles {
		filters = append(filters, "--exclude=/"+quoteGlob(name))
	}
	return filters
}

var globSyntax = regexp.MustCompile(`[*?\\\[\]{}]`)

func quoteGlob(name string) string { return globSyntax.ReplaceAllString(name, `\$0`) }

// listedName returns the name that rclone has for a local file. It shows control characters as their Unicode pictures, and
// quotes the pictures themselves; see "Restricted filenames" in its manual.
var listedName = func() func(string) string {
	pairs := []string{"\x7f", "␡", "␡", "‛␡"}
	for c := rune(1); c < ' '; c++ {
		pairs = append(pairs, string(c), string('␀'+c), string('␀'+c), "‛"+string('␀'+c))
	}
	return strings.NewReplacer(pairs...).Replace
}()

// A bucket can hold a file, a link and a directory of one name side by side, but no file system can receive them. So once
// a result is saved, the other forms of its names must go.

// removeOtherForms deletes an older submission's file where the result has a link, and the reverse, just as a file replaces
// a file. In every other conflict, the earlier form gets a new name.
func (r *rclone) removeOtherForms(ctx context.Context, res *result, destination string) error {
	existing, err := r.listAround(ctx, res, destination)
	if err != nil {
		return err
	}
	var outdated []string
	for _, path := range slices.Sorted(maps.Keys(existing)) {
		o, name, form := existing[path], path, fs.FileMode(0)
		if _, isOwn := res.types[path]; o.IsDir {
			form = fs.ModeDir
		} else if link, isLink := strings.CutSuffix(path, linkSuffix); isLink && !isOwn {
			name, form = link, fs.ModeSymlink
		}
		name = strings.TrimSuffix(name, "/")
		own, isTaken := res.types[name]
		if !isTaken || own == form {
			continue
		}
		if (own|form)&fs.ModeDir == 0 && (r.keeper == nil || !r.keeper.submission.MayHaveWritten(o.ModTime)) {
			outdated = append(outdated, path)
			continue
		}
		aside := name + ".before-" + r.writer
		for n := 2; existing[aside].Path != "" || existing[aside+"/"].Path != "" || existing[aside+linkSuffix].Path != ""; n++ {
			aside = fmt.Sprintf("%s.before-%s-%d", name, r.writer, n)
		}
		aside += strings.TrimPrefix(path, name)
		err = errors.Join(err, r.moveAside(ctx, o, destination, aside))
	}
	if len(outdated) > 0 {
		err = errors.Join(err, r.run(r.commandFor(ctx, destination, outdated, []string{"delete"}, destination), nil))
	}
	return err
}

func (r *rclone) moveAside(ctx context.Context, o object, destination, aside string) error {
	verb := "moveto"
	if o.IsDir {
		verb = "move"
		files, err := r.output(r.commandFor(ctx, destination, nil, []string{"lsf", "--recursive", "--files-only"}, destination+o.Path))
		if err != nil || files == "" { // a stage-in copes with an empty directory
			return err
		}
	}
	if err := r.run(r.commandFor(ctx, destination, nil, r.withinFlags(destination, verb), destination+o.Path, destination+aside), nil); err != nil {
		return err
	}
	r.notify(fmt.Sprintf("a result of another type has taken the name of %s, which is kept as %s", destination+o.Path, aside))
	return nil
}

// withinFlags returns the arguments for a copy within a remote. See uploadFlags.
func (r *rclone) withinFlags(remote string, args ...string) []string {
	if r.isS3(remote) {
		return slices.Concat(args, uploadFlags, []string{"--ignore-times"})
	}
	return append(args, "--ignore-times")
}

// listAround lists the directories of a destination to which a result has been saved. The destination may have many others.
// The name of a directory ends with a slash.
func (r *rclone) listAround(ctx context.Context, res *result, destination string) (map[string]object, error) {
	const maxFilters = 100 // each is matched against each object
	args := []string{"lsjson", "--no-mimetype", "--use-server-modtime"}
	var filters []string
	for name, form := range res.types {
		if form.IsDir() && !strings.Contains(name, "/") {
			filters = append(filters, "--include=/"+quoteGlob(name)+"/**")
		}
	}
	objects, err := r.decodeListing(r.commandFor(ctx, destination, nil, args, destination))
	if err != nil || len(filters) == 0 {
		return objects, err
	}
	if len(filters) > maxFilters {
		filters = nil
	}
	below, err := r.decodeListing(r.commandFor(ctx, destination, nil, slices.Concat(args, filters, []string{"--recursive"}), destination))
	maps.Copy(objects, below)
	return objects, err
}
