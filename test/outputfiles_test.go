package test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestCommandsWriteThroughSharedpath(t *testing.T) {
	direct := regexp.MustCompile(`\bos\.(Create\(|WriteFile\(|O_CREATE)`)
	for _, root := range []string{"../cmd/muster-cmds", "../cmd/slurm", "../cmd/muster"} {
		err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
			if path == "../cmd/muster/dev" { // it writes only in a directory that it has checked
				return fs.SkipDir
			}
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := os.ReadFile(path)
			if found := direct.Find(text); found != nil {
				t.Errorf("%s uses %s, which follows other users' links; use package sharedpath", path, found)
			}
			return err
		})
		if err != nil {
			t.Error(err)
		}
	}
}
