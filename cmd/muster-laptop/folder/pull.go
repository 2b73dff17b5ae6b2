package folder

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"muster/api/laptop"
)

// Pulled is the result of Pull.
type Pulled struct {
	Files   int
	Bytes   int64
	Kept    []string // files that have changed on both sides
	Skipped []string // as in laptop.Reply
	Failed  []error

	Unfetched    []string // code that was made on the cluster, which is fetched only when it is named
	AddedProblem string   // as in laptop.Reply
}

// puller is the state of a Pull. It trusts nothing that the login host says, and writes only through root.
type puller struct {
	*Folder
	Pulled
	root     *os.Root
	force    bool
	safeDirs map[string]bool
}

// Pull fetches the files below the given paths or, without any, the cluster's edits of the code. It keeps a file that has
// changed on the laptop, unless force is set. It never deletes.
func (f *Folder) Pull(channel Channel, patterns []string, force bool) (*Pulled, error) {
	if err := f.loadMemory(); err != nil {
		return nil, err
	}
	request := &laptop.Request{Project: &f.Project, Pull: patterns}
	isAsked := func(name string) bool { return laptop.IsPulled(name, patterns) }
	if len(patterns) == 0 {
		request.PullsEdits = true
		isAsked = func(name string) bool { return f.memory.Sent[name].Hash != "" }
	}
	reply, err := channel.Exchange(request, nil)
	if err != nil {
		return nil, err
	}
	p := &puller{Folder: f, force: force, safeDirs: map[string]bool{".": true}}
	p.Skipped = reply.Skipped
	p.Unfetched = f.unfetched(reply.Added)
	p.AddedProblem = reply.AddedProblem
	if p.root, err = os.OpenRoot(f.Folder); err != nil {
		return nil, err
	}
	defer p.root.Close()
	var wanted []int
	for i, listed := range reply.Listing {
		if !fs.ValidPath(listed.Path) || !isAsked(listed.Path) {
			return nil, fmt.Errorf("the login host offers %.200q, which you did not ask for; nothing was fetched", listed.Path)
		}
		if isWanted, err := p.wants(listed); err != nil {
			p.fail(listed.Path, err)
		} else if isWanted {
			wanted = append(wanted, i)
		}
	}
	err = laptop.WriteMessage(channelWriter{channel.Out}, wanted)
	message := laptop.NewReader(channel.In)
	for i := 0; err == nil && i < len(wanted); i++ {
		err = p.fetch(reply.Listing[wanted[i]], message)
	}
	return &p.Pulled, errors.Join(readFailure(err), f.save())
}

func (p *puller) fail(name string, err error) {
	p.Failed = append(p.Failed, fmt.Errorf("cannot pull %s: %w", p.Relative(name), err))
}

// isGit reports whether some file system takes a name for .git, whose hooks and settings run programs. macOS ignores case
// and invisible characters. Windows ignores case and final dots and spaces, and has short names.
func isGit(name string) bool {
	name = strings.Map(func(r rune) rune {
		if r > '~' {
			return -1
		}
		return r
	}, strings.ToLower(name))
	name = strings.TrimRight(name, ". ")
	return name == ".git" || strings.HasPrefix(name, "git~")
}

// checkPath refuses a path that could lead to another file than it names. os.Root only keeps it inside the folder.
func (p *puller) checkPath(name string) error {
	if _, err := filepath.Localize(name); err != nil {
		return errors.New("this system cannot have a file of that name")
	}
	if slices.ContainsFunc(strings.Split(name, "/"), isGit) {
		return errors.New("it would be one of Git's own files")
	}
	return p.checkDir(path.Dir(name))
}

func (p *puller) checkDir(dir string) error {
	if p.safeDirs[dir] {
		return nil
	}
	if err := p.checkDir(path.Dir(dir)); err != nil {
		return err
	}
	info, err := p.root.Lstat(dir)
	if err == nil && !info.IsDir() {
		return fmt.Errorf("%s is a link or a file here", p.Relative(dir))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	p.safeDirs[dir] = true
	return nil
}

// localHash returns the hash of the laptop's file, or "" if there is none.
func (p *puller) localHash(name string) (string, error) {
	info, err := p.root.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() {
		return "", errors.New("it is a link or a directory here")
	}
	version, err := p.version(describe(name, info))
	return version.Hash, err
}

// wants reports whether the cluster may have something new for a file.
func (p *puller) wants(listed laptop.Listed) (bool, error) {
	sent, wasSent := p.memory.Sent[listed.Path]
	if wasSent && sent.IsLink {
		return false, nil
	}
	if err := p.checkPath(listed.Path); err != nil {
		return false, err
	}
	hash, err := p.localHash(listed.Path)
	if err != nil {
		return false, err
	}
	last, wasPulled := p.memory.Pulled[listed.Path]
	switch {
	case wasPulled && last.Size == listed.Size && last.Modified == listed.Modified:
		return hash == "" || p.force && hash != last.Hash, nil
	case wasSent && listed.IsAsSent && !wasPulled:
		return hash == "" && sent.IsData || p.force && hash != sent.Hash, nil
	}
	return true, nil
}

// fetch receives one file. It returns only the errors that end the pull.
func (p *puller) fetch(listed laptop.Listed, message *laptop.Reader) error {
	temp := path.Join(path.Dir(listed.Path), ".muster-pull-"+rand.Text())
	mode := fs.FileMode(0o666)
	if listed.IsExecutable {
		mode = 0o777
	}
	if err := p.root.MkdirAll(path.Dir(temp), 0o777); err != nil {
		return err
	}
	file, err := p.root.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	defer p.root.Remove(temp)
	size, err := io.Copy(file, message.Content())
	if err = errors.Join(err, file.Close()); err != nil {
		return err
	}
	var fetched laptop.Fetched
	if err := message.Value(&fetched); err != nil {
		return err
	}
	if fetched.Problem != "" {
		p.fail(listed.Path, errors.New(fetched.Problem))
	} else if err := p.install(listed, temp, size); err != nil {
		p.fail(listed.Path, err)
	}
	return nil
}

// install puts a fetched file in place, unless the laptop's own has changed. That is judged only now, because a
// download takes time.
func (p *puller) install(listed laptop.Listed, temp string, size int64) error {
	name := listed.Path
	arrived, err := p.hashAs(name, temp)
	if err != nil {
		return err
	}
	hash, err := p.localHash(name)
	if err != nil {
		return err
	}
	sent, last := p.memory.Sent[name].Hash, p.memory.Pulled[name].Hash
	switch {
	case hash == arrived:
	case hash == "", hash == sent, hash == last, p.force:
		if err := p.root.Rename(temp, name); err != nil {
			return err
		}
		delete(p.memory.Hashes, name)
		p.root.Chtimes(name, time.Time{}, time.Unix(0, listed.Modified)) // it is only a convenience
		p.Files++
		p.Bytes += size
	case arrived != last: // otherwise only the laptop has news
		p.Kept = append(p.Kept, name)
		return nil
	}
	p.memory.Pulled[name] = pulled{Hash: arrived, Size: listed.Size, Modified: listed.Modified}
	return nil
}

// hashAs returns the hash that the file temp would have under another name.
func (p *puller) hashAs(name, temp string) (string, error) {
	file, err := p.root.Open(temp)
	if err != nil {
		return "", err
	}
	defer file.Close()
	var content io.Reader = file
	if p.isWindows {
		if content, _, err = fromWindows(name, file); err != nil {
			return "", err
		}
	}
	return laptop.Hash(io.Discard, content)
}
