package owneddir

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

func TestCreateFileFor_ProgramRunsAtOnceBesideOtherForks(t *testing.T) {
	dir, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	var launches sync.WaitGroup
	for i := range 8 {
		launches.Go(func() {
			for k := range 50 {
				name := fmt.Sprint(i, ".", k)
				err := CreateFileFor(dir, name, []byte("#!/bin/sh\n"), 0o500, uint32(os.Getuid()), uint32(os.Getgid()))
				if err == nil {
					err = exec.Command(filepath.Join(dir.Name(), name)).Run()
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	launches.Wait()
}
