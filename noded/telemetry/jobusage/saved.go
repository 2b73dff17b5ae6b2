package jobusage

import (
	"errors"
	"io/fs"
	"math"
	"os"
	"time"

	"muster/internal/wire"
	"muster/noded/shepherd"
)

// savedUsage is the content of a Recorder's files. One holds the histories, and the other the GPU records.
type savedUsage struct {
	Attempts []savedAttempt `wire:"1"`
}

// savedAttempt holds either an attempt's history or the fields of its gpuRecord.
type savedAttempt struct {
	Key         shepherd.Key  `wire:"1"`
	History     *history      `wire:"2"`
	Devices     []savedDevice `wire:"3"`
	Tasks       []savedTask   `wire:"4"`
	Provisional bool          `wire:"5"`
}

type savedDevice struct {
	Name   string       `wire:"1"`
	Record deviceRecord `wire:"2"`
}

type savedTask struct {
	Key    shepherd.Key `wire:"1"`
	Record taskRecord   `wire:"2"`
}

// encodeGPUs returns the encoded GPU records. The result is empty if there are none.
func (r *Recorder) encodeGPUs() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	var saved savedUsage
	for attempt, record := range r.gpus {
		a := savedAttempt{Key: attempt, Provisional: record.Provisional}
		for name, d := range record.Devices {
			a.Devices = append(a.Devices, savedDevice{name, *d})
		}
		for key, t := range record.Tasks {
			a.Tasks = append(a.Tasks, savedTask{key, *t})
		}
		saved.Attempts = append(saved.Attempts, a)
	}
	return wire.Encode(nil, &saved)
}

// restore continues the records that an earlier process has saved in a file, and reports whether the file exists.
func (r *Recorder) restore(file string) bool {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	var saved savedUsage
	if err == nil {
		err = wire.Decode(data, &saved) // losing a newer release's measurement is better than losing all
	}
	if err != nil {
		r.log.Warn("failed to restore the usage of running jobs; their curves or GPU summaries will be partial", "file", file, "err", err)
		return true
	}
	for _, a := range saved.Attempts {
		if a.History != nil {
			r.histories[a.Key] = a.History
			continue
		}
		record := &gpuRecord{Provisional: a.Provisional}
		for _, d := range a.Devices {
			*record.device(d.Name) = d.Record
		}
		for _, t := range a.Tasks {
			*record.task(t.Key) = t.Record
		}
		r.gpus[a.Key] = record
	}
	return true
}

// Code implements wire.Message.
func (s *Sample) Code(coder *wire.Coder) {
	c := floatCoder{coder}
	end := s.End.UnixNano()
	c.Int64(1, &end)
	if c.Decoding() {
		s.End = time.Unix(0, end)
	}
	c.float(2, &s.Seconds)
	c.float(3, &s.CPUs)
	c.float(4, &s.MemoryMB)
	c.float(5, &s.IOStall)
	c.float(6, &s.MemoryStall)
	c.float(7, &s.ReadKB)
	c.float(8, &s.WrittenKB)
	c.float(9, &s.ReceivedKB)
	c.float(10, &s.SentKB)
	c.float(11, &s.GPUSeconds)
	c.float(12, &s.GPUPercent)
	c.float(13, &s.GPUMemoryMB)
	c.float(14, &s.GPUWatts)
	c.float(15, &s.Throttled)
	wire.Struct(coder, 16, &s.GPUActivity)
}

// floatCoder adds floating-point numbers, which wire lacks because the replicated state must have none.
type floatCoder struct{ *wire.Coder }

func (c floatCoder) float(n int, v *float64) {
	bits := math.Float64bits(*v)
	c.Uint64(n, &bits)
	if c.Decoding() {
		*v = math.Float64frombits(bits)
	}
}
