package codesnap

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// repository is a Git repository in the project.
type repository struct {
	dir    string // as in File.Path; "" for the project itself
	commit string
}

// gitDir returns the directory with the state of the repository whose work tree is dir.
func gitDir(dir string) string {
	data, err := os.ReadFile(filepath.Join(dir, ".git"))
	target, isLink := strings.CutPrefix(strings.TrimSpace(string(data)), "gitdir: ")
	switch {
	case err != nil || !isLink:
		return filepath.Join(dir, ".git")
	case filepath.IsAbs(target):
		return filepath.Clean(target)
	}
	return filepath.Join(dir, target)
}

func isSubmodule(dir string) bool {
	state := filepath.ToSlash(gitDir(dir))
	_, below, _ := strings.Cut(state, "/.git/")
	return strings.Contains("/"+below, "/modules/") && !exists(state, "commondir")
}

// git runs a command in a work tree, and returns its NUL-terminated records and its warnings.
func git(ctx context.Context, dir string, args ...string) (records []string, warnings string, err error) {
	cmd := exec.CommandContext(ctx, "git", append([]string{"--no-optional-locks"}, args...)...)
	cmd.Dir = dir
	// A Git hook that submits a job has variables which point to its own repository.
	cmd.Env = append(slices.DeleteFunc(cmd.Environ(), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return slices.Contains([]string{"GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_COMMON_DIR", "GIT_PREFIX"}, name)
	}), "LC_ALL=C")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if errors.Is(err, exec.ErrNotFound) {
		return nil, "", fmt.Errorf("%s is a Git repository, but git is not in your PATH: %w", dir, exec.ErrNotFound)
	}
	if err != nil {
		return nil, "", fmt.Errorf("git cannot list the files of %s: %w: %s", dir, err, strings.TrimSpace(stderr.String()))
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 }), stderr.String(), nil
}

// addRepository adds a repository with its submodules.
func (c *chooser) addRepository(ctx context.Context, dir string) error {
	var index []string
	var indexErr error
	var listing sync.WaitGroup
	listing.Go(func() { index, _, indexErr = git(ctx, c.abs(dir), "ls-files", "-z", "--stage") })
	repo, nested, err := c.addStatus(ctx, dir)
	listing.Wait()
	if err != nil {
		return err
	}
	if indexErr != nil {
		return indexErr
	}
	c.repositories = append(c.repositories, repo)
	if dir == "" {
		c.Commit = repo.commit
	}
	for _, record := range index {
		_, name, _ := strings.Cut(record, "\t")
		if dir != "" {
			name = dir + "/" + name
		}
		if !strings.HasPrefix(record, "160000 ") {
			c.paths = append(c.paths, name)
		} else if exists(c.abs(name), ".git") && !slices.Contains(nested, name) {
			nested = append(nested, name)
		}
	}
	return c.addRepositories(ctx, nested)
}

func (c *chooser) addRepositories(ctx context.Context, dirs []string) error {
	for _, dir := range dirs {
		if err := c.addRepository(ctx, dir); err != nil {
			return err
		}
	}
	return nil
}

// addStatus adds what git status says about a work tree, and returns the untracked repositories inside it.
func (c *chooser) addStatus(ctx context.Context, dir string, options ...string) (repo repository, nested []string, err error) {
	records, warnings, err := git(ctx, c.abs(dir), append(options, "status", "--porcelain=v2", "-z", "--branch", "--no-ahead-behind", "--no-renames",
		"--untracked-files=all", "--ignored=matching", "--ignore-submodules=dirty")...)
	repo.dir = dir
	for _, record := range records {
		kind, value, _ := strings.Cut(record, " ")
		name, isDir := path.Join(dir, value), strings.HasSuffix(value, "/")
		switch kind {
		case "#":
			if commit, ok := strings.CutPrefix(value, "branch.oid "); ok && commit != "(initial)" {
				repo.commit = commit
			}
		case "!":
			if isDir && !c.isEnvironment(path.Dir(name)) {
				c.Ignored = append(c.Ignored, name)
			}
		case "?":
			if !isDir {
				c.addUntracked(name)
			} else if !c.isEnvironment(name) {
				nested = append(nested, name)
			}
		default:
			c.HasEdits = true
		}
	}
	// Git has no other way to tell of a directory that it could not search.
	for line := range strings.Lines(warnings) {
		if rest, ok := strings.CutPrefix(line, "warning: could not open directory '"); ok {
			name, _, _ := strings.Cut(rest, "': ")
			if _, err := os.ReadDir(c.abs(path.Join(dir, name))); err != nil {
				c.omit(path.Join(dir, name), err)
			}
		}
	}
	return repo, nested, err
}

// addCopy adds a project that has an OriginFile, and the source files that were made beside the listed ones.
func (c *chooser) addCopy(ctx context.Context) error {
	origin, err := readOrigin(c.Root)
	if err != nil {
		return err
	}
	c.Commit, c.HasEdits, c.paths = origin.Commit, origin.HasEdits, origin.Files
	if _, err := exec.LookPath("git"); err != nil {
		return c.walk(ctx, "")
	}
	// With an empty repository, Git applies the project's .gitignore to the data and results that exist only here.
	empty, err := os.MkdirTemp("", "muster-git-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(empty)
	err = errors.Join(os.Mkdir(filepath.Join(empty, "objects"), 0o700), os.Mkdir(filepath.Join(empty, "refs"), 0o700),
		os.WriteFile(filepath.Join(empty, "HEAD"), []byte("ref: refs/heads/main\n"), 0o600))
	if err != nil {
		return err
	}
	_, nested, err := c.addStatus(ctx, "", "--git-dir="+empty, "--work-tree="+c.Root)
	if err != nil {
		return err
	}
	return c.addRepositories(ctx, nested)
}

// gitState returns the files that fix a repository's HEAD and index: those to copy, and those to make up. There are none
// if the repository keeps them outside the project, as a linked work tree does.
func (s *Selection) gitState(repo repository) (copied []string, made map[string]string) {
	state := gitDir(filepath.Join(s.Root, repo.dir))
	rel, err := filepath.Rel(s.Root, state)
	prefix := filepath.ToSlash(rel) + "/"
	if err != nil || !filepath.IsLocal(rel) || !(&File{Path: prefix}).IsGit() || repo.commit == "" {
		return nil, nil
	}
	if info, err := os.Lstat(state); err != nil || !info.IsDir() {
		return nil, nil
	}
	copied = []string{prefix + "index"}
	if tables, err := os.ReadFile(filepath.Join(state, "reftable", "tables.list")); err == nil {
		for table := range strings.FieldsSeq(string(tables)) {
			copied = append(copied, prefix+"reftable/"+path.Base(table))
		}
		return copied, map[string]string{prefix + "reftable/tables.list": string(tables)}
	}
	head, _ := os.ReadFile(filepath.Join(state, "HEAD")) // a detached HEAD is right in any case
	branch, isBranch := strings.CutPrefix(strings.TrimSpace(string(head)), "ref: ")
	if !isBranch || checkPath(branch) != nil || exists(state, "commondir") {
		return copied, map[string]string{prefix + "HEAD": repo.commit + "\n"}
	}
	return copied, map[string]string{prefix + "HEAD": string(head), prefix + branch: repo.commit + "\n"}
}
