package joboutput

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/english"
	"muster/internal/siteprogram"
	"muster/noded/data/joboutput/fileread"
)

const (
	// maxResponseBytes leaves room for the base64 encoding of the data.
	maxResponseBytes = 2 * fileread.MaxBytes
	// pipeBytes lets the helper write a part at once.
	pipeBytes = 1 << 20
	// maxQuotedBytes bounds the helper's output in an error.
	maxQuotedBytes = 512
	// helperLifetime bounds the life of a helper that is in constant use. Another one takes over.
	helperLifetime = time.Hour
)

// helper is a running fileread process. It answers one request at a time.
type helper struct {
	args      []string // they include its identity
	requests  *os.File
	output    *os.File
	limit     io.LimitedReader // of output
	responses *bufio.Reader    // of limit

	kill   context.CancelFunc
	exited chan struct{}
	err    error // of the process; valid once exited is closed
}

// startHelper starts a helper, which the caller must stop. A failure to run the program is reported by ask.
func startHelper(args []string) (*helper, error) {
	stdin, requests, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	output, stdout, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, stdin.Close(), requests.Close())
	}
	unix.FcntlInt(stdout.Fd(), unix.F_SETPIPE_SZ, pipeBytes) // the default size is only slower
	ctx, kill := context.WithCancel(context.Background())
	h := &helper{args: args, requests: requests, output: output, limit: io.LimitedReader{R: output}, kill: kill, exited: make(chan struct{})}
	h.responses = bufio.NewReader(&h.limit)
	go func() { // ends with the process
		defer close(h.exited)
		defer stdout.Close()
		defer stdin.Close()
		h.err = siteprogram.Run(ctx, helperLifetime, args, func(cmd *exec.Cmd) {
			cmd.Dir = "/"
			cmd.Env = []string{"GOMAXPROCS=1"}
			cmd.Stdin = stdin
			cmd.Stdout = stdout
		})
	}()
	return h, nil
}

// stop kills the helper and waits for it to exit, which a stalled file server can delay forever.
func (h *helper) stop() {
	h.kill()
	<-h.exited
	h.requests.Close()
	h.output.Close()
}

// ask returns the response to a request. If it fails, which it does when ctx is done, it stops the helper.
func (h *helper) ask(ctx context.Context, request *fileread.Request) (*fileread.Response, error) {
	defer context.AfterFunc(ctx, h.kill)()
	response, err := h.exchange(request)
	if err == nil {
		return response, nil
	}
	h.stop()
	if errors.Is(err, io.EOF) && h.err != nil {
		err = h.err
	}
	return nil, err
}

func (h *helper) exchange(request *fileread.Request) (*fileread.Response, error) {
	json.NewEncoder(h.requests).Encode(request) // if the helper has exited, its output says why
	h.limit.N = maxResponseBytes
	line, err := h.responses.ReadBytes('\n')
	if len(line) == 0 {
		return nil, err
	}
	response := new(fileread.Response)
	if json.Unmarshal(line, response) != nil || response.RawBytes < 0 || response.RawBytes > fileread.MaxBytes {
		return nil, fmt.Errorf("the helper has failed: %s", english.Truncate(string(bytes.TrimSpace(line)), maxQuotedBytes))
	}
	if response.RawBytes == 0 {
		return response, nil
	}
	response.Data = make([]byte, response.RawBytes)
	_, err = io.ReadFull(h.responses, response.Data)
	return response, err
}
