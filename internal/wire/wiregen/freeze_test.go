package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/internal/released"
	"muster/internal/version"
)

func TestFreeze_NeverOverwritesARelease(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(path, text string) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	freeze := func(field, wantErr string) {
		t.Helper()
		write("job/job.go", "package job\n\ntype Job struct {\n"+field+"\n}\n")
		before, _ := os.ReadFile(releasedFile)
		err := run(true)
		after, _ := os.ReadFile(releasedFile)
		isRefused := wantErr != ""
		if isRefused != (err != nil) || !strings.Contains(fmt.Sprint(err), wantErr) || isRefused != (string(before) == string(after)) {
			t.Fatalf("with %s: got %v, want %q; the list was\n%s\nand is\n%s", field, err, wantErr, before, after)
		}
	}
	write("go.mod", "module muster\n")
	write(releasedFile, fmt.Sprintf("version %d\njob.Job 1 = Name string\n", version.Newest-1))
	const name = "Name string `wire:\"1\"`\n"
	freeze("Name uint64 `wire:\"1\"`", "was released as")
	freeze(name, "")
	write(filepath.Join(released.Dir(".", version.Newest), "commit"), "abc\n")
	freeze(name+fmt.Sprintf("Note string `wire:\"2,since=%d\"`", version.Newest), "is released")
}
