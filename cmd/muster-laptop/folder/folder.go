// Package folder is the laptop's side of a project: it sends the changes of a folder, and fetches files into it.
package folder

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"muster/api/laptop"
	"muster/cmd/muster-laptop/statedir"
	"muster/internal/codesnap"
)

// Folder is a project on the laptop.
type Folder struct {
	laptop.Project
	dir  statedir.Dir
	host string

	memory    memory
	isWindows bool // its files have no executable bit, and Git gives its scripts DOS line breaks
}

// memory is what the laptop knows about the copy on one host. The cluster's record decides if they disagree.
type memory struct {
	Dir    string
	Sent   laptop.Manifest
	Pulled map[string]pulled // since the file was last sent
	Hashes map[string]hashed
	Pushed map[string]bool   // the paths that muster push has named
	Told   map[string]string // the state of each file about which the user has had a notice
}

// pulled is the version of a file that was last fetched.
type pulled struct {
	Hash           string // of the laptop's file, as it would be sent
	Size, Modified int64  // on the cluster
}

// hashed spares a file that has the same size, time and mode from being read again.
type hashed struct {
	Size, Modified int64
	Mode           fs.FileMode
	File           laptop.File
}

// settleTime is the age from which a file's time is trusted. A younger file can change again within one tick of its clock.
const settleTime = 2 * time.Second

// Find returns the project that contains workDir. It fails for the home directory.
func Find(dir statedir.Dir, host, workDir string) (*Folder, error) {
	workDir, err := filepath.EvalSymlinks(workDir)
	if err != nil {
		return nil, err
	}
	root, err := codesnap.FindRoot(workDir)
	if err != nil {
		return nil, err
	}
	f := &Folder{dir: dir, host: host, isWindows: runtime.GOOS == "windows"}
	f.Folder = root
	if _, err := os.Lstat(filepath.Join(root, ".git")); err != nil { // only an earlier command can tell where the project begins
		for !f.IsKnown() && filepath.Dir(f.Folder) != f.Folder {
			f.Folder = filepath.Dir(f.Folder)
		}
		if !f.IsKnown() {
			f.Folder = root
		}
	}
	subdir, err := filepath.Rel(f.Folder, workDir)
	f.Subdir = filepath.ToSlash(subdir)
	return f, err
}

// stateFile returns the name of the file that holds f.Dir. It is small, because every query reads it.
func (f *Folder) stateFile() string {
	key := sha256.Sum256([]byte(f.host + "\x00" + f.Folder))
	return fmt.Sprintf("folder-%x", key[:8])
}

func (f *Folder) memoryFile() string { return f.stateFile() + "-files" }

// IsKnown reports whether the folder has been sent to the host.
func (f *Folder) IsKnown() bool {
	_, err := os.Stat(f.dir.Path(f.stateFile()))
	return err == nil
}

// Lock waits for other commands that send or fetch the folder's files. It must precede Load for those.
func (f *Folder) Lock() (unlock func(), err error) { return statedir.Lock(f.dir.Path(f.stateFile())) }

// Load completes f.Project.
func (f *Folder) Load() (err error) {
	f.Dir = "projects/" + filepath.Base(f.Folder)
	if _, err := f.dir.Load(f.stateFile(), &f.Dir); err != nil {
		return err
	}
	if f.Host, err = os.Hostname(); err != nil {
		return err
	}
	const name = "laptop.json"
	unlock, err := statedir.Lock(f.dir.Path(name))
	if err != nil {
		return err
	}
	defer unlock()
	if exists, err := f.dir.Load(name, &f.Laptop); exists || err != nil {
		return err
	}
	f.Laptop = rand.Text()
	return f.dir.Save(name, f.Laptop)
}

func (f *Folder) loadMemory() error {
	f.memory = memory{Sent: laptop.Manifest{}, Pulled: map[string]pulled{}, Hashes: map[string]hashed{}, Pushed: map[string]bool{}}
	_, err := f.dir.Load(f.memoryFile(), &f.memory)
	if f.memory.Dir != f.Dir {
		f.memory.Dir = f.Dir
		clear(f.memory.Sent)
		clear(f.memory.Pulled)
		clear(f.memory.Pushed)
		clear(f.memory.Told)
	}
	return err
}

