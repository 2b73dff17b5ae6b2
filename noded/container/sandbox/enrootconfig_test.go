package sandbox

import (
	"fmt"
	"strings"
	"testing"

	"muster/job"
	"muster/noded/container"
)

func TestParseFstabEntry(t *testing.T) {
	for line, want := range map[string]string{
		"/data":                                  "{/data /data []}",
		"/a b":                                   "{/a /b []}",
		"/proc /proc rbind":                      "{/proc /proc [rbind]}",
		`/my\040dir /d none x-create=dir,ro 0 0`: "{/my dir /d [x-create=dir ro]}",
		"tmpfs /tmp":                             "{tmpfs /tmp []}",
		"shm /dev/shm tmpfs defaults,size=1g":    "{tmpfs /dev/shm [size=1g]}",
		"none /home none x-detach":               "{umount /home [x-detach]}",
		"proc /proc proc defaults":               "the type proc is not supported",
		"/a /b none x-move":                      "unknown flag",
		"relative /b bind":                       "invalid source",
	} {
		mount, err := parseFstabEntry(strings.Fields(line))
		got := fmt.Sprint(mount)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func TestSelectInstance(t *testing.T) {
	plain := &instance{Attempt: "1.0"}
	remapped := &instance{Attempt: "1.0", Settings: settings{RemapRoot: true}}
	foreign := &instance{Attempt: "2.0"}
	tests := []struct {
		name    string
		options job.Container
		running []*instance
		want    *instance
	}{
		{"other options", job.Container{RemapRoot: job.Yes}, []*instance{plain}, plain},
		{"best match", job.Container{RemapRoot: job.Yes}, []*instance{plain, remapped}, remapped},
		{"no_exec", job.Container{NameMode: job.NameNoExec}, []*instance{plain}, nil},
		{"another job", job.Container{}, []*instance{foreign}, nil},
		{"exec in another job", job.Container{NameMode: job.NameExec}, []*instance{foreign}, foreign},
		{"exec prefers this job", job.Container{NameMode: job.NameExec}, []*instance{foreign, plain}, plain},
	}
	for _, tt := range tests {
		got, err := new(namedContainer).selectInstance(tt.running, &container.Spec{Attempt: "1.0", Options: tt.options})
		if got != tt.want || err != nil {
			t.Errorf("%s: got %+v (error: %v), want %+v", tt.name, got, err, tt.want)
		}
	}
}
