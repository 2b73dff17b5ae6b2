package failure

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// raised returns a traceback with one frame.
func raised(file, function, message string) string {
	return "Traceback (most recent call last):\n  File \"" + file + "\", line 7, in " + function + "\n    call()\n" + message + "\n"
}

const (
	library   = "/env/lib/python3.13/site-packages/lib.py"
	causes    = "\nThe above exception was the direct cause of the following exception:\n\n"
	meanwhile = "\nDuring handling of the above exception, another exception occurred:\n\n"
)

func TestAnalyze_QuotesTheFirstError(t *testing.T) {
	const own, calledProcess = "ValueError: bad shape", "subprocess.CalledProcessError: Command 'x' returned non-zero exit status 1."
	child := raised("child.py", "<module>", own)
	parent := func(message string) string { return raised("main.py", "<module>", message) }
	failed, aborted := Exit{Code: 1}, Exit{Signal: sigAbrt}
	analyzer := newAnalyzer(t)
	for _, c := range []struct {
		name           string
		exit           Exit
		output         string
		line, location string
		isLikely       bool
	}{
		{"launcher", failed, child + parent(calledProcess), own, "child.py:7", false},
		{"launcher after progress", failed, child + strings.Repeat("step 1\n", 5) + parent(calledProcess), calledProcess, "main.py:7", false},
		{"explicit chain", failed, raised(library, "f", own) + causes + parent("RuntimeError: no model"), own, "main.py:7", false},
		{"bug in a handler", failed, raised("child.py", "f", own) + meanwhile + parent("NameError: log"), own, "child.py:7", true},
		{"bug in a fallback", failed, raised("child.py", "f", "ImportError: flash") + meanwhile + parent(own), own, "main.py:7", true},
		{"logged and ignored", failed, "ERROR:root:upload failed, ignoring\n" + child, own, "child.py:7", true},
		{"python -m flushes late", failed, raised("<frozen runpy>", "_run_module_as_main", own) + strings.Repeat("step 1\n", 200), own, "", true},
		{"a library rewords its own", failed, raised(library, "f", "KeyError: 'x'") + meanwhile + parent(own), own, "main.py:7", false},
		{"handled before", failed, raised("child.py", "f", "KeyError: 'x'") + parent(own), own, "main.py:7", false},
		{"child of multiprocessing", failed, "Process SyncManager-1:\n" + raised(library, "_bootstrap", "OSError: AF_UNIX path too long") + parent("EOFError"),
			"OSError: AF_UNIX path too long", "main.py:7", false},
		{"crash of a data loader", failed, "ERROR: Unexpected segmentation fault encountered in worker.\n" + raised(library, "f", "_queue.Empty") + causes +
			parent("RuntimeError: DataLoader worker (pid(s) 7) exited unexpectedly"), "ERROR: Unexpected segmentation fault encountered in worker.", "main.py:7", false},
		{"abort while shutting down", aborted, child + "F0102 07:00:00.1 client.h:80] Terminating process because the JAX distributed service detected fatal errors.\n",
			own, "child.py:7", true},
		{"handled long before a lost peer", failed, raised("child.py", "f", own) + frames + peerLost, strings.TrimSpace(peerLost), "train.py:3", false},
		{"srun shares the file", failed, child + "srun: error: n1: task 0: Exited with exit code 1\n", own, "child.py:7", false},
		{"rich", failed, "╭── Traceback (most recent call last) ──╮\n│ /w/a.py:4 in <module> │\n│ ❱ 4 call() │\n│ /env/site-packages/li │\n│ b.py:9 in f │\n╰──╯\n" + own + "\n", own, "/w/a.py:4", false},
		{"syntax", failed, "  File \"a.py\", line 2\n    def f(:\n          ^\nSyntaxError: invalid syntax\n", "SyntaxError: invalid syntax", "a.py:2", false},
	} {
		f := analyzer.Analyze(&Process{Exit: c.exit, Streams: []Stream{{Tail: []byte(c.output)}}})
		if f.Line != c.line || f.Location != c.location || f.IsLikely != c.isLikely {
			t.Errorf("%s: got %q at %q, likely: %t", c.name, f.Line, f.Location, f.IsLikely)
		}
	}
}

// Each file holds the public thread that describes a failure, the exit status, a part of the true cause, and then the
// output of the real framework in a reproduction.
func TestAnalyze_RecordedFrameworks(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.txt")
	if len(files) == 0 {
		t.Fatal("there are no recordings")
	}
	analyzer := newAnalyzer(t)
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		parts := strings.SplitN(string(data), "\n", 4)
		f := analyzer.Analyze(&Process{Exit: Exit{Code: parseNumber(parts[1])}, Streams: []Stream{{Tail: []byte(parts[3])}}})
		if !strings.Contains(f.Line+"\n"+f.Before+"\n"+f.After, parts[2]) {
			t.Errorf("%s: got %+v, want %q", file, f, parts[2])
		}
	}
}

func TestFinalException_IgnoresHandledOnes(t *testing.T) {
	crash := raised("a.py", "<module>", "KeyError: 'x'")
	for output, want := range map[string]bool{
		crash:            true,
		crash + "done\n": true,
		crash + "slurmstepd: error: *** JOB 1 ON n1 CANCELLED AT 2027-01-01T00:00:00 ***\n": true,
		"slurmstepd: error: *** JOB 1 ON n1 CANCELLED AT 2027-01-01T00:00:00 ***\n" + crash: false,
		raised("a.py", "load", "KeyError: 'x'"):                                             false,
		"ERROR:root:upload failed\n" + crash + "done\n":                                     false,
		crash + "retrying\n":                  false,
		crash + strings.Repeat("step 1\n", 4): false,
	} {
		if got := FinalException(Stream{Tail: []byte(output)}, true); (got != nil) != want {
			t.Errorf("got %+v for\n%s", got, output)
		}
	}
}
