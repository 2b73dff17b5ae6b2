package failure

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/job"
)

// counted repeats a line with the numbers from 1 to n.
func counted(format string, n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, format, i+1)
	}
	return text.String()
}

// firstLines returns what the first three lines of muster why quote.
func firstLines(f *job.Finding) string {
	lines := slices.Clone(f.Excerpt[:min(len(f.Excerpt), 2)])
	if f.IsException {
		lines = append(lines, f.Line)
	}
	return strings.Join(lines, "\n")
}

func shownLines(f *job.Finding) string {
	return strings.Join(slices.Concat([]string{f.Line}, f.Excerpt, f.Context), "\n")
}

// Each file holds the public thread that describes a failure or "-", the exit status, a part of the true cause, and then the
// output of the real program in a reproduction.
func TestAnalyze_RecordedPrograms(t *testing.T) {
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
		code := parseNumber(parts[1])
		f := analyzer.Analyze(&Process{Exit: Exit{Code: code}, IsScript: code == 0, Streams: []Stream{{Tail: []byte(parts[3])}}})
		if !strings.Contains(firstLines(&f), parts[2]) || code == 0 && f.Signature == "" {
			t.Errorf("%s: want %q first, got %s:\n%s", file, parts[2], f.Signature, shownLines(&f))
		}
	}
}

