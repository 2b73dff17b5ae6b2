package views

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/api/convert"
	"muster/api/pb"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/flowcontrol"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/job"
	"muster/slurm"
	"muster/slurm/env"
	"muster/slurm/format"
	"muster/slurm/opt"
)

// Bounds on a v1.JobOutputFileList.
const (
	maxListedFiles = 100
	// maxStatNodes bounds the nodes that are asked for the files that the first node lacks.
	maxStatNodes = 16
)

// jobOutputs derives the output files of a job from its records.
type jobOutputs struct {
	*foundJob
	core service.Core
	// components holds the attempts of each component, oldest first. An ordinary job has one component.
	components [][]*job.Job
}

// outputFile locates an output file.
type outputFile struct {
	name, path string
	node       string // "" if the job has not started
	record     *api.JobRecord
}

// outputSet is the files of one file name pattern.
type outputSet struct {
	name      string // without the index and the attempt
	attempt   string // the suffix of an earlier attempt's names, or ""
	isIndexed bool   // each task or node has a file
	count     int
	locate    func(index int) outputFile // leaves out the name
}

func (s *outputSet) file(index int) outputFile {
	file := s.locate(index)
	file.name = s.name + s.attempt
	if s.isIndexed {
		file.name = fmt.Sprintf("%s.%d%s", s.name, index, s.attempt)
	}
	return file
}

// selected returns the range of the files that a name, or the first parts of names, selects.
func (s *outputSet) selected(filter string) (from, to int) {
	name, attempt, hasAttempt := strings.Cut(filter, "@")
	switch {
	case filter == "":
		return 0, s.count
	case hasAttempt && s.attempt != "@"+attempt, !hasAttempt && s.attempt != "":
		return 0, 0
	case name == s.name, strings.HasPrefix(s.name, name+"."), strings.HasPrefix(s.name, name+"+"):
		return 0, s.count
	}
	digits, ok := strings.CutPrefix(name, s.name+".")
	if index, err := strconv.Atoi(digits); ok && s.isIndexed && err == nil && index >= 0 && index < s.count {
		return index, index + 1
	}
	return 0, 0
}

// findOutputs looks up a job whose output the caller may read.
func findOutputs(ctx context.Context, core service.Core, r *service.Request, id string) (*jobOutputs, error) {
	found, err := findSingleJob(ctx, core, r, id)
	if err != nil {
		return nil, err
	}
	if !r.IsOwnerOrOperator(found.snap, found.latest()) {
		return nil, api.Errorf(api.ErrDenied, "only the owner of job %s and operators may read its output", id)
	}
	outputs := &jobOutputs{foundJob: found, core: core, components: [][]*job.Job{found.attempts}}
	leader := found.latest().Het.Leader
	if leader == 0 {
		return outputs, nil
	}
	records, err := found.reader.Attempts(ctx, api.JobRef{ID: leader}, r.Visibility(found.snap, "jobs"))
	if err != nil {
		return nil, err
	}
	outputs.components = nil
	for _, latest := range readmodel.LatestAttempts(records) {
		outputs.components = append(outputs.components, slices.DeleteFunc(slices.Clone(records), func(j *job.Job) bool { return j.ID != latest.ID }))
	}
	return outputs, nil
}

// findOutputFile looks up one file of a job whose output the caller may read.
func findOutputFile(ctx context.Context, core service.Core, r *service.Request, q *viewrpc.JobOutputFileQuery) (*jobOutputs, outputFile, error) {
	outputs, err := findOutputs(ctx, core, r, q.ID)
	if err != nil {
		return nil, outputFile{}, err
	}
	for set := range outputs.sets() {
		if from, to := set.selected(q.File); from < to && set.file(from).name == q.File {
			return outputs, set.file(from), nil
		}
	}
	return nil, outputFile{}, noOutputFile(q.ID, q.File)
}

