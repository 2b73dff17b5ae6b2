package jobusage

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/gres/gpumon"
	"muster/job"
	"muster/noded/shepherd"
	"muster/noded/telemetry"
)

// fixture feeds a Recorder with samples of one job.
type fixture struct {
	*Recorder
	now    time.Time
	job    Job
	latest *telemetry.Snapshot
}

// newFixture returns a job with a batch script that has just started on the given GPUs.
func newFixture(t testing.TB, indexes ...uint32) *fixture {
	start := time.Unix(1_700_000_000, 0)
	return &fixture{
		Recorder: NewRecorder(filepath.Join(t.TempDir(), "usage"), slog.New(slog.DiscardHandler)),
		now:      start,
		job:      Job{Key: shepherd.Key{Job: 7}, Devices: gpus(indexes...), Running: true, Since: start, Script: 1 << 30},
	}
}

func gpus(indexes ...uint32) []*pb.AllocatedGres {
	return []*pb.AllocatedGres{{Name: "gpu", Count: uint64(len(indexes)), Index: indexes}}
}

// snapshot returns GPUs with the given utilizations, each using 10 MB per percent of its 1000 MB.
func (f *fixture) snapshot(percents ...uint64) *telemetry.Snapshot {
	s := &telemetry.Snapshot{GPUsAt: f.now}
	for i, percent := range percents {
		sample := gpumon.Sample{Utilization: &percent, MemoryUsed: new(percent * 10 << 20), MemoryTotal: new(uint64(1000 << 20))}
		s.GPUs = append(s.GPUs, telemetry.GPU{Name: fmt.Sprint("gpu", i), GRES: "gpu", Indexes: []uint32{uint32(i)}, Sample: sample})
	}
	return s
}

func (f *fixture) record(s *telemetry.Snapshot) {
	f.latest = s
	f.RecordGPUs(s, []Job{f.job})
}

// run records one sample per second.
func (f *fixture) run(seconds int, percents ...uint64) {
	for range seconds {
		f.now = f.now.Add(time.Second)
		f.record(f.snapshot(percents...))
	}
}

func (f *fixture) addTask(pid int, indexes ...uint32) {
	key := f.job.Key
	key.Step = 1
	key.Task = uint32(len(f.job.Tasks))
	f.job.Tasks = append(f.job.Tasks, Task{Key: key, PID: pid, Devices: gpus(indexes...)})
}

// restart replaces the Recorder, as after a crash of noded.
func (f *fixture) restart(downtime time.Duration) {
	f.Recorder = NewRecorder(f.file, f.log)
	f.now = f.now.Add(downtime)
	f.job.Since = f.now
}

// peaks returns the peak utilization of the script and then of each task.
func (f *fixture) peaks(tasks []Task) string {
	var percents []uint16
	for _, task := range append([]Task{{Key: f.job.Key, Devices: f.job.Devices}}, tasks...) {
		peak, _ := f.TaskUsage(f.latest, task.Key, task.Devices)
		percents = append(percents, peak.Utilization)
	}
	return fmt.Sprint(percents)
}

