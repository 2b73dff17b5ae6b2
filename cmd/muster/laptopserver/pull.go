package laptopserver

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"muster/api/laptop"
	"muster/internal/codesnap"
)

// servePull lists the matching files or, without patterns, the edited code, and sends those that the laptop then asks for.
// After the listing, a failure only ends the channel.
func (p *project) servePull(ctx context.Context, patterns []string, in *bufio.Reader, out io.Writer) error {
	if _, err := os.Stat(p.root); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("this folder has no copy in %s; if it has one elsewhere, run muster push --to DIR --take-over", p.root)
	} else if err != nil {
		return fmt.Errorf("open the cluster's copy: %w", err)
	}
	if err := p.load(false); err != nil {
		return err
	}
	l := &lister{project: p, files: map[string]laptop.Listed{}}
	for _, pattern := range patterns {
		if err := l.addMatches(pattern); err != nil {
			return err
		}
	}
	reply := &laptop.Reply{Skipped: l.skipped}
	if len(patterns) == 0 {
		if err := l.addEdits(); err != nil {
			return err
		}
		p.findAdded(ctx, reply)
	}
	for _, name := range slices.Sorted(maps.Keys(l.files)) {
		reply.Listing = append(reply.Listing, l.files[name])
	}
	var wanted []int
	if laptop.WriteMessage(out, reply) != nil || laptop.ReadMessage(in, &wanted) != nil {
		return nil
	}
	message := laptop.NewWriter(out)
	for _, i := range wanted {
		if i < 0 || i >= len(reply.Listing) || p.sendFile(message, reply.Listing[i].Path) != nil {
			return nil
		}
	}
	message.Close()
	return nil
}

// sendFile sends a content, and then whether it is complete.
func (p *project) sendFile(message *laptop.Writer, name string) error {
	file, err := os.Open(p.path(name))
	if err == nil {
		defer file.Close()
		var info fs.FileInfo
		if info, err = file.Stat(); err == nil {
			_, err = io.CopyN(message, file, info.Size()) // a log may grow faster than it is sent
		}
	}
	var fetched laptop.Fetched
	if errors.Is(err, io.EOF) {
		fetched.Problem = "it is being rewritten"
	} else if err != nil {
		fetched.Problem = err.Error()
	}
	if err := message.EndContent(); err != nil {
		return err
	}
	return message.Value(&fetched)
}

// lister collects the files of a pull.
type lister struct {
	*project
	files   map[string]laptop.Listed
	skipped []string
}

func (l *lister) addMatches(pattern string) error {
	if !fs.ValidPath(pattern) {
		return fmt.Errorf("%q is not a path in the project", pattern)
	}
	names := []string{pattern}
	if _, err := os.Lstat(l.path(pattern)); err != nil {
		names, _ = fs.Glob(os.DirFS(l.root), pattern) // a malformed pattern is only a name
		switch {
		case len(names) > 0:
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
			return fmt.Errorf("cannot pull %s: %s on the cluster has no such file or folder", pattern, l.root)
		default:
			return fmt.Errorf("cannot pull %s: %w", pattern, err)
		}
	}
	for _, name := range names {
		if err := l.add(name, true); err != nil {
			return err
		}
	}
	return nil
}

func (l *lister) addEdits() error {
	for name, sent := range l.record.Files {
		info, err := lstat(l.path(name))
		if info != nil && info.Mode().IsRegular() && !sent.IsData {
			err = l.addFile(name, info)
		}
		if err != nil {
			return err
		}
	}
	maps.DeleteFunc(l.files, func(_ string, listed laptop.Listed) bool { return listed.IsAsSent })
	return nil
}

// add lists a file or a tree. It follows a link to a directory only if it was named, such as one to scratch storage.
func (l *lister) add(name string, isNamed bool) error {
	if strings.HasPrefix(name, codesnap.OriginFile) || path.Base(name) == ".git" {
		return nil
	}
	info, err := os.Lstat(l.path(name))
	isLink := err == nil && info.Mode()&fs.ModeSymlink != 0
	if isLink {
		if l.record.Files[name].IsLink && !isNamed {
			return nil
		}
		info, err = os.Stat(l.path(name))
	}
	switch {
	case errors.Is(err, fs.ErrNotExist) && !isLink: // a job has just removed it
		return nil
	case err != nil && !isLink:
		return err
	case err != nil, !utf8.ValidString(name), !info.IsDir() && !info.Mode().IsRegular():
	case !info.IsDir():
		return l.addFile(name, info)
	case isNamed || !isLink && !isInstalled(l.path(name)):
		return l.addDir(name)
	case path.Base(name) == "__pycache__":
		return nil
	}
	l.skipped = append(l.skipped, strings.ToValidUTF8(name, "?"))
	return nil
}

func (l *lister) addDir(name string) error {
	entries, err := os.ReadDir(l.path(name))
	for i := 0; err == nil && i < len(entries); i++ {
		err = l.add(path.Join(name, entries[i].Name()), false)
	}
	return err
}

func (l *lister) addFile(name string, info fs.FileInfo) error {
	listed := laptop.Listed{Path: name, Size: info.Size(), Modified: info.ModTime().UnixNano(), IsExecutable: info.Mode()&0o100 != 0}
	if sent, wasSent := l.record.Files[name]; wasSent {
		found, err := l.examine(name)
		if err != nil {
			return err
		}
		listed.IsAsSent = found.is(sent)
	}
	l.files[name] = listed
	return nil
}

// isInstalled reports whether a directory holds packages or bytecode, which are of no use on another system.
func isInstalled(dir string) bool {
	return path.Base(dir) == "__pycache__" || slices.ContainsFunc([]string{"pyvenv.cfg", "conda-meta"}, func(marker string) bool {
		_, err := os.Lstat(path.Join(dir, marker))
		return err == nil
	})
}