func noOutputFile(id, name string) error {
	return &api.Error{Kind: api.ErrNotFound, Text: fmt.Sprintf("job %s has no output file named %.64q", id, name), Hint: "list its files with muster logs --list " + id}
}

// sets yields the patterns of the attempts that have started, latest first. If there is none, it yields
// those of the batch script.
func (o *jobOutputs) sets() iter.Seq[*outputSet] {
	return func(yield func(*outputSet) bool) {
		last := lastStartedAttempt(o.components[0])
		for _, leader := range slices.Backward(lastItems(o.components[0], maxPageAttempts)) {
			if leader != last && len(workingShares(leader)) == 0 {
				continue
			}
			for set := range o.attemptSets(leader) {
				if leader != last {
					set.attempt = fmt.Sprint("@", leader.Attempt.Number+1)
				}
				if !yield(set) {
					return
				}
			}
		}
	}
}

// stepOffsets holds the tasks and nodes that a step has in earlier components.
type stepOffsets struct{ tasks, nodes uint32 }

// attemptSets yields the patterns of one attempt, given the record of its first component.
func (o *jobOutputs) attemptSets(leader *job.Job) iter.Seq[*outputSet] {
	type srunStep struct {
		id   job.StepID
		host string
		pid  uint32
	}
	return func(yield func(*outputSet) bool) {
		offsets := map[srunStep]stepOffsets{}
		for _, attempts := range o.components {
			i := slices.IndexFunc(attempts, func(j *job.Job) bool { return j.Attempt.Number == leader.Attempt.Number })
			if i < 0 {
				continue
			}
			record := o.reader.Record(attempts[i])
			record.Name = attempts[i].NameAtLaunch()
			if attempts[i] == leader && !leader.Request.Interactive && !(yield(scriptSet(record, "stdout")) && yield(scriptSet(record, "stderr"))) {
				return
			}
			for k := range record.Steps {
				step := &record.Steps[k]
				if !writesFiles(*step) {
					continue
				}
				key := srunStep{step.ID, step.Host, step.PID}
				offset := offsets[key]
				offsets[key] = stepOffsets{offset.tasks + step.Tasks, offset.nodes + uint32(len(step.Nodes))}
				for _, stream := range [][2]string{{"stdout", step.Stdout}, {"stderr", cmp.Or(step.Stderr, step.Stdout)}} {
					if isFilePattern(stream[1]) && !yield(o.stepSet(record, step, offset, stream[0], stream[1])) {
						return
					}
				}
			}
		}
	}
}

// isFilePattern reports whether a step's recorded --output or --error names files that can be read.
func isFilePattern(pattern string) bool { return opt.IsFilePattern(pattern) && pattern != "/dev/null" }

func writesFiles(s job.Step) bool {
	return s.ID != job.BatchStep && len(s.Nodes) > 0 && (isFilePattern(s.Stdout) || isFilePattern(s.Stderr))
}

func scriptSet(record *api.JobRecord, stream string) *outputSet {
	hasStarted := record.BatchHost != ""
	file := outputFile{path: readmodel.OutputPath(record, format.StdoutPath, hasStarted), node: record.BatchHost, record: record}
	if stream == "stderr" {
		file.path = cmp.Or(readmodel.OutputPath(record, format.StderrPath, hasStarted), file.path)
	}
	return &outputSet{name: stream, count: 1, locate: func(int) outputFile { return file }}
}

