package listing

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/slurm/dataparser"
	"muster/slurm/format"
)

// list prints the jobs as they arrive and returns the exit code.
func (o *sacctOptions) list(in *cli.Invocation) int {
	if o.json || o.yaml {
		return o.printDocument(in)
	}
	if o.allocations {
		o.query.Filter.Fields &^= api.JobSteps
	}
	var buf []byte
	if !o.noHeader {
		buf = o.table.AppendHeader(buf)
	}
	var x *format.Context
	printJob := func(r *api.JobRecord) {
		for _, row := range o.rows(r) {
			buf = o.table.AppendRow(buf[:0], x, &row)
			in.Stdout.Write(buf)
		}
	}
	return o.streamJobs(in, func(list *api.JobList) {
		if x == nil {
			x = in.FormatContext(list.Now, list.Cluster, false)
			x.Unit = o.unit
			x.Expand = o.expandPaths
			in.Stdout.Write(buf)
		}
		in.ApplyBitstrLen(list.Jobs)
		for i := range list.Jobs {
			if !o.arrays {
				printJob(&list.Jobs[i])
				continue
			}
			for task := range format.PendingTaskRecords(&list.Jobs[i]) {
				printJob(task)
			}
		}
	})
}

// printDocument prints the jobs as JSON or YAML. After a failure the document is invalid, so that no program mistakes a
// part for the whole.
func (o *sacctOptions) printDocument(in *cli.Invocation) (code int) {
	w := in.NewDocument(o.yaml)
	names := map[uint32]string{}
	w.UserName = func(uid uint32) string {
		if _, ok := names[uid]; !ok {
			names[uid] = strconv.FormatUint(uint64(uid), 10)
			if a, err := cli.LookupUser("", uid); err == nil {
				names[uid] = a.Name
			}
		}
		return names[uid]
	}
	var cluster string
	w.List("jobs", func() {
		code = o.streamJobs(in, func(list *api.JobList) {
			cluster = list.Cluster
			dataparser.WriteAccountingElements(w, list)
		})
	})
	if code == 0 {
		return in.EndDocument(w, cluster, nil)
	}
	if cluster != "" {
		in.Stdout.WriteString(dataparser.Incomplete)
	}
	return code
}

// readLevel returns api.ReadLive if the output may show the current usage of running jobs.
func (o *sacctOptions) readLevel() api.ReadLevel {
	if o.json || o.yaml || o.table.ShowsUsage() {
		return api.ReadLive
	}
	return api.ReadLinearizable
}

// streamJobs passes the selected jobs to show, a few at a time, and returns the exit code.
func (o *sacctOptions) streamJobs(in *cli.Invocation, show func(*api.JobList)) int {
	c, err := in.Connect()
	if err != nil {
		return in.ReportRPCError("slurmdb_jobs_get", err)
	}
	defer c.Close()
	if code := o.checkUnknownUsers(in); code != 0 {
		return code
	}
	if code := o.checkQOS(in); code != 0 {
		return code
	}
	defer exitOnSignal(in)()
	errReported := errors.New("already reported")
	hasShown := false
	read := func(onChunk func([]byte) error) error {
		return c.Stream(api.MethodAccounting.At(o.readLevel()).NewCall(&o.query), onChunk)
	}
	err = api.DecodeJobs(read, func(list *api.JobList) error {
		if !hasShown && !o.clusters.Check(in, list.Cluster) {
			return errReported
		}
		hasShown = true
		o.filter.Apply(list)
		show(list)
		if err := in.Stdout.Flush(); err != nil {
			in.Errorf("write output: %v", err)
			return errReported
		}
		return nil
	})
	if err == nil {
		return 0
	}
	if !errors.Is(err, errReported) {
		in.ReportRPCError("slurmdb_jobs_get", err)
	}
	if hasShown {
		in.Errorf("the output is incomplete")
	}
	return 1
}

// exitOnSignal says that the output is incomplete if SIGINT or SIGTERM ends the process before stop is called.
func exitOnSignal(in *cli.Invocation) (stop func()) {
	signals := make(chan os.Signal, 1)
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGTERM} {
		if !signal.Ignored(s) {
			signal.Notify(signals, s)
		}
	}
	go func() {
		if s, ok := <-signals; ok {
			signal.Reset(s)
			die := func() { syscall.Kill(os.Getpid(), s.(syscall.Signal)) } // so that a shell stops its loop too
			time.AfterFunc(time.Second, die)                                // in case nobody reads the message
			fmt.Fprintf(in.Stderr, "%s: error: interrupted; the output is incomplete\n", in.Name)
			die()
		}
	}()
	return func() {
		signal.Stop(signals)
		close(signals)
	}
}
