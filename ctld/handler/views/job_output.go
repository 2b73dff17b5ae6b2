package views

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"unicode/utf8"

	"muster/api"
	"muster/api/pb"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/internal/termfilter"
	"muster/job"
)

// checkedBytes is the number of bytes before an offset that JobOutput.Check covers.
const checkedBytes = 256

const (
	// maxStreamedParts bounds a response of MethodJobOutputParts, so that a long read is authorized again now and then.
	maxStreamedParts = 128
	// streamedPartBytes keeps a node's message below 512 KiB, above which a controller copies it to count its fields.
	streamedPartBytes = 500 << 10
)

func readJobOutput(ctx context.Context, core service.Core, r *service.Request, q *viewrpc.JobOutputQuery) (*v1.JobOutput, error) {
	outputs, file, err := findQueriedFile(ctx, core, r, q)
	if err != nil {
		return nil, err
	}
	return outputs.readPart(ctx, file, q)
}

// streamJobOutput asks the node for a part only when the previous one has been sent, so a slow reader makes no daemon buffer more.
func streamJobOutput(ctx context.Context, core service.Core, r *service.Request, q *viewrpc.JobOutputQuery) error {
	outputs, file, err := findQueriedFile(ctx, core, r, q)
	if err != nil {
		return err
	}
	var progress viewrpc.OutputProgress
	var chunk []byte
	for i := 0; i < maxStreamedParts && !progress.IsDone; i++ {
		q.Limit = min(q.Limit, streamedPartBytes)
		part, err := outputs.readPart(ctx, file, q)
		if err != nil {
			return err
		}
		progress.Advance(q, part)
		if chunk, err = viewrpc.AppendOutputPart(chunk[:0], part); err != nil {
			return err
		}
		if err := r.Send(chunk); err != nil {
			return err
		}
	}
	return nil
}

func findQueriedFile(ctx context.Context, core service.Core, r *service.Request, q *viewrpc.JobOutputQuery) (*jobOutputs, outputFile, error) {
	if q.Limit < utf8.UTFMax || q.Limit > viewrpc.MaxJobOutputBytes {
		return nil, outputFile{}, api.Errorf(api.ErrInvalid, "the limit must be from %d to %d bytes", utf8.UTFMax, viewrpc.MaxJobOutputBytes)
	}
	return findOutputFile(ctx, core, r, &q.JobOutputFileQuery)
}

// readPart reads the part of a file that q selects.
func (o *jobOutputs) readPart(ctx context.Context, file outputFile, q *viewrpc.JobOutputQuery) (*v1.JobOutput, error) {
	output := &v1.JobOutput{Path: file.path, Complete: o.latest().IsTerminal(), Check: q.Check}
	output.Offset = max(q.Offset, 0) // a file that is missing for a moment must not be repeated
	output.NextOffset = output.Offset
	if file.node == "" {
		return output, nil
	}
	read := func(offset int64) (*pb.OutputChunk, error) {
		request := &pb.OutputRequest{Offset: offset, Limit: q.Limit + checkedBytes}
		if offset > 0 {
			request.Offset = max(offset-checkedBytes, 0)
		}
		return o.send(ctx, file, request)
	}
	start := q.Offset
	chunk, err := read(start)
	if err == nil && chunk.Status == pb.OutputChunk_STATUS_OK && start > 0 && !continuesAt(chunk, file.path, start, q.Check) {
		output.Truncated = true
		start = 0
		chunk, err = read(start)
	}
	if err != nil {
		return nil, err
	}
	if chunk.Status == pb.OutputChunk_STATUS_OK {
		fillOutput(output, chunk, start, q)
	}
	return output, nil
}

// continuesAt reports whether a file reaches offset and, unless check is "", is unchanged just before it.
func continuesAt(chunk *pb.OutputChunk, path string, offset int64, check string) bool {
	if offset < chunk.Offset || offset > chunk.Offset+int64(len(chunk.Data)) {
		return false
	}
	return check == "" || check == checkAt(chunk, path, offset)
}

// checkAt returns the JobOutput.Check for an offset within a chunk.
func checkAt(chunk *pb.OutputChunk, path string, offset int64) string {
	before := lastItems(chunk.Data[:offset-chunk.Offset], checkedBytes)
	return fmt.Sprintf("%08x", crc32.Update(crc32.ChecksumIEEE([]byte(path)), crc32.IEEETable, before))
}

// matchCursor holds the offset at which a search continues.
const matchCursor cursorFormat = "match %d"