func TestAnalyze_BeginsWithTheMessage(t *testing.T) {
	steps := counted("step %d loss 0.%[1]d\n", 50)
	const rule = "--------------------------------------------------------------------------\n"
	analyzer := newAnalyzer(t)
	for _, c := range []struct{ name, output, first, folded string }{
		{"Julia", "ERROR: LoadError: ArgumentError: Package ArgParse not found in current path.\n- Run `import Pkg` to install it.\nStacktrace:\n" +
			counted(" [%d] macro expansion\n   @ ./loading.jl:23%[1]d [inlined]\n", 14) + "in expression starting at /w/a.jl:1\n", "ArgParse not found", "macro"},
		{"Go", "panic: runtime error: index out of range [5]\n\n" + counted("goroutine %d [select]:\nmain.work(0x1)\n\t/w/main.go:9 +0x1d\ncreated by main.main\n\t/w/main.go:4 +0x2\n\n", 300) +
			"exit status 2\n", "index out of range", "main.work"},
		{"Ruby", steps + "a.rb:2:in `/': divided by 0 (ZeroDivisionError)\n" + counted("\tfrom a.rb:%d:in `f'\n", 30), "divided by 0", "from a.rb:2"},
		{"Octave", "error: 'x' undefined\nerror: called from\n    f at line 2 column 3\n    run at line 9 column 1\n", "'x' undefined", "column"},
		{"Java", "Exception in thread \"main\" a.AException: one\n\tat a.A.f(A.java:1)\nCaused by: a.BException: two\n\t... 1 more\nCaused by: a.CException: three\n" +
			"\tat a.A.g(A.java:2)\nCaused by: java.io.IOException: no index\n\t... 3 more\n", "no index", "more"},
		{"a sanitizer", "==7==ERROR: AddressSanitizer: heap-use-after-free on address 0x6020\nREAD of size 4 at 0x6020 thread T0\n    #0 0x55d1a in main a.c:5\n" +
			"freed by thread T0 here:\n    #0 0x7f12a in free\nSUMMARY: AddressSanitizer: heap-use-after-free a.c:5 in main\nShadow bytes around the buggy address:\n" +
			counted("  0x0c04%d: 00 00 fa\n", 9) + "Shadow byte legend:\n  Addressable: 00\n  Container overflow: fc\n==7==ABORTING\n", "use-after-free", "in free"},
		{"a compiler", "a.c: In function 'f':\na.c:1:10: error: 'n' undeclared\n    1 | n++;\n      | ^\na.c:1:10: note: reported only once\na.c:7:1: error: expected ';'\n" +
			"a.c:9:1: error: expected '}'\nmake: *** [Makefile:2: a.o] Error 1\n", "'n' undeclared", "^\n"},
		{"a banner", steps + " %%%%%%%%%%%%\n     Error in routine readpp (1):\n     file Si.upf not found\n %%%%%%%%%%%%\n\n     stopping ...\n" + rule +
			"MPI_ABORT was invoked on rank 0 in communicator MPI_COMM_WORLD\nwith errorcode 1.\n\nNOTE: invoking MPI_ABORT causes Open MPI to kill all\n" + rule, "Si.upf", "NOTE"},
		{"usage after the error", "align: unrecognized option '--fast'\nUsage: align [options]\nOptions:\n" + counted("  -%d%[1]c  skip invalid reads\n", 126) + "Report bugs to us.\n", "--fast", "\x00"},
		{"a workflow", "sort: cannot read: a.txt\n[Mon Jan 4]\nError in rule sort:\n    jobid: 1\n    output: b.txt\nShutting down, this might take some time.\n" +
			"Exiting because a job execution failed. Look above for error message\nComplete log: a.log\n", "cannot read", "\x00"},
		{"a sentence and its data", steps + "Loss is nan, stopping training\n{'loss': tensor(nan)}\n", "Loss is nan", "step 20 "},
		{"no telling word", "ERROR: no telemetry\n" + steps + "The mesh has a hole\nBye\n", "has a hole", "step 20 "},
		{"progress is flushed after the error", "ERROR: negative density\n" + steps, "negative density", "step 20 "},
		{"the next paragraph", frames + "ValueError: Exception encountered when calling Sequential.call().\n\n\x1b[1mInput 0 is incompatible: expected 8\x1b[0m\n\n" +
			"Arguments received by Sequential.call():\n  • inputs=tf.Tensor(shape=(None, 5))\n", "expected 8", "Traceback"},
		{"a data loader", "ERROR: Unexpected segmentation fault encountered in worker.\n" + raised(library, "f", "_queue.Empty") + causes +
			raised("main.py", "<module>", "RuntimeError: DataLoader worker (pid(s) 7) exited unexpectedly"), "segmentation fault", "Traceback"},
		{"a place is no frame", "Stopped at solver.c:12\n at step 5 (dt too low)\n", "solver.c:12\n at step 5", "\x00"},
		{"statistics after the end", "The mesh has a hole\nCommand exited with non-zero status 1\n\tUser time: 0.1\n\tSwaps: 0\n\tExit status: 1\n", "has a hole", "\x00"},
		{"MPICH", "Abort(205612046) on node 1 (rank 1 in comm 0): Fatal error in internal_Recv: Message truncated, error stack:\n" +
			"internal_Recv(127): MPI_Recv(buf=0x7ffe, count=10) failed\nMPIDIG_recv(77): 400 bytes received but buffer size is 40\n", "Message truncated", "\x00"},
		{"a rank's own message", "FATAL: cannot read grid.nc\nAbort(1) on node 1 (rank 1 in comm 0): application called MPI_Abort(MPI_COMM_WORLD, 1) - process 1\n", "grid.nc", "\x00"},
		{"the end of a long line", "Error: " + strings.Repeat("context ", 500) + "no route to host\n", "no route to host", "\x00"},
	} {
		f := analyzer.Analyze(&Process{Exit: Exit{Code: 1}, IsScript: true, Streams: []Stream{{Tail: []byte(c.output)}}})
		if !strings.Contains(firstLines(&f), c.first) || strings.Contains(shownLines(&f), c.folded) || f.Signature != "" && !f.IsLikely && !f.IsException {
			t.Errorf("%s: got %s, likely: %t:\n%s", c.name, f.Signature, f.IsLikely, shownLines(&f))
		}
	}
}

