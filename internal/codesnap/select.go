package codesnap

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// MaxFileSize is the size in bytes above which a file is left out.
const MaxFileSize = 10 << 20

// maxUntrackedSize bounds the bytes that count as code only by their names. Any more is a data set.
const maxUntrackedSize = 1 << 30

// Selection is the code of a project.
type Selection struct {
	Root     string // as in Manifest, like the next three fields
	Commit   string
	HasEdits bool
	Ignored  []string
	Files    []File     // sorted by Path, without hashes, and without Git's own files
	Omitted  []Omission // sorted by Path

	repositories []repository
}

// Omission is a file or directory that is not ignored, but is left out. A job sees it as it is when the job runs.
type Omission struct {
	Path string
	Why  Reason
	Err  error // set for Unreadable
}

// Reason says why something is left out.
type Reason uint8

// The reasons for an Omission.
const (
	TooLarge   Reason = iota + 1 // it is larger than MaxFileSize
	Unreadable                   // it cannot be read
	NotSource                    // Git does not track it, and its name is not that of a source file
)

// IsSource reports whether a file counts as code by its name alone.
func IsSource(name string) bool {
	switch strings.ToLower(path.Ext(name)) {
	case ".py", ".pyi", ".pyx", ".pxd", ".ipynb", ".sh", ".bash", ".zsh", ".sbatch", ".slurm", ".job",
		".yaml", ".yml", ".json", ".jsonnet", ".toml", ".cfg", ".ini", ".conf", ".gin", ".jinja", ".j2",
		".c", ".cc", ".cpp", ".cxx", ".h", ".hh", ".hpp", ".cu", ".cuh", ".hip", ".f", ".f90", ".f95", ".cmake", ".mk",
		".r", ".jl", ".m", ".lua", ".pl", ".rb", ".go", ".rs", ".java", ".scala", ".js", ".ts", ".sql", ".proto", ".smk", ".nf", ".wdl":
		return true
	}
	return slices.Contains([]string{"Makefile", "Snakefile", "Dockerfile", "CMakeLists.txt", "requirements.txt"}, path.Base(name))
}

// FindRoot returns the project that contains dir: the nearest folder with .git or an OriginFile, or else dir itself.
// The project of a submodule is its parent. The home directory and the folders above it are refused.
func FindRoot(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil {
		return "", err
	}
	home, _ := os.UserHomeDir() // without one, only the root of the file system is refused
	if resolved, err := filepath.EvalSymlinks(home); err == nil {
		home = resolved
	}
	isTooWide := func(dir string) bool { return filepath.Dir(dir) == dir || home != "" && Contains(dir, home) }
	if isTooWide(dir) {
		return "", fmt.Errorf("%s is not a project's folder, because it holds your whole home directory; change to the folder of your code", dir)
	}
	root := dir
	for at := dir; !isTooWide(at); at = filepath.Dir(at) {
		if IsProject(at) {
			root = at
			if !isSubmodule(at) {
				break
			}
		}
	}
	return root, nil
}

// IsProject reports whether dir is the root of a Git repository, or of a copy with an OriginFile.
func IsProject(dir string) bool { return exists(dir, ".git") || exists(dir, OriginFile) }

// Contains reports whether path is dir or lies below it. Both must be clean and absolute.
func Contains(dir, path string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}

func exists(parts ...string) bool {
	_, err := os.Lstat(filepath.Join(parts...))
	return err == nil
}

// Select returns the code of the project that contains dir. Code means the files that Git tracks, also in submodules,
// and the source files that are not ignored. Virtual environments are always ignored. It does not open the files.
func Select(ctx context.Context, dir string) (*Selection, error) {
	root, err := FindRoot(dir)
	if err != nil {
		return nil, err
	}
	c := &chooser{Selection: Selection{Root: root}, environments: map[string]bool{}}
	switch {
	case exists(root, ".git"):
		err = c.addRepository(ctx, "")
	case exists(root, OriginFile):
		err = c.addCopy(ctx)
	default:
		err = c.walk(ctx, "")
	}
	if err != nil {
		return nil, err
	}
	c.finish()
	if err := c.checkUntrackedSize(); err != nil {
		return nil, err
	}
	return &c.Selection, nil
}

// chooser builds a Selection.
type chooser struct {
	Selection
	paths        []string        // the candidates for Files
	untracked    []string        // the candidates that no commit holds
	environments map[string]bool // whether a directory is, or is inside, a virtual environment
}

func (c *chooser) abs(path string) string { return filepath.Join(c.Root, filepath.FromSlash(path)) }

// IsEnvironment reports whether a directory holds installed packages or a cache, and not the user's code or results.
func IsEnvironment(dir string) bool {
	return slices.Contains([]string{"__pycache__", "node_modules", ".ipynb_checkpoints"}, filepath.Base(dir)) ||
		exists(dir, "pyvenv.cfg") || exists(dir, "conda-meta") || exists(dir, "CACHEDIR.TAG")
}

