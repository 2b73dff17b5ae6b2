package failure

import (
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

func TestAnalyze_FindsErrorsThatAScriptHasSurvived(t *testing.T) {
	crash := raised("a.py", "<module>", "KeyError: 'x'")
	analyzer := newAnalyzer(t)
	for output, want := range map[string]bool{
		crash:            true,
		crash + "done\n": true,
		crash + "slurmstepd: error: *** JOB 1 ON n1 CANCELLED AT 2027-01-01T00:00:00 ***\n": true,
		"slurmstepd: error: *** JOB 1 ON n1 CANCELLED AT 2027-01-01T00:00:00 ***\n" + crash: false,
		raised("a.py", "load", "KeyError: 'x'"):                                             false,
		crash + counted("step %d\n", 30):                                                    false,
		"Error in f() : no fit\nExecution halted\nfinished\n":                               true,
		"line 3: 71 Segmentation fault ./a\nfinished\n":                                     true,
		"Test error: 0.02\nL2 error = 1.5e-3\n12 passed, 0 failed\nNo errors\n":             false,
		"WARNING: cannot find a font\ndone\n":                                               false,
	} {
		got := analyzer.Analyze(&Process{Exit: Exit{IsStopped: strings.Contains(output, "CANCELLED")}, IsScript: true, Streams: []Stream{{Tail: []byte(output)}}})
		if (got.Errors > 0 || got.Signature != "") != want {
			t.Errorf("got %+v for\n%s", got, output)
		}
	}
}
