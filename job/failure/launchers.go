package failure

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"muster/job"
)

// launcherReport is a launcher's account of the failure of its workers.
type launcherReport struct {
	// workers have failed, in the order in which the launcher noticed it. There is at least one.
	workers   []job.Worker
	signature string // what the report itself says about the first worker; may be ""
	output    window // what the workers wrote before the report
	end       int    // index of the first line after the report
	hasKilled bool   // it has sent SIGKILL to workers that ignored its SIGTERM
	isLikely  bool   // the script went on afterwards
}

// findReport returns the report at the end of a stream, or nil. stepExit is the index of srun's last report of a
// failed task, or -1.
func findReport(w window, stepExit int, isScript bool) *launcherReport {
	r := findTorchrunReport(w.lines[stepExit+1:])
	switch {
	case r != nil:
		r.end += stepExit + 1
	case isScript && !isAbortOfStep(w.lines, stepExit): // srun may have the last word, because mpirun starts its daemons with it
		r = findMPIRunReport(w.lines)
	}
	if r == nil {
		return nil
	}
	following := len(slices.DeleteFunc(fold(w.lines[r.end:]), func(e entry) bool { return e.tone == aside || e.tone == warning }))
	if w.isStale || following > maxAfterTraceback || following > 0 && stepExit >= r.end {
		return nil
	}
	r.isLikely = following > maxAfterError
	return r
}

// isAbortOfStep reports whether a rank of srun's own has aborted the step whose last report is at stepExit, and nothing has
// run since. Open MPI's messages, before or after srun's, are then not from mpirun.
func isAbortOfStep(lines []line, stepExit int) bool {
	abort := lastIndex(lines, func(body string) bool {
		return strings.HasPrefix(body, "srun: error: ") && strings.Contains(body, "process aborted the MPI program")
	})
	return abort >= 0 && abort < stepExit && !slices.ContainsFunc(lines[stepExit:], isMPIMessage)
}

func isMPIMessage(l line) bool {
	return l.role == boxed || l.role == boilerplate || strings.Contains(l.body, "] *** ")
}

// findTorchrunReport reads the summary of a ChildFailedError (torch/distributed/elastic/multiprocessing/errors).
func findTorchrunReport(lines []line) *launcherReport {
	header := lastIndex(lines, func(body string) bool { return strings.HasSuffix(body, ".ChildFailedError:") })
	if header < 0 {
		return nil
	}
	r := &launcherReport{end: len(lines)}
	field := regexp.MustCompile(`^  (host|rank|exitcode) +: (\S+)`)
	worker := job.Worker{Launcher: Torchrun}
	isRootCause := false
	for i := header + 1; i < len(lines); i++ {
		body := lines[i].body
		isRootCause = isRootCause || strings.HasPrefix(body, "Root Cause")
		if isRootCause && strings.HasPrefix(body, "=====") {
			r.end = i + 1
			break
		}
		switch m := field.FindStringSubmatch(body); {
		case m == nil:
		case m[1] == "host":
			worker.Host = m[2]
		case m[1] == "rank":
			worker.Rank = parseNumber(m[2])
		default:
			worker.ExitCode, worker.Signal = parseExitCode(m[2])
			r.workers = append(r.workers, worker)
		}
	}
	if !isRootCause || len(r.workers) == 0 {
		return nil
	}
	last := len(r.workers) - 1 // the root cause is printed last
	r.workers = append(r.workers[last:], r.workers[:last]...)

	// With --max-restarts, each round ends with such a line.
	isRoundEnd := func(body string) bool { return strings.Contains(body, "failed (exitcode: ") }
	end := lastIndex(lines[:header], isRoundEnd)
	if end < 0 {
		end = max(lastIndex(lines[:header], func(body string) bool { return strings.Contains(body, tracebackHeader) }), 0)
	}
	r.output.lines = lines[lastIndex(lines[:end], isRoundEnd)+1 : end]
	r.hasKilled = lastIndex(r.output.lines, func(body string) bool { return strings.Contains(body, "Unable to shutdown process") }) >= 0
	return r
}

// parseExitCode parses Python's exit code of a child, which is negative for a signal.
func parseExitCode(text string) (code uint32, signal uint8) {
	if number, isSignal := strings.CutPrefix(text, "-"); isSignal {
		return 0, uint8(min(parseNumber(number), 64))
	}
	return parseNumber(text), 0
}

// parseNumber parses digits that a launcher has printed. It returns 0 for anything else, which only a program that
// imitates the launcher can cause.
func parseNumber(text string) uint32 {
	n, _ := strconv.ParseUint(text, 10, 32)
	return uint32(n)
}

