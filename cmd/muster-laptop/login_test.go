package main

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"muster/cmd/muster-laptop/connection"
	"muster/cmd/muster-laptop/statedir"
)

func TestLogin_PassesOptionsToSSH(t *testing.T) {
	got, err := parseLogin(strings.Fields("-4 -J jump me@login -p2222 --program ~/bin/muster"))
	want := connection.Login{Host: "me@login", Options: []string{"-4", "-J", "jump", "-p2222"}, Program: "~/bin/muster"}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v and %v, want %+v", got, err, want)
	}
	for _, line := range []string{"", "-J jump", "jump login", "--program=a;b login", "--program= login"} {
		if _, err := parseLogin(strings.Fields(line)); err == nil {
			t.Errorf("muster login %s is accepted", line)
		}
	}
}

func TestStateDirectory_IsPrivate(t *testing.T) {
	parent := t.TempDir()
	t.Setenv("XDG_STATE_HOME", parent)
	path := parent + "/muster-laptop"
	if err := os.Symlink(t.TempDir(), path); err != nil {
		t.Fatal(err)
	}
	if _, err := statedir.Open(); err == nil {
		t.Error("a link is accepted")
	}
	os.Remove(path)
	if err := os.Mkdir(path, 0o755); err != nil {
		t.Fatal(err)
	}
	if _, err := statedir.Open(); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("got %v and %v, want mode 700", info.Mode(), err)
	}
}
