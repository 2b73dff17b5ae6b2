package sandbox

import (
	"fmt"
	"strings"
	"testing"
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