// MoveCopy chooses another directory on the cluster, from the next Send on that the cluster answers.
func (f *Folder) MoveCopy(dir string) {
	if home, err := os.UserHomeDir(); err == nil && filepath.IsAbs(dir) && codesnap.Contains(home, dir) { // the shell has expanded ~
		dir, _ = filepath.Rel(home, dir) // Contains has done that too
	}
	f.Dir = path.Clean(strings.TrimPrefix(filepath.ToSlash(dir), "~/"))
}

// Copy returns the name of the cluster's copy for messages.
func (f *Folder) Copy() string {
	if path.IsAbs(f.Dir) {
		return f.Dir
	}
	return "~/" + f.Dir
}

// Paths turns the arguments of a command into paths in the project.
func (f *Folder) Paths(args []string) ([]string, error) {
	var names []string
	for _, arg := range args {
		name := filepath.Join(filepath.FromSlash(f.Subdir), arg)
		if filepath.IsAbs(arg) {
			name, _ = filepath.Rel(f.Folder, arg) // "" is refused
		}
		if !filepath.IsLocal(name) {
			return nil, fmt.Errorf("%s is outside the project %s; use scp for other files", arg, f.Folder)
		}
		names = append(names, filepath.ToSlash(name))
	}
	return names, nil
}

// Relative returns a path of the project as the user would give it.
func (f *Folder) Relative(name string) string {
	if relative, err := filepath.Rel(f.Subdir, name); err == nil {
		return relative
	}
	return name
}

func (f *Folder) path(name string) string { return filepath.Join(f.Folder, filepath.FromSlash(name)) }

func (f *Folder) save() error {
	if err := f.dir.Save(f.memoryFile(), &f.memory); err != nil {
		return err
	}
	var saved string
	if _, err := f.dir.Load(f.stateFile(), &saved); err == nil && saved == f.Dir { // Windows cannot replace it while a query reads it
		return nil
	}
	return f.dir.Save(f.stateFile(), f.Dir)
}

// read copies a file to w as the cluster is to have it, and returns its version.
func (f *Folder) read(w io.Writer, name string, mode fs.FileMode) (version laptop.File, err error) {
	if mode&fs.ModeSymlink != 0 {
		target, err := os.Readlink(f.path(name))
		if err == nil {
			version.IsLink = true
			version.Hash, err = laptop.Hash(w, strings.NewReader(filepath.ToSlash(target)))
		}
		return version, err
	}
	file, err := os.Open(f.path(name))
	if err != nil {
		return version, err
	}
	defer file.Close()
	var content io.Reader = file
	version.IsExecutable = mode&0o100 != 0
	if f.isWindows {
		if content, version.IsExecutable, err = fromWindows(name, file); err != nil {
			return version, err
		}
	}
	version.Hash, err = laptop.Hash(w, content)
	return version, err
}

// fromWindows gives scripts Unix line breaks, without which neither sbatch nor a shell runs them. Those with #! are executable.
func fromWindows(name string, file io.Reader) (content io.Reader, isExecutable bool, err error) {
	text, err := io.ReadAll(io.LimitReader(file, codesnap.MaxFileSize+1))
	isExecutable = bytes.HasPrefix(text, []byte("#!"))
	isScript := isExecutable || path.Ext(name) == ".sh"
	if isScript && len(text) <= codesnap.MaxFileSize && !bytes.Contains(text, []byte{0}) { // an installer has an archive appended
		text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	}
	return io.MultiReader(bytes.NewReader(text), file), isExecutable, err
}

// version returns the version of a file, which it reads only if it may have changed.
func (f *Folder) version(file codesnap.File) (laptop.File, error) {
	now := hashed{Size: file.Size, Modified: file.ModTime, Mode: file.Mode, File: f.memory.Hashes[file.Path].File}
	if now == f.memory.Hashes[file.Path] && now.File.Hash != "" {
		return now.File, nil
	}
	isSettled := time.Since(time.Unix(0, file.ModTime)) > settleTime
	var err error
	if now.File, err = f.read(io.Discard, file.Path, file.Mode); err == nil && isSettled {
		f.memory.Hashes[file.Path] = now
	}
	return now.File, err
}

func describe(name string, info fs.FileInfo) codesnap.File {
	return codesnap.File{Path: name, Mode: info.Mode() & (fs.ModePerm | fs.ModeSymlink), Size: info.Size(), ModTime: info.ModTime().UnixNano()}
}
