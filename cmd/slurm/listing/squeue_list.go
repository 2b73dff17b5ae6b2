package listing

import (
	"errors"
	"fmt"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/wire"
	"muster/job"
	"muster/slurm/acctfilter"
	"muster/slurm/dataparser"
	"muster/slurm/format"
)

// table returns the output table for the requested format, or for the default one.
func (o *squeueOptions) table(in *cli.Invocation) format.Table[api.JobRecord] {
	fields := format.JobFields()
	if o.fieldList != "" {
		t := format.ParseNameFormat(o.fieldList, fields)
		in.ReportUnknownFields("job", t.Unknown)
		return t
	}
	f := o.format
	switch {
	case f != "":
	case o.onlyState:
		f = squeueStates
	case o.start:
		f = squeueStart
	case o.longTable:
		f = squeueLong
	default:
		f = squeueDefault
	}
	t := format.ParseLetterFormat(f, fields)
	in.ReportUnknownFields("job", t.Unknown)
	return t
}

// list prints the listing once and returns the exit code.
func (o *squeueOptions) list(in *cli.Invocation) int {
	if o.json || o.yaml {
		return o.printDocument(in)
	}
	t := o.table(in)
	o.query.Fields = api.JobFields(t.Needs())
	order := o.sort
	if order == "" && o.start {
		order = "S"
	}
	keys, err := format.ParseJobOrder(order)
	if err != nil {
		code, _ := failf(in, "%v", err)
		return code
	}
	o.query.Fields |= api.JobFields(keys.Needs)
	if len(o.query.Jobs) != 1 { // tools poll single jobs, and the turns cost a pass over all users
		o.query.Fields |= api.JobPlaced
	}
	if o.priority {
		o.query.Fields |= api.JobRanked
	}
	chunks, code := o.fetchChunks(in)
	if code != 0 {
		return code
	}
	rows := newJobRows(o, t, keys, len(chunks)*api.RecordsPerChunk(o.query.Fields))
	if err := rows.addChunks(in, chunks); err != nil {
		return in.ReportRPCError("slurm_load_jobs", err)
	}
	if !o.clusters.Check(in, rows.context.Cluster) {
		return 1
	}
	if !o.noHeader {
		o.clusters.PrintHeader(in, rows.context.Cluster)
	}
	buf := o.appendPreamble(nil, in, rows.context.Now, rows.records)
	if !o.noHeader {
		buf = t.AppendHeader(buf)
	}
	in.Stdout.Write(buf)
	for line := range rows.sorted {
		in.Stdout.Write(line)
	}
	return 0
}

// appendPreamble appends the lines that some options put before the table: the current time and,
// with --verbose, the number of job records received.
func (o *squeueOptions) appendPreamble(buf []byte, in *cli.Invocation, now job.Time, records int) []byte {
	if (o.longTable || o.interval > 0 || o.verbose > 0) && !o.noHeader {
		buf = append(in.Now().AppendFormat(buf, "Mon Jan 02 15:04:05 2006"), '\n')
	}
	if o.verbose > 0 {
		buf = fmt.Appendf(buf, "last_update_time=%d records=%d\n", now.Std().Unix(), records)
	}
	return buf
}

// fetchJobs returns the jobs and the result of their Head. A nonzero exit code means that an error was printed.
func (o *squeueOptions) fetchJobs(in *cli.Invocation) (cli.JobChunks, *api.JobList, int) {
	chunks, code := o.fetchChunks(in)
	if code != 0 {
		return nil, nil, code
	}
	head, err := chunks.Head()
	if err != nil {
		return nil, nil, in.ReportRPCError("slurm_load_jobs", err)
	}
	if !o.clusters.Check(in, head.Cluster) {
		return nil, nil, 1
	}
	return chunks, head, 0
}

// fetchChunks fetches the jobs and returns the response as one or more encoded api.JobList
// messages.
func (o *squeueOptions) fetchChunks(in *cli.Invocation) (cli.JobChunks, int) {
	if o.noUser || o.noJobs || o.noStates {
		return [][]byte{wire.Encode(nil, &api.JobList{Now: job.NewTime(in.Now())})}, 0
	}
	chunks, err := in.FetchJobs(&o.query)
	var refused *api.Error
	isRefusal := errors.As(err, &refused)
	switch {
	case err == nil:
		return chunks, 0
	case isRefusal && refused.Errno == api.CodeNodeName:
		in.Errorf("%s", refused.Text)
		return nil, 1
	case isRefusal && refused.Kind == api.ErrNotFound:
		if o.onlyState || o.steps && o.query.Jobs[0].HasStep {
			// As in Slurm, these queries yield an empty listing, not an error.
			return [][]byte{wire.Encode(nil, &api.JobList{Now: job.NewTime(in.Now())})}, 0
		}
	}
	return nil, in.ReportRPCError("slurm_load_jobs", err)
}