func TestSummary(t *testing.T) {
	const tenAt80 = "{GPUs:1 UnusedGPUs:0 MeasuredMS:10000 UsedMS:8000 IdleMS:0 PeakUtilization:80 PeakMemoryMB:800 MemoryMB:1000 StillIdleGPUs:0 StillIdleMS:0}"
	for _, tt := range []struct {
		name string
		run  func(f *fixture) // for a job on GPU 0
		want string
	}{
		{"other GPUs do not count", func(f *fixture) { f.run(10, 80, 100) }, tenAt80},
		{"restart", func(f *fixture) {
			f.run(4, 80)
			f.restart(time.Hour)
			f.run(6, 80)
		}, tenAt80},
		{"monitor down", func(f *fixture) {
			f.run(4, 80)
			f.now = f.now.Add(time.Hour)
			stale := f.snapshot(100)
			stale.MonitorError = "silent"
			f.record(stale)
			f.run(6, 80)
		}, tenAt80},
		{"suspended", func(f *fixture) {
			f.run(4, 80)
			f.job.Running = false
			f.run(3, 0)
			f.job.Running = true
			f.run(6, 80)
		}, tenAt80},
		{"only long pauses are idle", func(f *fixture) {
			f.run(59, 0)
			f.run(1, 100)
			f.run(70, 0)
		}, "{GPUs:1 UnusedGPUs:0 MeasuredMS:130000 UsedMS:1000 IdleMS:70000 PeakUtilization:100 PeakMemoryMB:1000 MemoryMB:1000 StillIdleGPUs:1 StillIdleMS:70000}"},
		{"previous job's last reading", func(f *fixture) {
			f.record(f.snapshot(100))
			f.now = f.now.Add(500 * time.Millisecond)
			f.record(f.snapshot(50))
			f.run(1, 0)
		}, "{GPUs:1 UnusedGPUs:1 MeasuredMS:1500 UsedMS:0 IdleMS:0 PeakUtilization:0 PeakMemoryMB:0 MemoryMB:1000 StillIdleGPUs:0 StillIdleMS:0}"},
		{"shorter than a second", func(f *fixture) {
			f.record(f.snapshot(100))
			f.now = f.now.Add(200 * time.Millisecond)
			f.record(f.snapshot(50))
		}, "{GPUs:1 UnusedGPUs:0 MeasuredMS:200 UsedMS:100 IdleMS:0 PeakUtilization:50 PeakMemoryMB:500 MemoryMB:1000 StillIdleGPUs:0 StillIdleMS:0}"},
		{"shard", func(f *fixture) {
			f.job.Devices[0].Count = 0
			f.run(3, 80)
		}, "not measured"},
		{"MIG slice", func(f *fixture) {
			f.now = f.now.Add(time.Second)
			s := f.snapshot(80)
			s.GPUs[0].Indexes = []uint32{0, 1}
			f.record(s)
		}, "not measured"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t, 0)
			tt.run(f)
			got := "not measured"
			if summary := f.Summary(f.job.Key); summary != nil {
				got = strings.Replace(fmt.Sprintf("%+v", *summary), fmt.Sprintf(" Activity:%+v", job.GPUActivity{}), "", 1)
			}
			if got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
}

func TestSummary_ActivityAtAnyInterval(t *testing.T) {
	for _, interval := range []time.Duration{gpumon.MinInterval, time.Second, gpumon.MaxInterval, 2*gpumon.MaxInterval + time.Second} {
		f := newFixture(t, 0, 1)
		for i := range 21 {
			f.now = f.now.Add(interval)
			s := f.snapshot(50, 50)
			s.GPUs[0].Sample.SMActivity = new(uint64(40)) // GPU 1 does not measure it
			if i == 0 {
				*s.GPUs[0].Sample.SMActivity = 100 // partly the previous job's
			}
			s.GPUs[0].Sample.LinkSendRate = new(uint64(100 << 20))
			s.GPUs[1].Sample.LinkSendRate = new(uint64(300 << 20))
			f.record(s)
			f.RecordProcesses(f.job.Key, f.now, Counters{})
		}
		seconds := uint64((20 * interval).Seconds())
		want := job.GPUActivity{SM: job.Mean{Sum: 40 * seconds, Weight: seconds}, LinkSent: job.Mean{Sum: 400 * seconds, Weight: 2 * seconds}}
		if got := f.Summary(f.job.Key); got.Activity != want || got.MeasuredMS != uint64(42*interval.Milliseconds()) || !got.IsValid() {
			t.Errorf("every %v: got %+v, want the activity %+v", interval, got, want)
		}
		recent := f.processes[f.job.Key].recent
		for _, a := range []job.GPUActivity{f.Load(f.latest, []Job{f.job}).Jobs[0].GPUs.Activity, recent[len(recent)-1].GPUActivity} {
			if *a.SM.Value() != 40 || *a.LinkSent.Value() != 200 || a.Tensor.Value() != nil {
				t.Errorf("every %v: the current activity is %+v", interval, a)
			}
		}
	}
}

func TestTaskUsage_DividesGPUsAmongTasks(t *testing.T) {
	for _, tt := range []struct {
		name  string
		tasks [][]uint32 // GPUs of each task
		want  string     // peaks of the script and the tasks
	}{
		{"script only", nil, "[150]"},
		{"one GPU each", [][]uint32{{0}, {1}}, "[0 100 50]"},
		{"shared", [][]uint32{{0, 1}, {0, 1}, {0, 1}}, "[0 50 50 50]"},
		{"GPU left to the script", [][]uint32{{1}}, "[100 50]"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t, 0, 1)
			for _, indexes := range tt.tasks {
				f.addTask(1<<30+1, indexes...)
			}
			tasks := f.job.Tasks
			f.run(1, 100, 50)
			f.restart(time.Second)
			f.job.Tasks = nil
			f.job.HasUnknownTasks = true
			f.run(2, 100, 50)
			f.job.Tasks = tasks
			f.job.HasUnknownTasks = false
			f.run(1, 10, 10)
			f.job.Tasks = nil
			f.run(1, 100, 50) // the step's last reading is not the script's
			if got := f.peaks(tasks); got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}

// A GPU is charged to the task whose descendant uses it, even from another session.
func TestTaskUsage_FollowsProcesses(t *testing.T) {
	worker := exec.CommandContext(t.Context(), "sleep", "60")
	worker.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := worker.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { worker.Wait() })
	f := newFixture(t, 0)
	f.addTask(1<<30+1, 0)
	f.addTask(os.Getpid(), 0)
	f.now = f.now.Add(time.Second)
	s := f.snapshot(90)
	s.GPUs[0].Sample.Processes = []gpumon.Process{{PID: worker.Process.Pid}}
	f.record(s)
	if got := f.peaks(f.job.Tasks); got != "[0 0 90]" {
		t.Errorf("got %s, want all usage in the second task", got)
	}
}

func TestTaskUsage_TellsZeroFromNotMeasured(t *testing.T) {
	f := newFixture(t, 0)
	if peak, _ := f.TaskUsage(f.snapshot(90), f.job.Key, gpus(0)); peak != (job.TaskGPUUsage{HasUtilization: true, HasMemory: true}) {
		t.Errorf("before the first sample: got %+v, want measured zeros", peak)
	}
	if peak, _ := f.TaskUsage(&telemetry.Snapshot{}, f.job.Key, gpus(0)); peak != (job.TaskGPUUsage{}) {
		t.Errorf("without a monitor: got %+v, want no values", peak)
	}
}

func TestLoad(t *testing.T) {
	f := newFixture(t, 0, 1)
	f.RecordProcesses(f.job.Key, f.now, Counters{CPU: time.Hour, RSSKB: 1})
	f.run(60, 80, 0, 0)
	f.RecordProcesses(f.job.Key, f.now, Counters{CPU: time.Hour + 90*time.Second, RSSKB: 2048})
	f.RecordIO(f.job.Key, 5, 6)
	f.RecordIO(f.job.Key, 1, 1)
	want := api.JobLoad{
		Job: 7, CPUHundredths: 150, RSSKB: 2048, CPUMicroseconds: 3690e6, ReadKB: 5, WrittenKB: 6,
		GPUs:        api.GPULoad{Measured: 2, Busy: 1, Idle: 1, UtilizationSum: 80, MemoryUsedMB: 800, MemoryTotalMB: 2000},
		IdleSeconds: job.IdleTimes{60},
	}
	want.GPUUsage = f.Summary(f.job.Key)
	if load := f.Load(f.latest, []Job{f.job}); load.GPUs.Measured != 3 || !reflect.DeepEqual(load.Jobs, []api.JobLoad{want}) || want.GPUUsage.IdleMS != 60_000 {
		t.Errorf("got %+v, want 3 GPUs and %+v", load, want)
	}
	if r := f.Readings(f.latest, []Job{f.job}); r[1].UnusedSeconds != 60 || len(r[1].Jobs) != 1 || len(r[2].Jobs) != 0 {
		t.Errorf("got the readings %+v, want the job on two GPUs, one of them unused for 60 s", r)
	}
	f.latest.MonitorError = "silent"
	if load := f.Load(f.latest, []Job{f.job}); load.GPUs.Measured != 0 || load.Jobs[0].GPUs.Measured != 0 {
		t.Errorf("got outdated readings: %+v", load)
	}
}

func TestSave_RemovesTheFileOfAnIdleNode(t *testing.T) {
	f := newFixture(t, 0)
	f.run(1, 50)
	f.restart(0)
	f.RecordGPUs(f.snapshot(0), nil) // the job ended meanwhile
	if _, err := os.Stat(f.file); !os.IsNotExist(err) {
		t.Errorf("the file is still there (%v)", err)
	}
}

// BenchmarkRecordGPUs measures one sample of eight GPUs with one task each, including the save.
func BenchmarkRecordGPUs(b *testing.B) {
	f := newFixture(b, 0, 1, 2, 3, 4, 5, 6, 7)
	for i := range uint32(8) {
		f.addTask(int(i)+1<<30, i)
	}
	for b.Loop() {
		f.run(1, 90, 90, 90, 90, 90, 90, 90, 90)
	}
}

func TestSlowestClock(t *testing.T) {
	gpu := func(model string, utilization, mhz uint64) *telemetry.GPU {
		return &telemetry.GPU{Sample: gpumon.Sample{Model: model, Utilization: &utilization, SMClock: &mhz}}
	}
	tests := []struct {
		name string
		gpus []*telemetry.GPU
		want uint32
	}{
		{"one slow GPU", []*telemetry.GPU{gpu("a", 90, 1980), gpu("a", 90, 1200), gpu("a", 90, 1900)}, 1200},
		{"one idle GPU", []*telemetry.GPU{gpu("a", 5, 345), gpu("a", 90, 1980)}, 1980},
		{"all idle", []*telemetry.GPU{gpu("a", 0, 345)}, 0},
		{"no readings", []*telemetry.GPU{{}}, 0},
		{"two models", []*telemetry.GPU{gpu("a", 90, 1980), gpu("b", 90, 1410)}, 0},
	}
	for _, tt := range tests {
		if _, got := slowestClock(tt.gpus); got != tt.want {
			t.Errorf("%s: got %d MHz, want %d", tt.name, got, tt.want)
		}
	}
}
