package steps

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/internal/wire"
)

// afterRestart returns the task as the next noded process sees it.
func afterRestart(t *testing.T, before *task) *task {
	st := newTestStep(t, before.rank)
	st.dir = before.step.dir
	st.resumed = true
	return st.tasks[0]
}

// hold keeps a pipe open, as the task or the shepherd does.
func hold(t *testing.T, path string, flag int) *os.File {
	t.Helper()
	f, err := os.OpenFile(path, flag|unix.O_NONBLOCK, 0)
	must(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

// After a restart of noded, srun sends the input again from the last acknowledged position.
func TestInput_EachByteArrivesOnceAfterCrash(t *testing.T) {
	const chunk = "second "
	stage := func(in *input) error {
		_, err := in.staging.WriteString(chunk)
		return err
	}
	recordEnd := func(in *input) error { return in.writeOffset(posChunkEnd, in.delivered+uint64(len(chunk))) }
	move := func(n int) func(*input) error {
		return func(in *input) error {
			_, err := io.CopyN(in.pipe, in.staging, int64(n))
			return err
		}
	}
	steps := []func(*input) error{stage, recordEnd, move(2), move(len(chunk) - 2)}
	for done := range len(steps) + 1 {
		task := newTestStep(t, 0).tasks[0]
		in, err := task.openInput()
		must(t, err)
		stdin := hold(t, task.pipePath("in"), os.O_RDONLY)
		hold(t, task.pipePath("in")+stagingSuffix, os.O_RDWR)
		must(t, in.init())
		must(t, in.deliver([]byte("first "), 0))
		for _, step := range steps[:done] {
			must(t, step(in))
		}
		in.close()

		in, err = afterRestart(t, task).openInput()
		must(t, err)
		must(t, in.deliver([]byte("fir"), 0))
		must(t, in.deliver([]byte("st second third"), 3))
		in.close()
		if got, err := io.ReadAll(stdin); string(got) != "first second third" {
			t.Errorf("crash after %d steps of a chunk: the task read %q (error: %v)", done, got, err)
		}
	}
}

// relayed makes a task write data and exit, and returns its output and the chunks sent to srun.
func relayed(t *testing.T, task *task, data []byte) (*output, []*api.Output) {
	t.Helper()
	o, err := task.openOutput("out")
	must(t, err)
	t.Cleanup(o.closeSpool)
	defer o.closePipe()
	stdout := hold(t, o.path, os.O_WRONLY)
	go func() {
		stdout.Write(data)
		stdout.Close()
	}()
	o.relay()
	var chunks []*api.Output
	for _, queued := range task.step.events.unacked {
		var e api.StepEvent
		must(t, wire.Decode(queued.event, &e))
		chunks = append(chunks, e.Output)
	}
	return o, chunks
}

func TestOutput_UnacknowledgedDataIsResentAfterCrash(t *testing.T) {
	const ackedBytes = minTrimBytes + 100
	before := bytes.Repeat([]byte("0123456789\n"), 8000)
	after := []byte("more\n")
	stream := append(before, after...)
	task := newTestStep(t, 0).tasks[0]
	o, _ := relayed(t, task, before)
	o.ack(ackedBytes)

	_, chunks := relayed(t, afterRestart(t, task), after)
	have := uint64(ackedBytes) // by srun
	for _, chunk := range chunks {
		start := chunk.End - uint64(len(chunk.Data))
		if start > have || chunk.End > uint64(len(stream)) || !bytes.Equal(chunk.Data, stream[start:chunk.End]) {
			t.Fatalf("after %d bytes, got %.20q as bytes %d to %d", have, chunk.Data, start, chunk.End)
		}
		have = max(have, chunk.End)
	}
	if have != uint64(len(stream)) {
		t.Errorf("srun has %d of %d bytes", have, len(stream))
	}
}

// srun holds back an incomplete line until it learns that the stream has ended.
func TestOutput_EndIsAnnouncedAfterIncompleteLine(t *testing.T) {
	for text, want := range map[string]bool{"": false, "line\n": false, "line\nprompt": true} {
		_, chunks := relayed(t, newTestStep(t, 0).tasks[0], []byte(text))
		if got := len(chunks) > 0 && chunks[len(chunks)-1].EOF; got != want {
			t.Errorf("%q: announced the end: %v, want %v", text, got, want)
		}
	}
}

func TestOutput_IsRelayedWithoutSpoolFile(t *testing.T) {
	task := newTestStep(t, 0).tasks[0]
	must(t, os.Mkdir(task.pipePath("out")+spoolSuffix, 0o700))
	if _, chunks := relayed(t, task, []byte("line\n")); len(chunks) != 1 || string(chunks[0].Data) != "line\n" || chunks[0].End != 0 {
		t.Errorf("got %+v, want the line without a stream offset", chunks)
	}
}

func TestOutput_ChunksGrowToShareOfTask(t *testing.T) {
	for tasks, want := range map[int]int{1: maxChunkBytes, 8: maxUnackedBytes / 8, 64: minChunkBytes} {
		task := newTestStep(t, make([]uint32, tasks)...).tasks[0]
		o, err := task.openOutput("out")
		must(t, err)
		t.Cleanup(o.closeSpool)
		t.Cleanup(o.closePipe)
		// All output waits in the pipe, so that the sizes do not depend on timing.
		stdout := hold(t, o.path, os.O_WRONLY)
		growPipe(stdout, 2*maxChunkBytes)
		_, err = stdout.Write(make([]byte, minChunkBytes+maxChunkBytes+1))
		must(t, errors.Join(err, stdout.Close()))
		o.relay()
		if sent := task.step.events.unacked; sent[0].end != minChunkBytes || sent[1].end != uint64(minChunkBytes+want) {
			t.Errorf("%d tasks: the first chunks end at %d and %d, want %d and %d bytes more", tasks, sent[0].end, sent[1].end, minChunkBytes, want)
		}
	}
}