// stepSet expands a pattern as srun and the nodes do.
func (o *jobOutputs) stepSet(record *api.JobRecord, step *job.Step, offsets stepOffsets, stream, pattern string) *outputSet {
	set := &outputSet{name: slurm.StepName(step.ID), count: 1, isIndexed: opt.IsPerTaskPattern(pattern)}
	if record.Het.Offset > 0 {
		set.name += fmt.Sprint("+", record.Het.Offset)
	}
	set.name += "." + stream
	isPerTask := opt.UsesPatternLetter(pattern, "t")
	switch {
	case isPerTask:
		set.count = int(step.Tasks)
	case set.isIndexed:
		set.count = len(step.Nodes)
	}
	set.locate = func(index int) outputFile {
		values := format.PatternValues(record)
		values.Step = slurm.StepName(step.ID)
		nodeIndex := index
		if isPerTask {
			values.Rank = offsets.tasks + uint32(index)
			nodeIndex = 0
			if index < len(step.TaskNodes) {
				nodeIndex = min(int(step.TaskNodes[index]), len(step.Nodes)-1)
			}
		}
		values.NodeIndex = offsets.nodes + uint32(nodeIndex)
		node := o.nodeName(record, step.Nodes[nodeIndex])
		values.Node = node
		if !set.isIndexed { // srun writes the file, usually from the batch script
			node = cmp.Or(record.BatchHost, node)
		}
		return outputFile{path: env.ExpandStepPath(pattern, step.Files, *values), node: node, record: record}
	}
	return set
}

// nodeName returns the name of a job's node, which may have left the job or the cluster.
func (o *jobOutputs) nodeName(record *api.JobRecord, id job.NodeID) string {
	if n := o.snap.Node(id); n != nil {
		return n.Name
	}
	if i := slices.IndexFunc(record.Alloc.Nodes, func(s job.Share) bool { return s.Node == id }); i >= 0 {
		return record.Alloc.Nodes[i].Name
	}
	return record.BatchHost
}

// page returns the selected files from the given position on, and their total number.
func (o *jobOutputs) page(filter string, skip int) (files []outputFile, total int, isKnown bool) {
	listed := map[string]int{} // the files of the patterns so far, by their first path
	for set := range o.sets() {
		from, to := set.selected(filter)
		if from == to {
			continue
		}
		isKnown = true
		first := set.file(from)
		if first.node == "" {
			continue
		}
		repeated := min(listed[first.path], to-from)
		listed[first.path] = max(listed[first.path], to-from)
		from += repeated
		for i := from + min(max(skip-total, 0), to-from); i < to && len(files) < maxListedFiles; i++ {
			files = append(files, set.file(i))
		}
		total += to - from
	}
	return files, total, isKnown
}

// fileCursor holds the number of files on the earlier pages.
const fileCursor cursorFormat = "file %d"

func listJobOutput(ctx context.Context, core service.Core, r *service.Request, q *viewrpc.JobOutputFilesQuery) (*v1.JobOutputFileList, error) {
	var skip int
	if err := fileCursor.decode(q.Cursor, &skip); err != nil || skip < 0 {
		return nil, invalidCursor(q.Cursor)
	}
	outputs, err := findOutputs(ctx, core, r, q.ID)
	if err != nil {
		return nil, err
	}
	latest := outputs.latest()
	files, total, isKnown := outputs.page(q.File, skip)
	if !isKnown && q.File != "" && latest.IsTerminal() { // until then, a step may yet create it
		return nil, noOutputFile(q.ID, q.File)
	}
	list := &v1.JobOutputFileList{
		List: v1.NewList[v1.JobOutputFile](nil), Total: total,
		Attempt: lastStartedAttempt(outputs.attempts).Attempt.Number + 1, Complete: latest.IsTerminal(),
	}
	if next := skip + len(files); next < total {
		list.NextCursor = fileCursor.encode(next)
	}
	for _, file := range files {
		list.Items = append(list.Items, v1.JobOutputFile{Name: file.name, Path: file.path, Node: file.node, Status: v1.FileUnknown})
	}
	if len(files) > 0 {
		outputs.stat(ctx, files[0].record, list.Items)
		list.Default = defaultOutputFile(list.Items, latest.State.IsFailure())
	}
	return list, nil
}

var fileStatuses = map[pb.OutputChunk_Status]string{
	pb.OutputChunk_STATUS_OK:          v1.FileOK,
	pb.OutputChunk_STATUS_MISSING:     v1.FileMissing,
	pb.OutputChunk_STATUS_DENIED:      v1.FileDenied,
	pb.OutputChunk_STATUS_NOT_REGULAR: v1.FileNotRegular,
}

