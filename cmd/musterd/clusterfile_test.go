package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"muster/ctld"
)

func TestLoadClusterFile_TypoStopsOnlyANewCluster(t *testing.T) {
	const valid = "[[controller]]\nname = \"c1\"\n[[node]]\nnames = \"n1\"\ncpus = 1\nmemory = \"1G\"\n"
	cfg := ctld.Config{Name: "c1", File: filepath.Join(t.TempDir(), "cluster.toml"), Data: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	write := func(path, text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(cfg.File, valid)
	if _, err := loadClusterFile(&cfg); err != nil {
		t.Fatal(err)
	}
	write(cfg.File, valid+"[gres\n")
	if _, err := loadClusterFile(&cfg); err == nil {
		t.Error("a controller without data starts from an earlier file")
	}

	write(filepath.Join(cfg.Data, "raft.db"), "")
	if file, err := loadClusterFile(&cfg); err != nil || file.Cluster.Source != valid {
		t.Fatalf("a controller with data does not start from the last valid file: %v", err)
	}
	if info, err := os.Stat(cfg.File); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the copy is not as private as the file: %v, %v", info, err)
	}
}
