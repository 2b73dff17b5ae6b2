package views

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"muster/api"
	"muster/api/pb"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/conf"
	"muster/ctld/flowcontrol"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/termfilter"
	"muster/job"
)

const (
	maxTaskOutputs = 2000 // on one page
	// One read of a node returns the last tailBytes of up to tailsPerRead files, which is about the most that it can.
	tailBytes    = 2 << 10
	tailsPerRead = 500
	// maxPrivateReads bounds the files of one node and page that lie in their jobs' private directories. Each takes a read.
	maxPrivateReads = 32
)

// taskCursor holds the array index at which a list continues. The tasks that have not started come last.
const taskCursor cursorFormat = "task %d"

// fileTail is the end of a task's output file.
type fileTail struct {
	outputFile
	task  *job.Job
	chunk *pb.OutputChunk // nil if no node has answered
}

func listTaskOutput(ctx context.Context, core service.Core, r *service.Request, q *viewrpc.TaskOutputQuery) (*v1.List[v1.TaskOutput], error) {
	var from uint32
	if err := taskCursor.decode(q.Cursor, &from); err != nil {
		return nil, err
	}
	found, err := findJob(ctx, core, r, q.ID)
	switch {
	case err != nil:
		return nil, err
	case len(found.members) == 0:
		return nil, api.Errorf(api.ErrState, "job %s is not a whole array", q.ID)
	case !r.IsOwnerOrOperator(found.snap, found.members[0]):
		return nil, api.Errorf(api.ErrDenied, "only the owner of job %s and operators may read its output", q.ID)
	case q.File != "" && q.File != "stdout" && q.File != "stderr":
		return nil, api.Errorf(api.ErrInvalid, "the file of a whole array must be stdout or stderr; for %.64q, name one of its tasks", q.File)
	}
	tasks := slices.DeleteFunc(found.members, func(j *job.Job) bool { return listedIndex(j) < from })
	slices.SortStableFunc(tasks, func(a, b *job.Job) int { return cmp.Compare(listedIndex(a), listedIndex(b)) })
	list := v1.NewList[v1.TaskOutput](nil)
	if len(tasks) > maxTaskOutputs && listedIndex(tasks[maxTaskOutputs-1]) != job.NoTask {
		list.NextCursor = taskCursor.encode(listedIndex(tasks[maxTaskOutputs]))
		tasks = tasks[:maxTaskOutputs]
	}
	candidates := make([][]*fileTail, len(tasks))
	for i, j := range tasks {
		record := found.reader.Record(j)
		record.Name = j.NameAtLaunch()
		list.Items = append(list.Items, describeTask(j, record))
		for _, file := range taskFiles(record, q.File) {
			candidates[i] = append(candidates[i], &fileTail{outputFile: file, task: j})
		}
	}
	found.readTails(ctx, core, slices.Concat(candidates...))
	for i, files := range candidates {
		if len(files) == 0 {
			continue
		}
		tail := files[len(files)-1]
		if lastLine(files[0].chunk.GetData()) != "" {
			tail = files[0]
		}
		tail.describe(&list.Items[i], found.snap.Cluster().Timers.KillWait)
	}
	return &list, nil
}

// listedIndex returns the index of an array task, or job.NoTask for a record of several.
func listedIndex(j *job.Job) uint32 {
	if !j.Array.Pending.Empty() {
		return job.NoTask
	}
	return j.Array.Task
}

func describeTask(j *job.Job, record *api.JobRecord) v1.TaskOutput {
	var summary v1.JobSummary
	setSummaryID(&summary, j, record)
	task := v1.TaskOutput{ID: summary.ID, PendingTasks: summary.PendingTasks, State: job.StateName(record.State, record.Flags, false)}
	if task.PendingTasks == "" {
		task.Index = new(record.Array.Task)
	}
	if record.Period != nil {
		task.PeakMemory = v1.Bytes(record.Period.Used.PeakMemoryKB) << 10
	}
	return task
}

// taskFiles returns the files from which a task's last line may come, the preferred one first.
func taskFiles(record *api.JobRecord, stream string) []outputFile {
	if record.BatchHost == "" || record.Alloc == nil {
		return nil
	}
	file := scriptSet(record, cmp.Or(stream, "stdout")).file(0)
	if stream == "" && record.State.IsFailure() {
		if stderr := scriptSet(record, "stderr").file(0); stderr.path != file.path {
			return []outputFile{stderr, file}
		}
	}
	return []outputFile{file}
}