// stat fills in the statuses and sizes of files. It asks one node for all of them, which suffices on a shared
// file system, and then the nodes of the files that this node lacks.
func (o *jobOutputs) stat(ctx context.Context, record *api.JobRecord, files []v1.JobOutputFile) {
	newRequest := func(files []*v1.JobOutputFile) *pb.OutputRequest {
		request := readmodel.OutputIdentity(&o.request.Caller, o.latest().Owner)
		request.Job = uint32(o.latest().ID)
		request.Attempt = o.latest().Attempt.Number
		for _, file := range files {
			request.Stat = append(request.Stat, []byte(file.Path))
		}
		return request
	}
	// fill applies a node's answer. Only a file's own node can say that it is missing.
	fill := func(files []*v1.JobOutputFile, chunk *pb.OutputChunk, node string) {
		for i, file := range files {
			switch {
			case chunk.GetStatus() == pb.OutputChunk_STATUS_DENIED:
				file.Status = v1.FileDenied
			case i < len(chunk.GetFiles()) && (chunk.Files[i].Status == pb.OutputChunk_STATUS_OK || file.Node == node):
				file.Status = cmp.Or(fileStatuses[chunk.Files[i].Status], v1.FileUnknown)
				file.Size = v1.Bytes(chunk.Files[i].Size)
				modified := job.Time(chunk.Files[i].ModifiedMs)
				file.ModifyTime = convert.Time(modified)
				file.ModifiedAfterEnd = isAfterEnd(o.latest(), modified, o.snap.Cluster().Timers.KillWait)
			}
		}
	}
	var all []*v1.JobOutputFile
	for i := range files {
		all = append(all, &files[i])
	}
	first := files[0].Node
	if !o.snap.NodeByName(first).IsResponsive() {
		first = append(readmodel.FallbackNodes(o.snap, record, first), first)[0]
	}
	chunk, _ := nodecmd.ReadOutput(newRequest(all)).Send(ctx, o.core, first) // a failure leaves the files unknown
	fill(all, chunk, first)

	byNode := map[string][]*v1.JobOutputFile{}
	for _, file := range all {
		hasRoom := len(byNode) < maxStatNodes || byNode[file.Node] != nil
		if file.Status == v1.FileUnknown && file.Node != first && hasRoom && o.snap.NodeByName(file.Node).IsResponsive() {
			byNode[file.Node] = append(byNode[file.Node], file)
		}
	}
	nodes := slices.Collect(maps.Keys(byNode))
	defer flowcontrol.Yield(ctx)()
	replies := nodecmd.FanOut(nodes, func(node string) (*pb.OutputChunk, error) {
		return nodecmd.ReadOutput(newRequest(byNode[node])).Exchange(ctx, o.core, node)
	})
	for i, node := range nodes {
		fill(byNode[node], replies[i].Result, node)
	}
}

// lateWriteTolerance allows for a file server's clock, and for output that is flushed as a job ends.
const lateWriteTolerance = 10 * time.Second

// isAfterEnd reports whether a job can no longer have written at time t. killWait is in seconds.
func isAfterEnd(j *job.Job, t job.Time, killWait uint32) bool {
	tolerance := lateWriteTolerance
	if j.State != job.Completed && j.State != job.Failed { // its processes were terminated after its end time
		tolerance += time.Duration(killWait) * time.Second
	}
	return j.IsTerminal() && t > j.Times.End.Add(tolerance)
}

// defaultOutputFile returns the name of the file that is most likely to interest the job's owner.
func defaultOutputFile(files []v1.JobOutputFile, hasFailed bool) string {
	if hasFailed && slices.ContainsFunc(files, func(f v1.JobOutputFile) bool { return f.Name == "stderr" && f.Size > 0 }) {
		return "stderr"
	}
	return files[max(slices.IndexFunc(files, func(f v1.JobOutputFile) bool { return f.Size > 0 }), 0)].Name
}
