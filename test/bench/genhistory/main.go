// Command genhistory generates a synthetic job history for benchmarks.
//
// By default it prints the jobs in sacct -P format, and with -archive as an archive for muster migrate
// import. With -tree it prints the matching accounts and users, for sacctmgr load. With -ledger it writes the jobs directly into
// the ledger of a stopped controller, which is faster than an import. The same options always
// produce the same output. See docs/performance.md for measurements that use it.
package main

import (
	"bufio"
	"bytes"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"time"

	"muster/cmd/muster/migration"
)

const (
	numUsers    = 1000
	numAccounts = 100
	numParents  = 10
)

func main() {
	h := history{}
	var until, dir string
	flag.IntVar(&h.jobs, "jobs", 100_000, "total number of jobs, spread evenly over the period")
	flag.IntVar(&h.first, "first", 1, "ID of the first job to print; IDs start at 1")
	flag.IntVar(&h.last, "last", 0, "ID of the last job to print; 0 means all")
	flag.IntVar(&h.days, "days", 730, "length of the period in days")
	flag.StringVar(&until, "until", "", "last day of the period, such as 2026-12-21 (default yesterday)")
	tree := flag.Bool("tree", false, "print the accounts and users instead of jobs")
	flag.StringVar(&dir, "ledger", "", "append the jobs to this ledger directory (ledger/ in a controller's data directory)")
	archive := flag.Bool("archive", false, "print an archive for muster migrate import")
	flag.Parse()
	w := bufio.NewWriterSize(os.Stdout, 1<<20)
	err := h.setEnd(until)
	switch {
	case err != nil:
	case *tree:
		printTree(w)
	case *archive:
		err = h.printArchive(w)
	case dir != "":
		err = h.writeLedger(dir)
	default:
		h.print(w)
	}
	if flushErr := w.Flush(); err == nil {
		err = flushErr
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "genhistory:", err)
		os.Exit(1)
	}
}

// history describes the job history to generate.
type history struct {
	jobs        int   // total number of jobs in the period
	first, last int   // range of job IDs to print; last is 0 for all
	days        int   // length of the period
	end         int64 // end of the period, in Unix seconds
}

// setEnd sets the end of the period to the midnight (UTC) that follows the date until. An empty
// until means yesterday.
func (h *history) setEnd(until string) error {
	day := time.Now().UTC().AddDate(0, 0, -1)
	if until != "" {
		var err error
		if day, err = time.Parse(time.DateOnly, until); err != nil {
			return fmt.Errorf("-until: %w", err)
		}
	}
	h.end = day.Truncate(24*time.Hour).AddDate(0, 0, 1).Unix()
	return nil
}

func (h *history) print(w io.Writer) {
	fmt.Fprintln(w, columns)
	for n := h.first; n <= h.lastJob(); n++ {
		h.printJob(w, n)
	}
}

// printArchive prints the jobs in entries of the size that an export aims at.
func (h *history) printArchive(w io.Writer) error {
	const entryJobs = 20_000
	archive := migration.NewWriter(w)
	for part := *h; part.first <= h.lastJob(); part.first += entryJobs {
		part.last = min(part.first+entryJobs-1, h.lastJob())
		var text bytes.Buffer
		part.print(&text)
		if err := archive.Add(fmt.Sprintf("%s%011d", migration.HistoryPrefix, part.first), &text); err != nil {
			return err
		}
	}
	return archive.Close(migration.Manifest{Cluster: "past", Time: time.Unix(h.end, 0)})
}

const columns = "JobID|JobIDRaw|JobName|User|UID|Group|GID|Account|Partition|QOS|State|ExitCode|Submit|Eligible|Start|End|" +
	"TimelimitRaw|AllocTRES|ReqTRES|NTasks|NodeList|Priority|SystemCPU|UserCPU|MaxRSS|WorkDir"

func (h *history) lastJob() int {
	if h.last == 0 {
		return h.jobs
	}
	return h.last
}

// printJob prints the sacct lines of job n and its batch step. One job in ten fails, and a few
// users own most of the jobs.
func (h *history) printJob(w io.Writer, n int) {
	r := rand.New(rand.NewPCG(uint64(n), 7))
	period := int64(h.days) * 86400
	end := h.end - period + int64(n)*period/int64(h.jobs) - 1
	elapsed := int64(math.Exp(r.Float64()*8)) + 1 // 1 second to 50 minutes
	start := end - elapsed
	submit := start - r.Int64N(600)
	user := int(numUsers * math.Pow(r.Float64(), 3))
	cpus := 1 << r.IntN(6)
	node := fmt.Sprint("n", 1+r.IntN(500))
	state, code := "COMPLETED", "0:0"
	if r.IntN(10) == 0 {
		state = "FAILED"
		code = "1:0"
	}
	tres := fmt.Sprintf("cpu=%d,mem=%dG,node=1", cpus, 2*cpus)
	name := fmt.Sprintf("user%03d", user)
	fmt.Fprintf(w, "%d|%d|simulation|%s|%d|users|100|%s|main|normal|%s|%s|%d|%d|%d|%d|60|billing=%d,%s|billing=%d,%s||%s|1000||||/home/%s/project/run\n",
		n, n, name, 10_000+user, accountFor(user), state, code, submit, submit, start, end, cpus, tres, cpus, tres, node, name)
	fmt.Fprintf(w, "%d.batch|%d.batch|batch|||||%s|||%s|%s|%d|%d|%d|%d||%s||1|%s||%s|%s|%dK|\n",
		n, n, accountFor(user), state, code, start, start, start, end, tres, node, formatDuration(elapsed/50), formatDuration(elapsed*int64(cpus)*3/4), cpus<<19)
}

func accountFor(user int) string { return fmt.Sprintf("group%02d", user%numAccounts) }

// formatDuration formats s seconds as sacct does: [D-]HH:MM:SS.
func formatDuration(s int64) string {
	text := fmt.Sprintf("%02d:%02d:%02d", s/3600%24, s/60%60, s%60)
	if s >= 86400 {
		text = fmt.Sprintf("%d-%s", s/86400, text)
	}
	return text
}

// printTree prints the accounts and users in the format of sacctmgr dump.
func printTree(w io.Writer) {
	fmt.Fprintln(w, "Cluster - 'past':Fairshare=1:QOS='normal'\nParent - 'root'")
	for p := range numParents {
		fmt.Fprintf(w, "Account - 'faculty%d':Description='faculty':Organization='science':Fairshare=%d\n", p, 1+p)
	}
	for p := range numParents {
		fmt.Fprintf(w, "Parent - 'faculty%d'\n", p)
		for a := p; a < numAccounts; a += numParents {
			fmt.Fprintf(w, "Account - 'group%02d':Description='group':Organization='science':Fairshare=1\n", a)
		}
	}
	for a := range numAccounts {
		fmt.Fprintf(w, "Parent - 'group%02d'\n", a)
		for u := a; u < numUsers; u += numAccounts {
			fmt.Fprintf(w, "User - 'user%03d':DefaultAccount='group%02d':Fairshare=1\n", u, a)
		}
	}
}