func TestAnalyze_KeepsTheInnermostFrameOfTheUser(t *testing.T) {
	const output = "Error: no module\n    at load (node:internal/loader:12:15)\n    at f (/w/a.js:1:15)\n    at g (/w/a.js:9:1)\n"
	f := newAnalyzer(t).Analyze(&Process{Exit: Exit{Code: 1}, Streams: []Stream{{Tail: []byte(output)}}})
	if want := []string{"Error: no module", "    at f (/w/a.js:1:15)"}; !slices.Equal(f.Excerpt, want) {
		t.Errorf("got %q", f.Excerpt)
	}
}

func TestAnalyze_ShowsWhatTailShows(t *testing.T) {
	var lines []string
	for c := 'a'; c < 'a'+tailLines; c++ {
		lines = append(lines, fmt.Sprintf("<%c> %s", c, strings.Repeat("word ", 90)))
	}
	analyzer := newAnalyzer(t)
	for at := range lines {
		output := slices.Clone(lines)
		output[at] += "ERROR"
		// The other stream has been written to later.
		f := analyzer.Analyze(&Process{Exit: Exit{Code: 1}, Streams: []Stream{
			{Tail: []byte(strings.Join(output, "\n")), Idle: time.Minute}, {Tail: []byte(counted("step %d\nsaved\n", 30))},
		}})
		for _, line := range lines {
			if !strings.Contains(shownLines(&f), line[:20]) {
				t.Fatalf("%q is missing from\n%s", line[:3], shownLines(&f))
			}
		}
	}
}

func TestAnalyze_ShowsANumberThatStandsOut(t *testing.T) {
	output := counted("GET shard-%d 200\n", 30) + "GET shard-31 403\n" + counted("GET shard-4%d 200\n", 9)
	f := newAnalyzer(t).Analyze(&Process{Exit: Exit{Code: 1}, Streams: []Stream{{Tail: []byte(output)}}})
	if shown := shownLines(&f) + "\n"; !strings.Contains(shown, "GET shard-31 403\n") || strings.Contains(shown, "shard-44") {
		t.Errorf("want the 403 on a line of its own, and the rest folded, got:\n%s", shown)
	}
}

func BenchmarkAnalyze_HostileOutput(b *testing.B) {
	analyzer := newAnalyzer(b)
	for name, line := range map[string]string{"short": " %d\n", "long": " at %c error " + strings.Repeat("x: ", 300) + "\n"} {
		tail := []byte(counted(line, (256<<10)/len(line)))
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				analyzer.Analyze(&Process{Exit: Exit{Code: 1}, Streams: []Stream{{Tail: tail}}})
			}
		})
	}
}

func TestAnalyze_FindsTheErrorAboveAListingOrAWaitingLoop(t *testing.T) {
	const denied = "rsync: [sender] send_files failed to open \"/src/b.dat\": Permission denied (13)\n"
	const closing = "\nsent 2,301 bytes  received 779 bytes\nrsync error: some files/attrs were not transferred (see previous errors) (code 23) at main.c(1338)\n"
	names := strings.NewReplacer("0", "a", "1", "b", "2", "c", "3", "d", "4", "e", "5", "f", "6", "g", "7", "h", "8", "i", "9", "j")
	analyzer := newAnalyzer(t)
	for name, c := range map[string]struct {
		output string
		exit   Exit
	}{
		"numbered files": {denied + counted("f%d.dat\n", 40) + closing, Exit{Code: 23}},
		"distinct files": {denied + names.Replace(counted("%d.dat\n", 400)) + closing, Exit{Code: 23}},
		"tar":            {denied + counted("f%d.dat\n", 40) + "tar: Exiting with failure status due to previous errors\n", Exit{Code: 2}},
		"a waiting loop": {denied + counted("waiting for the data (%d)\n", 40), Exit{Signal: 15, IsStopped: true}},
	} {
		f := analyzer.Analyze(&Process{Exit: c.exit, IsScript: true, Streams: []Stream{{Tail: []byte("starting\n" + c.output)}}})
		if !strings.Contains(firstLines(&f), "Permission denied") || f.Errors == 0 {
			t.Errorf("%s: got %d errors in\n%s", name, f.Errors, shownLines(&f))
		}
	}
}