// selectsStep reports whether --steps names the step. It is true if no steps were named.
func (o *squeueOptions) selectsStep(r *api.JobRecord, id job.StepID) bool {
	named := false
	for i := range o.query.Jobs {
		ref := &o.query.Jobs[i]
		named = named || ref.HasStep
		sameJob := ref.ID == r.ID || ref.ID == r.Array.JobID || ref.ID == r.Het.Leader
		if ref.SLUID != 0 {
			sameJob = acctfilter.MatchesJob(ref, r)
		}
		if ref.HasStep && ref.Step == id && sameJob {
			return true
		}
	}
	return !named
}

// selectsRunTime applies the client-side filters on run time.
func (o *squeueOptions) selectsRunTime(r *api.JobRecord, now job.Time) bool {
	run := r.Times.RunSeconds(r.State, now)
	tooShort := o.runningOver > 0 && run <= o.runningOver
	notUnder := o.runningUnder > 0 && (run >= o.runningUnder || r.State != job.Running)
	return !tooShort && !notUnder
}

// listSteps implements --steps: it lists running steps.
func (o *squeueOptions) listSteps(in *cli.Invocation) int {
	fields := format.StepFields()
	f := o.format
	if f == "" {
		f = squeueSteps
	}
	t := format.ParseLetterFormat(f, fields)
	if o.fieldList != "" {
		t = format.ParseNameFormat(o.fieldList, fields)
	}
	in.ReportUnknownFields("job step", t.Unknown)
	order, err := format.ParseJobOrder("P,i")
	if err != nil {
		code, _ := failf(in, "%v", err)
		return code
	}
	o.query.Fields = api.JobSteps | api.JobAllocated | api.JobRequest | api.JobEnding
	o.query.States = 1<<job.Running | 1<<job.Suspended
	o.query.Flags = 0
	o.query.AnyState = false
	chunks, head, code := o.fetchJobs(in)
	if code != 0 {
		return code
	}
	x := in.FormatContext(head.Now, head.Cluster, o.keepUnits)
	if o.json || o.yaml {
		return in.PrintJobDocument(o.yaml, head.Cluster, func(w *dataparser.Writer) error { return o.writeSteps(in, w, chunks, head, order) })
	}
	stepOrder, skipped := format.ParseStepOrder(o.sort)
	var rows rowList
	var buf []byte
	records, err := o.eachSelectedJob(in, chunks, func(r *api.JobRecord) {
		for _, s := range format.Steps(r) {
			if s.End == 0 && o.selectsStep(r, s.ID) {
				row := &format.AcctRow{Job: r, Step: &s}
				buf = stepOrder.AppendKey(buf[:0], x, row)
				keySize := len(buf)
				buf = t.AppendRow(buf, x, row)
				rows.add(buf, keySize)
			}
		}
	})
	if err != nil {
		return in.ReportRPCError("slurm_load_jobs", err)
	}
	if skipped != "" && o.sort != in.Env("SQUEUE_SORT") { // the variable is usually meant for jobs
		fmt.Fprintf(in.Stderr, "%s: warning: steps cannot be sorted by %q\n", in.Name, skipped)
	}
	buf = o.appendPreamble(nil, in, head.Now, records)
	if !o.noHeader {
		buf = t.AppendHeader(buf)
	}
	in.Stdout.Write(buf)
	for _, row := range rows.sorted() {
		in.Stdout.Write(row.text())
	}
	return 0
}

// eachSelectedJob drains chunks, and calls visit for the jobs that pass the client-side filters. It returns the number of all jobs.
func (o *squeueOptions) eachSelectedJob(in *cli.Invocation, chunks cli.JobChunks, visit func(*api.JobRecord)) (records int, err error) {
	err = api.DecodeJobs(chunks.Drain, func(list *api.JobList) error {
		records += len(list.Jobs)
		in.ApplyBitstrLen(list.Jobs)
		for i := range list.Jobs {
			if r := &list.Jobs[i]; o.selectsRunTime(r, list.Now) {
				visit(r)
			}
		}
		return nil
	})
	return records, err
}

// writeSteps writes the steps of the selected jobs in the given order. It sorts the jobs in their encoded form, which is the smallest.
func (o *squeueOptions) writeSteps(in *cli.Invocation, w *dataparser.Writer, chunks cli.JobChunks, head *api.JobList, order *format.Order) error {
	x := in.FormatContext(head.Now, head.Cluster, o.keepUnits)
	var rows rowList
	var buf []byte
	one := &api.JobList{Now: head.Now, Cluster: head.Cluster}
	sorted := cli.JobChunks{wire.Encode(nil, one)}
	_, err := o.eachSelectedJob(in, chunks, func(r *api.JobRecord) {
		buf = order.AppendKey(buf[:0], x, r)
		keySize := len(buf)
		one.Jobs = append(one.Jobs[:0], *r)
		buf = wire.Encode(buf, one)
		rows.add(buf, keySize)
	})
	if err != nil {
		return err
	}
	for _, row := range rows.sorted() {
		sorted = append(sorted, row.text())
	}
	return dataparser.WriteSteps(w, sorted.Drain, func(*job.Step) bool { return true })
}
