package clock

import (
	"os"
	"os/exec"
	"testing"
	"time"
)

// Two processes see the same boot ID and the same boot-time clock.
func TestBootClock_SharedByProcesses(t *testing.T) {
	if os.Getenv("BOOTCLOCK_CHILD") != "" {
		id, err := BootID()
		at, err2 := SinceBoot()
		if err != nil || err2 != nil {
			t.Fatal(err, err2)
		}
		os.Stdout.WriteString(id + " " + at.String() + "\n")
		os.Exit(0)
	}
	before, err := SinceBoot()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0], "-test.run=TestBootClock_SharedByProcesses")
	cmd.Env = append(os.Environ(), "BOOTCLOCK_CHILD=1")
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	after, err := SinceBoot()
	if err != nil {
		t.Fatal(err)
	}
	id, err := BootID()
	if err != nil {
		t.Fatal(err)
	}
	text := string(out)
	if len(text) < len(id)+2 || text[:len(id)] != id {
		t.Fatalf("child output %q does not start with boot ID %q", text, id)
	}
	at, err := time.ParseDuration(text[len(id)+1 : len(text)-1])
	if err != nil || at < before || at > after {
		t.Errorf("another process read %s between %s and %s, %v", at, before, after, err)
	}
}