// mpirunMessages are the messages with which Open MPI 4 and 5 name a rank, the most specific first.
var mpirunMessages = []struct{ pattern, signature string }{
	{`MPI_ABORT was invoked on rank (?P<rank>\d+) .*?[Ee]rrorcode:? (?P<code>\d+)`, mpiAbort},
	{`An error occurred in MPI_.*? reported by process \[\d+,(?P<rank>\d+)\]`, mpiError},
	{`noticed that process rank (?P<rank>\d+) with PID \d+ on node (?P<host>\S+) exited on signal (?P<signal>\d+)`, ""},
	{`has exited due to process rank (?P<rank>\d+) with PID \d+ on node (?P<host>\S+) exiting improperly`, mpiEarlyExit},
	{`Process name: \[\S*,(?P<rank>\d+)\] Exit code: (?P<code>\d+)`, ""},
}

// findMPIRunReport reads the last run of Open MPI's messages.
func findMPIRunReport(lines []line) *launcherReport {
	end := lastOf(lines, isMPIMessage) + 1
	start := lastOf(lines[:end], func(l line) bool { return !isMPIMessage(l) }) + 1
	var words []string
	const maxLines = 60
	for _, l := range lines[max(start, end-maxLines):end] {
		words = append(words, strings.Fields(l.body)...)
	}
	text := strings.Join(words, " ")
	for _, message := range mpirunMessages {
		pattern := regexp.MustCompile(message.pattern)
		m := pattern.FindStringSubmatch(text)
		if m == nil {
			continue
		}
		group := func(name string) string {
			if i := pattern.SubexpIndex(name); i >= 0 {
				return m[i]
			}
			return ""
		}
		worker := job.Worker{
			Launcher: MPIRun, Rank: parseNumber(group("rank")), Host: group("host"),
			ExitCode: parseNumber(group("code")), Signal: uint8(min(parseNumber(group("signal")), 64)),
		}
		return &launcherReport{workers: []job.Worker{worker}, signature: message.signature, output: window{lines: lines[:end]}, end: end}
	}
	return nil
}

// explainReport finds the worker at fault. A launcher names the first that it saw exit, which may be a victim.
// others are the remaining streams of the launcher.
func (a *Analyzer) explainReport(r *launcherReport, others []window) finding {
	byRank := map[int][]line{}
	for _, l := range r.output.lines {
		byRank[l.rank] = append(byRank[l.rank], l)
	}
	workers := r.workers
	for _, rank := range slices.Sorted(maps.Keys(byRank)) {
		isListed := slices.ContainsFunc(r.workers, func(w job.Worker) bool { return int(w.Rank) == rank })
		if rank != noRank && !isListed {
			workers = append(workers, job.Worker{Launcher: workers[0].Launcher, Rank: uint32(rank), Signal: sigTerm})
		}
	}
	var first *job.Failure
	var focus *line
	for i, w := range workers {
		f := &job.Failure{At: job.Time(i), ExitCode: w.ExitCode, Signal: w.Signal, IsStopped: i > 0 && (w.Signal == sigTerm || w.Signal == sigKill && r.hasKilled)}
		found := a.scan(window{lines: byRank[int(w.Rank)]}, Exit{Code: w.ExitCode, Signal: w.Signal, IsStopped: f.IsStopped})
		f.Finding = found.Finding
		if f.IsStopped {
			w.Signal = 0
		}
		f.Finding.Worker = &w
		if isInnocent := f.IsStopped && f.Finding.Signature == ""; !isInnocent && (first == nil || f.Precedes(first)) {
			first, focus = f, found.focus
		}
	}
	f := finding{first.Finding, focus}
	if f.Line == "" { // only torch.distributed labels what it prints
		unlabeled := append([]window{{lines: byRank[noRank]}}, others...)
		f = a.scanAll(unlabeled, Exit{Code: max(first.ExitCode, 1), Signal: first.Signal})
		f.Worker = first.Finding.Worker
	}
	f.Signature = cmp.Or(f.Signature, r.signature)
	if r.signature == mpiAbort || r.signature == mpiError {
		f.Finding = WithAbort(f.Finding)
	}
	f.IsLikely = f.IsLikely || r.isLikely
	return f
}

// WithAbort returns the finding for a process that has aborted its MPI program.
func WithAbort(f job.Finding) job.Finding {
	f.IsAbort = true
	if f.Signature == "" || f.Signature == ProgramError {
		f.Signature = mpiAbort
	}
	return f
}
