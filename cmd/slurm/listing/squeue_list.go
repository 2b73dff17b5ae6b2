package listing

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"muster/api"
	"muster/api/slurm/dataparser"
	"muster/api/slurm/format"
	"muster/cmd/slurm/cli"
	"muster/internal/wire"
	"muster/job"
)

// table is the format that was asked for, and the default one otherwise.
func (o *queueOptions) table(in *cli.Invocation) format.Table[api.JobRecord] {
	fields := format.JobFields()
	if o.long != "" {
		t := format.Names(o.long, fields)
		in.UnknownFields("job", t.Unknown)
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
	t := format.Letters(f, fields)
	in.UnknownFields("job", t.Unknown)
	return t
}

// list prints the jobs once.
func (o *queueOptions) list(in *cli.Invocation) int {
	if o.json || o.yaml {
		return o.structured(in)
	}
	t := o.table(in)
	o.query.Fields = api.JobFields(t.Needs())
	order := o.sort
	if order == "" && o.start {
		order = "S"
	}
	less, err := format.JobOrder(order)
	if err != nil {
		code, _ := fail(in, "%v", err)
		return code
	}
	o.query.Fields |= api.JobFields(less.Needs)
	if o.priority {
		o.query.Fields |= api.JobRanked
	}
	list, code := o.load(in)
	if code != 0 {
		return code
	}
	x := in.Context(list.Now, list.Cluster, o.keepUnits)
	x.Expand = o.expand
	jobs := o.choose(list, x)
	less.Sort(jobs, x)
	if !o.noHeader {
		o.Head(in, list.Cluster)
	}
	var buf []byte
	if (o.longTable || o.interval > 0) && !o.noHeader {
		buf = append(in.Now().AppendFormat(buf, "Mon Jan 02 15:04:05 2006"), '\n')
	}
	if !o.noHeader {
		buf = t.AppendHead(buf)
	}
	for _, r := range jobs {
		buf = t.AppendRow(buf, x, r)
		if len(buf) > 32<<10 {
			in.Stdout.Write(buf)
			buf = buf[:0]
		}
	}
	in.Stdout.Write(buf)
	return 0
}

// load asks for the jobs.
func (o *queueOptions) load(in *cli.Invocation) (*api.JobList, int) {
	chunks, code := o.ask(in)
	if code != 0 {
		return nil, code
	}
	list := &api.JobList{}
	list.Grow(len(chunks), o.query.Fields)
	for _, b := range chunks {
		if err := wire.Decode(b, list); err != nil {
			return nil, in.LoadFailed("slurm_load_jobs", err)
		}
	}
	if !o.Check(in, list.Cluster) {
		return nil, 1
	}
	in.ShownLength(list.Jobs)
	return list, 0
}

// ask asks for the jobs and returns the answer as it came: one api.JobList or more.
func (o *queueOptions) ask(in *cli.Invocation) ([][]byte, int) {
	if o.noUser || o.noJobs || o.noStates {
		return [][]byte{wire.Encode(nil, &api.JobList{Now: job.TimeOf(in.Now())})}, 0
	}
	c, err := in.Connect()
	if err != nil {
		return nil, in.LoadFailed("slurm_load_jobs", err)
	}
	defer c.Close()
	chunks, err := cli.ReadChunks(c, api.MethodJobs, &o.query)
	var refused *api.Error
	if errors.As(err, &refused) && strings.HasPrefix(refused.Text, api.InvalidNode) {
		in.Errorf("%s", refused.Text)
		return nil, 1
	} else if err != nil && refused != nil && refused.Kind == api.ErrNotFound && o.steps && o.query.Jobs[0].HasStep {
		return [][]byte{wire.Encode(nil, &api.JobList{Now: job.TimeOf(in.Now())})}, 0 // an unknown step is none
	} else if err != nil {
		return nil, in.LoadFailed("slurm_load_jobs", err)
	}
	return chunks, 0
}

// namesStep tells whether a step is one of those that --steps names, if it names any.
func (o *queueOptions) namesStep(r *api.JobRecord, id job.StepID) bool {
	named := false
	for i := range o.query.Jobs {
		ref := &o.query.Jobs[i]
		named = named || ref.HasStep
		if ref.HasStep && ref.Step == id && (ref.ID == r.ID || ref.ID == r.Array.JobID || ref.ID == r.Het.Leader) {
			return true
		}
	}
	return !named
}

// choose applies what only the client knows: running times, and how arrays and
// jobs of several partitions are shown.
func (o *queueOptions) choose(list *api.JobList, x *format.Context) []*api.JobRecord {
	jobs := make([]*api.JobRecord, 0, len(list.Jobs))
	for i := range list.Jobs {
		r := &list.Jobs[i]
		run := format.RunSeconds(r, x.Now)
		if o.over > 0 && run <= o.over || o.under > 0 && (run >= o.under || r.State != job.Running) {
			continue
		}
		jobs = append(jobs, r)
	}
	if o.arrays {
		jobs = format.SplitArrays(jobs)
	} else {
		jobs = format.JoinArrays(jobs)
	}
	if o.priority {
		jobs = format.SplitPartitions(jobs, o.query.Partitions)
	}
	return jobs
}

// listSteps is squeue --steps: running steps by partition and id.
func (o *queueOptions) listSteps(in *cli.Invocation) int {
	fields := format.StepFields()
	f := o.format
	if f == "" {
		f = squeueSteps
	}
	t := format.Letters(f, fields)
	if o.long != "" {
		t = format.Names(o.long, fields)
	}
	in.UnknownFields("job step", t.Unknown)
	order, err := format.JobOrder("P,i")
	if err != nil {
		code, _ := fail(in, "%v", err)
		return code
	}
	o.query.Fields = api.JobSteps | api.JobAllocated | api.JobRequest | api.JobEnding
	o.query.States = 1<<job.Running | 1<<job.Suspended
	o.query.Flags = 0
	o.query.AnyState = false
	list, code := o.load(in)
	if code != 0 {
		return code
	}
	x := in.Context(list.Now, list.Cluster, o.keepUnits)
	jobs := o.choose(list, x)
	order.Sort(jobs, x)
	if o.json || o.yaml {
		chosen := &api.JobList{Now: list.Now, Cluster: list.Cluster}
		for _, r := range jobs {
			chosen.Jobs = append(chosen.Jobs, *r)
		}
		return in.Document(o.yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.Steps(w, chosen, func(*job.Step) bool { return true }) })
	}
	var buf []byte
	if !o.noHeader {
		buf = t.AppendHead(buf)
	}
	for _, r := range jobs {
		steps := slices.Clone(format.Steps(r))
		slices.SortFunc(steps, func(a, b job.Step) int { return cmp.Compare(a.ID, b.ID) }) // the batch script last
		for _, s := range steps {
			if s.End == 0 && o.namesStep(r, s.ID) {
				buf = t.AppendRow(buf, x, &format.AcctRow{Job: r, Step: &s})
			}
		}
	}
	in.Stdout.Write(buf)
	return 0
}
