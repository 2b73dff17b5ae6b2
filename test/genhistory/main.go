// Command genhistory prints the history of a cluster that never was, as sacct -P prints one, for
// muster import; or with -tree its accounts and users, for sacctmgr load. With -ledger it writes the
// jobs into the ledger of a controller that is stopped, which is faster than an import. It is the
// same each time for the same options. docs/internals/benchmarks.md says what was measured with it.
package main

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"time"
)

const (
	users    = 1000
	accounts = 100
	parents  = 10
)

func main() {
	h := history{}
	var until, dir string
	flag.IntVar(&h.jobs, "jobs", 100_000, "how many jobs, spread evenly over the time")
	flag.IntVar(&h.first, "first", 1, "the first to print, from 1; its number is the job's id")
	flag.IntVar(&h.last, "last", 0, "the last to print; 0 for all")
	flag.IntVar(&h.days, "days", 730, "how many days")
	flag.StringVar(&until, "until", "", "the last day, as 2026-12-21; yesterday if it is left out")
	tree := flag.Bool("tree", false, "print the accounts and users")
	flag.StringVar(&dir, "ledger", "", "write the jobs into this directory (ledger in that of a controller), behind those that are there")
	flag.Parse()
	w := bufio.NewWriterSize(os.Stdout, 1<<20)
	err := h.ends(until)
	switch {
	case err != nil:
	case *tree:
		printTree(w)
	case dir != "":
		err = h.write(dir)
	default:
		h.print(w)
	}
	if flushed := w.Flush(); err == nil {
		err = flushed
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "past:", err)
		os.Exit(1)
	}
}

// history is what to print.
type history struct {
	jobs, first, last, days int
	end                     int64 // seconds since the epoch
}

// ends takes the midnight (UTC) after the last day.
func (h *history) ends(until string) error {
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
		h.job(w, n)
	}
}

const columns = "JobID|JobIDRaw|JobName|User|UID|Group|GID|Account|Partition|QOS|State|ExitCode|Submit|Eligible|Start|End|" +
	"TimelimitRaw|AllocTRES|ReqTRES|NTasks|NodeList|Priority|SystemCPU|UserCPU|MaxRSS|WorkDir"

func (h *history) lastJob() int {
	if h.last == 0 {
		return h.jobs
	}
	return h.last
}

// job prints a job and its script. One in ten fails; a few users have most of the jobs.
func (h *history) job(w io.Writer, n int) {
	r := rand.New(rand.NewPCG(uint64(n), 7))
	whole := int64(h.days) * 86400
	end := h.end - whole + int64(n)*whole/int64(h.jobs) - 1
	ran := int64(math.Exp(r.Float64()*8)) + 1 // a second to 50 minutes
	start := end - ran
	submit := start - r.Int64N(600)
	user := int(users * math.Pow(r.Float64(), 3))
	cpus := 1 << r.IntN(6)
	node := fmt.Sprint("n", 1+r.IntN(500))
	state, code := "COMPLETED", "0:0"
	if r.IntN(10) == 0 {
		state = "FAILED"
		code = "1:0"
	}
	held := fmt.Sprintf("cpu=%d,mem=%dG,node=1", cpus, 2*cpus)
	name := fmt.Sprintf("user%03d", user)
	fmt.Fprintf(w, "%d|%d|simulation|%s|%d|users|100|%s|main|normal|%s|%s|%d|%d|%d|%d|60|billing=%d,%s|billing=%d,%s||%s|1000||||/home/%s/project/run\n",
		n, n, name, 10_000+user, accountOf(user), state, code, submit, submit, start, end, cpus, held, cpus, held, node, name)
	fmt.Fprintf(w, "%d.batch|%d.batch|batch|||||%s|||%s|%s|%d|%d|%d|%d||%s||1|%s||%s|%s|%dK|\n",
		n, n, accountOf(user), state, code, start, start, start, end, held, node, clock(ran/50), clock(ran*int64(cpus)*3/4), cpus<<19)
}

func accountOf(user int) string { return fmt.Sprintf("group%02d", user%accounts) }

// clock is a span as sacct prints it.
func clock(s int64) string {
	text := fmt.Sprintf("%02d:%02d:%02d", s/3600%24, s/60%60, s%60)
	if s >= 86400 {
		text = fmt.Sprintf("%d-%s", s/86400, text)
	}
	return text
}

func printTree(w io.Writer) {
	fmt.Fprintln(w, "Cluster - 'past':Fairshare=1:QOS='normal'\nParent - 'root'")
	for p := range parents {
		fmt.Fprintf(w, "Account - 'faculty%d':Description='faculty':Organization='science':Fairshare=%d\n", p, 1+p)
	}
	for p := range parents {
		fmt.Fprintf(w, "Parent - 'faculty%d'\n", p)
		for a := p; a < accounts; a += parents {
			fmt.Fprintf(w, "Account - 'group%02d':Description='group':Organization='science':Fairshare=1\n", a)
		}
	}
	for a := range accounts {
		fmt.Fprintf(w, "Parent - 'group%02d'\n", a)
		for u := a; u < users; u += accounts {
			fmt.Fprintf(w, "User - 'user%03d':DefaultAccount='group%02d':Fairshare=1\n", u, a)
		}
	}
}
