package filemark

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/provenance"
)

func appendLine(t *testing.T, s *provenance.Submission, name, line string) {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		t.Error(err)
		return
	}
	defer f.Close()
	if err := ClaimOutput(int(f.Fd()), s, false); err != nil {
		t.Error(err)
	}
	f.WriteString(line)
}

func wantContents(t *testing.T, name, want string) {
	t.Helper()
	if got, err := os.ReadFile(name); string(got) != want || err != nil {
		t.Fatalf("got %q (%v), want %q", got, err, want)
	}
}

// age makes a file look as if it was written an hour ago, so that the test also passes without extended attributes.
func age(t *testing.T, name string) {
	if err := os.Chtimes(name, time.Time{}, time.Now().Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
}

func TestClaimOutput_TasksThatStartAtOnceLoseNoLine(t *testing.T) {
	name := filepath.Join(t.TempDir(), "out")
	const tasks = 16
	for id := range uint32(50) {
		s := &provenance.Submission{Job: id, WritesFromMS: time.Now().UnixMilli()}
		var all sync.WaitGroup
		for range tasks {
			all.Go(func() { appendLine(t, s, name, "line\n") })
		}
		all.Wait()
		wantContents(t, name, strings.Repeat("line\n", tasks))
		age(t, name)
	}
}

func TestClaimOutput_OlderSubmissionErasesNothingOfNewer(t *testing.T) {
	name := filepath.Join(t.TempDir(), "out")
	older, newer := &provenance.Submission{Job: 9, AtMS: 1}, &provenance.Submission{Job: 1, AtMS: 2}
	appendLine(t, newer, name, "a")
	appendLine(t, older, name, "b")
	appendLine(t, newer, name, "c")
	wantContents(t, name, "abc")
}

func TestClaimOutput_LaterAttemptJudgesUnmarkedFileByItsTime(t *testing.T) {
	name := filepath.Join(t.TempDir(), "out")
	s := &provenance.Submission{Job: 1, WritesFromMS: time.Now().UnixMilli(), IsRestart: true}
	appendLine(t, s, name, "a")
	unix.Removexattr(name, attribute)
	appendLine(t, s, name, "b")
	wantContents(t, name, "ab")
	unix.Removexattr(name, attribute)
	age(t, name)
	appendLine(t, s, name, "c")
	wantContents(t, name, "c")
}

func TestClaimOutput_SlowStartErasesNothingOfAJobThatHasJoined(t *testing.T) {
	name := filepath.Join(t.TempDir(), "out")
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	JoinOutput(int(f.Fd()), &provenance.Submission{Job: 1, AtMS: 1, WritesFromMS: 4})
	f.WriteString("joined")
	want := "joined"
	if _, canMark := Of(name); !canMark {
		want = ""
	}
	if err := ClaimOutput(int(f.Fd()), &provenance.Submission{Job: 2, AtMS: 2, WritesFromMS: 3}, true); err != nil {
		t.Fatal(err)
	}
	wantContents(t, name, want)
	if err := ClaimOutput(int(f.Fd()), &provenance.Submission{Job: 3, AtMS: 3, WritesFromMS: 5}, true); err != nil {
		t.Fatal(err)
	}
	wantContents(t, name, "")
}