// isEnvironment reports whether a directory of the project is, or is inside, an environment, which it then ignores.
func (c *chooser) isEnvironment(dir string) bool {
	if dir == "." || dir == "" {
		return false
	}
	is, known := c.environments[dir]
	if known {
		return is
	}
	switch {
	case c.isEnvironment(path.Dir(dir)):
		is = true
	case IsEnvironment(c.abs(dir)):
		is = true
		c.Ignored = append(c.Ignored, dir)
	}
	c.environments[dir] = is
	return is
}

// addUntracked considers a file that is neither tracked nor ignored.
func (c *chooser) addUntracked(file string) {
	switch {
	case strings.HasPrefix(file, OriginFile), c.isEnvironment(path.Dir(file)):
	case strings.HasPrefix(path.Base(file), "slurm-") && path.Ext(file) == ".out": // nobody takes a job's output for code
	case IsSource(file):
		c.untracked = append(c.untracked, file)
	default:
		c.Omitted = append(c.Omitted, Omission{Path: file, Why: NotSource})
	}
}

// walk adds a directory without Git.
func (c *chooser) walk(ctx context.Context, dir string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	entries, err := os.ReadDir(c.abs(dir))
	if err != nil && dir == "" {
		return err
	}
	if err != nil && !isAbsent(err) {
		c.Omitted = append(c.Omitted, Omission{Path: dir, Why: Unreadable, Err: err})
	}
	for _, entry := range entries {
		var err error
		switch child := path.Join(dir, entry.Name()); {
		case !entry.IsDir():
			c.addUntracked(child)
		case c.isEnvironment(child), entry.Name() == ".git":
		case exists(c.abs(child), ".git"):
			err = c.addRepository(ctx, child)
		default:
			err = c.walk(ctx, child)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// finish turns the candidates into Files, and puts every list in its documented form.
func (c *chooser) finish() {
	slices.Sort(c.paths)
	isTracked := func(file string) bool {
		_, found := slices.BinarySearch(c.paths, file)
		return found
	}
	c.untracked = slices.DeleteFunc(c.untracked, isTracked)
	c.Omitted = slices.DeleteFunc(c.Omitted, func(o Omission) bool { return isTracked(o.Path) })
	c.HasEdits = c.Commit != "" && (c.HasEdits || len(c.untracked) > 0)
	paths := slices.Concat(c.paths, c.untracked)
	slices.Sort(paths)
	paths = slices.Compact(paths) // a conflict lists a file several times

	files := make([]File, len(paths))
	failures := make([]error, len(paths))
	parallel(len(paths), func(i int) error {
		files[i], failures[i] = stat(c.abs(paths[i]), paths[i])
		if files[i].Size > MaxFileSize {
			failures[i] = errTooLarge
		}
		return nil
	})
	c.Files = files[:0]
	for i, err := range failures {
		if err == nil {
			c.Files = append(c.Files, files[i])
		} else {
			c.omit(paths[i], err)
		}
	}
	c.sortOmitted()
	const maxMeasured = 1000 // a data set that is not ignored may have millions of files
	parallel(min(len(c.Omitted), maxMeasured), func(i int) error {
		if o := &c.Omitted[i]; o.Why == NotSource {
			if f, _ := lstat(c.abs(o.Path), o.Path); f.Size > MaxFileSize {
				o.Why = TooLarge
			}
		}
		return nil
	})
	c.Ignored = outermost(slices.DeleteFunc(c.Ignored, func(dir string) bool {
		i, _ := slices.BinarySearch(paths, dir+"/")
		return path.Base(dir) == "__pycache__" || i < len(paths) && strings.HasPrefix(paths[i], dir+"/")
	}))
}

func (c *chooser) checkUntrackedSize() error {
	var total int64
	var largest string
	sizes := map[string]int64{}
	for _, name := range c.untracked {
		if f := find(c.Files, name); f != nil {
			top, _, _ := strings.Cut(name, "/")
			total += f.Size
			sizes[top] += f.Size
			if sizes[top] > sizes[largest] {
				largest = top
			}
		}
	}
	if total <= maxUntrackedSize {
		return nil
	}
	return fmt.Errorf("%s has %d MB of source files that Git does not track, and the most are in %s; move data out of the project, or ignore it with Git",
		c.Root, total>>20, largest)
}

// omit records why a candidate could not be used. A tracked file that was deleted is simply not part of the code.
func (s *Selection) omit(path string, err error) {
	switch {
	case isAbsent(err), errors.Is(err, errNotFile):
	case errors.Is(err, errTooLarge):
		s.Omitted = append(s.Omitted, Omission{Path: path, Why: TooLarge})
	default:
		s.Omitted = append(s.Omitted, Omission{Path: path, Why: Unreadable, Err: err})
	}
}

func (s *Selection) sortOmitted() {
	slices.SortFunc(s.Omitted, func(a, b Omission) int { return strings.Compare(a.Path, b.Path) })
}

// outermost returns the directories that are not inside another, sorted.
func outermost(dirs []string) []string {
	slices.Sort(dirs)
	dirs = slices.Compact(dirs)
	return slices.DeleteFunc(slices.Clone(dirs), func(dir string) bool {
		for dir = path.Dir(dir); dir != "."; dir = path.Dir(dir) {
			if _, found := slices.BinarySearch(dirs, dir); found {
				return true
			}
		}
		return false
	})
}