// readTails reads the ends of files on the nodes that wrote them, with a few reads on each. Another node, which may share
// the file system, stands in for one that is not responding.
func (f *foundJob) readTails(ctx context.Context, core service.Core, tails []*fileTail) {
	readers := map[string]string{} // by writer
	byReader := map[string][]*fileTail{}
	for _, tail := range tails {
		if readers[tail.node] == "" {
			readers[tail.node] = tail.node
			if !f.snap.NodeByName(tail.node).IsResponsive() {
				readers[tail.node] = append(readmodel.FallbackNodes(f.snap, tail.record, tail.node), tail.node)[0]
			}
		}
		byReader[readers[tail.node]] = append(byReader[readers[tail.node]], tail)
	}
	private := conf.ScratchRulesOf(f.snap.Cluster(), f.snap.Version()).Private
	defer flowcontrol.Yield(ctx)()
	nodecmd.FanOut(slices.Collect(maps.Keys(byReader)), func(node string) (struct{}, error) {
		var hidden []*fileTail // a node looks into the private directories of only one job in each read
		for batch := range slices.Chunk(byReader[node], tailsPerRead) {
			if !f.readBatch(ctx, core, node, batch) {
				return struct{}{}, nil // the rest stays unknown too
			}
			for _, tail := range batch[1:] {
				isPrivate := slices.ContainsFunc(private, func(dir string) bool { return strings.HasPrefix(tail.path, dir+"/") })
				if isPrivate && tail.chunk.GetStatus() == pb.OutputChunk_STATUS_MISSING {
					tail.chunk = nil
					hidden = append(hidden, tail)
				}
			}
		}
		for _, tail := range hidden[:min(len(hidden), maxPrivateReads)] {
			if !f.readBatch(ctx, core, node, []*fileTail{tail}) {
				break
			}
		}
		return struct{}{}, nil
	})
}

// readBatch reads the ends of files on a node, and reports whether it has answered.
func (f *foundJob) readBatch(ctx context.Context, core service.Core, node string, batch []*fileTail) bool {
	first := batch[0].task
	request := readmodel.OutputIdentity(&f.request.Caller, first.Owner)
	request.Job = uint32(first.ID)
	request.Attempt = first.Attempt.Number
	request.Limit = tailBytes
	for _, tail := range batch {
		request.Stat = append(request.Stat, []byte(tail.path))
	}
	reply, err := nodecmd.ReadOutput(request).Exchange(ctx, core, node)
	if err != nil || reply.Status == pb.OutputChunk_STATUS_BUSY {
		return false
	}
	for i, tail := range batch {
		chunk := reply
		if reply.Status == pb.OutputChunk_STATUS_OK {
			chunk = reply.Files[i]
		}
		// Only a file's own node can say that it is missing, and a node of version 1 sends no data.
		isUnread := chunk.Size > 0 && len(chunk.Data) == 0
		if !isUnread && (chunk.Status != pb.OutputChunk_STATUS_MISSING || node == tail.node) {
			tail.chunk = chunk
		}
	}
	return true
}

// describe fills in what has been read. killWait is in seconds.
func (t *fileTail) describe(task *v1.TaskOutput, killWait uint32) {
	task.Path = t.path
	task.Status = v1.FileUnknown
	if t.chunk != nil {
		task.Status = cmp.Or(fileStatuses[t.chunk.Status], v1.FileUnknown)
		task.LastLine = lastLine(t.chunk.Data)
		task.ModifiedAfterEnd = isAfterEnd(t.task, job.Time(t.chunk.ModifiedMs), killWait)
	}
}

// lastLine returns the last line that is not blank, as plain text. Each state of a progress bar counts as a line.
func lastLine(data []byte) string {
	for len(data) > 0 {
		start := max(bytes.LastIndexByte(data, '\n'), bytes.LastIndexByte(data, '\r')) + 1
		if line := strings.TrimSpace(termfilter.Plain(data[start:])); line != "" {
			return strings.ToValidUTF8(line, "\uFFFD")
		}
		data = data[:max(start-1, 0)]
	}
	return ""
}
