package kmsg

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	for _, tt := range []struct {
		name, line string
		want       Record // the zero Record if the line is rejected
	}{
		{"kernel", "4,17,2500000,-;a; b\n", Record{17, 2500 * time.Millisecond, "a; b"}},
		{"properties", "3,1,0,-,caller=T1;text\n SUBSYSTEM=pci\n", Record{1, 0, "text"}},
		{"escaped line break", `6,1,0,-;a\x0a4,2,0,-;b` + "\n", Record{1, 0, `a\x0a4,2,0,-;b`}},
		{"user facility", "12,1,0,-;text\n", Record{}},
		{"daemon facility", "30,1,0,-;text\n", Record{}},
		{"fragment", "4,1,0,+;text\n", Record{}},
		{"property", " DEVICE=4,1,0,-;text\n", Record{}},
		{"garbage", "text\n", Record{}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got, ok := parse(tt.line); got != tt.want || ok != (tt.want != Record{}) {
				t.Errorf("parse(%q) = %+v, %t; want %+v", tt.line, got, ok, tt.want)
			}
		})
	}
}

// follow starts Follow, and returns the text of each record and "caught up".
func follow(t *testing.T, path string) <-chan string {
	texts := make(chan string)
	send := func(text string) {
		select {
		case texts <- text:
		case <-t.Context().Done():
		}
	}
	done := make(chan error)
	go func() {
		err := Follow(t.Context(), path, Handler{
			Record:   func(r Record) { send(r.Text) },
			CaughtUp: func() { send("caught up") },
			Overrun:  func() {},
		})
		close(texts)
		done <- err
	}()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return texts
}

func TestFollow_File(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "kmsg"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	f.WriteString("4,0,0,-;old\n4,1,0,-;sp")
	texts := follow(t, f.Name())
	for _, want := range []string{"old", "caught up", "split", "new"} {
		if want == "split" {
			f.WriteString("lit\n4,2,0,-;new\n")
		}
		if got := <-texts; got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

func TestFollow_Device(t *testing.T) {
	f, err := os.Open("/dev/kmsg")
	if err != nil {
		t.Skipf("the kernel's log is not readable: %v", err)
	}
	f.Close()
	for text := range follow(t, f.Name()) {
		if text == "caught up" {
			return
		}
	}
	t.Error("Follow ended before it caught up")
}

func TestFollow_FailsWithoutLog(t *testing.T) {
	for _, path := range []string{filepath.Join(t.TempDir(), "missing"), os.DevNull} {
		if err := Follow(context.Background(), path, Handler{}); err == nil {
			t.Errorf("Follow(%s) succeeded", path)
		}
	}
}
