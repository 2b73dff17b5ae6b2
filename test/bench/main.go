// Command bench measures latency, throughput and the daemons' CPU time. It uses only the
// Slurm commands found on PATH, so it measures Slurm in the same way as Muster.
//
// run.sh runs it on a temporary Muster cluster, slurm.sh on a temporary Slurm cluster, and
// compare.sh on two clusters alternately.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"

	"muster/test/framework/daemons"
)

func main() {
	b := &bench{}
	flag.IntVar(&b.jobs, "jobs", 1000, "number of jobs per measurement")
	flag.IntVar(&b.pending, "pending", 2000, "length of the queue on which squeue and scancel are measured")
	flag.IntVar(&b.backfillDepth, "backfill-depth", 0, "length of the queue beyond which the system does not backfill, or 0 for no limit")
	flag.StringVar(&b.binDir, "programs", "", "directory of the daemon binaries, used to find their processes")
	flag.StringVar(&b.system, "system", "", "name of the measured system in the file of -record")
	names := flag.String("workloads", shortWorkloads, "workloads to run: all, or some of "+workloadNames())
	pids := flag.String("pids", "", "additional daemons to measure, as name:pid,name:pid")
	record := flag.String("record", "", "append the results to this file")
	compare := flag.String("compare", "", "measure nothing, and compare the two systems recorded in this file")
	flag.Parse()
	var err error
	if *compare != "" {
		err = printComparison(*compare)
	} else {
		err = run(b, *names, *pids, *record)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(b *bench, names, pids, record string) (err error) {
	if b.jobs < clients || b.pending < clients {
		return fmt.Errorf("-jobs and -pending must be at least %d", clients)
	}
	selected, err := selectWorkloads(names)
	if err != nil {
		return err
	}
	if b.extraDaemons, err = daemons.Parse(pids); err != nil {
		return err
	}
	if b.dir, err = os.MkdirTemp("", "bench."); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.dir)) }()
	if err := b.measureAll(selected); err != nil || record == "" {
		return err
	}
	return appendResults(record, b.results)
}