func searchJobOutput(ctx context.Context, core service.Core, r *service.Request, q *viewrpc.JobOutputSearch) (*v1.JobOutputMatchList, error) {
	if q.Text == "" || len(q.Text) > viewrpc.MaxJobOutputSearchBytes || q.Offset < 0 {
		return nil, api.Errorf(api.ErrInvalid, "a search needs a text of 1 to %d bytes, and an offset that is not negative", viewrpc.MaxJobOutputSearchBytes)
	}
	offset := q.Offset
	if err := matchCursor.decode(q.Cursor, &offset); err != nil || offset < 0 {
		return nil, invalidCursor(q.Cursor)
	}
	outputs, file, err := findOutputFile(ctx, core, r, &q.JobOutputFileQuery)
	if err != nil {
		return nil, err
	}
	chunk := &pb.OutputChunk{Status: pb.OutputChunk_STATUS_MISSING}
	if file.node != "" {
		if chunk, err = outputs.send(ctx, file, &pb.OutputRequest{Offset: offset, Search: []byte(q.Text)}); err != nil {
			return nil, err
		}
	}
	if chunk.Status == pb.OutputChunk_STATUS_MISSING {
		return nil, api.Errorf(api.ErrNotFound, "%s does not exist", english.Printable(file.path))
	}
	result := &v1.JobOutputMatchList{List: v1.NewList[v1.JobOutputMatch](nil), Size: v1.Bytes(chunk.Size)}
	if chunk.Offset < chunk.Size {
		result.NextCursor = matchCursor.encode(chunk.Offset)
	}
	for _, match := range chunk.Matches {
		result.Items = append(result.Items, v1.JobOutputMatch{Offset: match.Offset, Text: termfilter.Plain(match.Line)})
	}
	return result, nil
}

// send completes a request for a file and sends it. The status of the result is OK or MISSING.
func (o *jobOutputs) send(ctx context.Context, file outputFile, request *pb.OutputRequest) (*pb.OutputChunk, error) {
	identity := readmodel.OutputIdentity(&o.request.Caller, o.latest().Owner)
	request.Uid = identity.Uid
	request.Gid = identity.Gid
	request.User = identity.User
	request.IsRootsOwn = identity.IsRootsOwn
	request.Job = uint32(o.latest().ID)
	request.Attempt = o.latest().Attempt.Number
	request.Path = []byte(file.path)
	chunk, err := readmodel.ReadOnAnyNode(ctx, o.core, o.snap, file.record, file.node, request)
	if err != nil {
		return nil, err
	}
	path := english.Printable(file.path)
	switch chunk.Status {
	case pb.OutputChunk_STATUS_OK, pb.OutputChunk_STATUS_MISSING:
		return chunk, nil
	case pb.OutputChunk_STATUS_DENIED:
		hint := fmt.Sprintf("the file is read with the rights of UID %d", request.Uid)
		return nil, &api.Error{Kind: api.ErrDenied, Text: "permission denied for " + path, Hint: hint}
	case pb.OutputChunk_STATUS_NOT_REGULAR:
		return nil, api.Errorf(api.ErrState, "%s is not a regular file", path)
	}
	return nil, &api.Error{Kind: api.ErrBusy, Text: "cannot read " + path + " now", Hint: slowReadHint}
}

const slowReadHint = "the file system is slow, or too many reads are in progress; retry later"

// lastStartedAttempt returns the last attempt that had nodes, or else the last attempt.
func lastStartedAttempt(attempts []*job.Job) *job.Job {
	for _, j := range slices.Backward(attempts) {
		if len(workingShares(j)) > 0 {
			return j
		}
	}
	return attempts[len(attempts)-1]
}

// fillOutput copies the part of a chunk from start, or its end if start is negative, to output. A text
// leaves out the characters that its ends cut through.
func fillOutput(output *v1.JobOutput, chunk *pb.OutputChunk, start int64, q *viewrpc.JobOutputQuery) {
	data := lastItems(chunk.Data, int(q.Limit))
	output.Offset = chunk.Offset + int64(len(chunk.Data)-len(data))
	if start >= chunk.Offset {
		data = chunk.Data[start-chunk.Offset:]
		data = data[:min(len(data), int(q.Limit))]
		output.Offset = start
	}
	output.Exists = true
	output.Size = v1.Bytes(chunk.Size)
	output.Complete = output.Complete && output.Offset+int64(len(data)) == chunk.Size
	if q.Raw {
		output.Data = data
	} else {
		for n := 1; start < 0 && output.Offset > 0 && n < utf8.UTFMax && len(data) > 0 && !utf8.RuneStart(data[0]); n++ {
			data = data[1:]
			output.Offset++
		}
		if !output.Complete {
			data = withoutPartialRune(data)
		}
		output.Text = strings.ToValidUTF8(string(data), string(utf8.RuneError))
	}
	output.NextOffset = output.Offset + int64(len(data))
	output.Check = checkAt(chunk, output.Path, output.NextOffset)
}

func withoutPartialRune(data []byte) []byte {
	for start := len(data) - 1; start >= max(len(data)-utf8.UTFMax+1, 0); start-- {
		if !utf8.FullRune(data[start:]) {
			return data[:start]
		}
	}
	return data
}
