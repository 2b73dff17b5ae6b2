package nodecmd

import (
	"log/slog"
	"math"
	"slices"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/english"
	"muster/internal/wire"
	"muster/job"
)

const (
	// DefaultTimeout is how long a daemon may take to respond to a command that a user is waiting for.
	DefaultTimeout = 10 * time.Second
	// displayTimeout is short, because a silent node must not stall a display that refreshes.
	displayTimeout = 2 * time.Second
	// checkTimeout applies to commands that are repeated, because one is lost if the node's stream breaks.
	checkTimeout = 5 * time.Second
	// recheckTimeout is the same for a command that waits for a file system that may hang.
	recheckTimeout = 12 * time.Second
	// bundleTimeout exceeds the time that a node gives its vendor's tools for a bundle.
	bundleTimeout = 45 * time.Second
)

// MaxDevices bounds the devices that one node may report, and their numbers.
const MaxDevices = 4096

// Bounds on other results.
const (
	maxReadingsBytes   = 128 << 10
	maxCacheBytes      = 1 << 20
	maxHostReportBytes = 64 << 10
	maxUsagePoints     = 1024
)

// None is the result of a command that only succeeds or fails.
type None struct{}

// Ping does nothing.
func Ping() Command[None] {
	return Command[None]{Message: &pb.NodeCommand{Command: &pb.NodeCommand_Ping{Ping: &pb.Empty{}}}, timeout: checkTimeout}
}

// Recheck returns when the node has run its health checks again, and their findings are committed.
func Recheck() Command[None] {
	return Command[None]{Message: &pb.NodeCommand{Command: &pb.NodeCommand_FailureCheck{FailureCheck: &pb.FailureCheck{}}}, timeout: recheckTimeout}
}

// CheckFailure returns when the node's health findings since a failure of the attempt's tasks, age ago, are
// committed.
func CheckFailure(id job.ID, attempt uint32, age time.Duration) Command[None] {
	check := &pb.FailureCheck{Attempt: &pb.Attempt{Job: uint32(id), Attempt: attempt}, AgeMs: age.Milliseconds()}
	return Command[None]{Message: &pb.NodeCommand{Command: &pb.NodeCommand_FailureCheck{FailureCheck: check}}, timeout: recheckTimeout}
}

// SetLogLevel sets the daemon's log level until it restarts.
func SetLogLevel(level slog.Level) Command[None] {
	return Command[None]{Message: &pb.NodeCommand{Command: &pb.NodeCommand_LogLevel{LogLevel: level.String()}}, timeout: DefaultTimeout}
}

// Logs returns the daemon's buffered log lines about a job.
func Logs(id job.ID) Command[[]api.LogLine] {
	return Command[[]api.LogLine]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_LogJob{LogJob: uint32(id)}},
		timeout: DefaultTimeout,
		decode: func(node string, result *pb.NodeCommandResult) (lines []api.LogLine, err error) {
			for _, l := range result.GetLog().GetLines() {
				lines = append(lines, api.LogLine{At: job.Time(l.AtMs), From: node, Text: l.Text})
			}
			return lines, nil
		},
	}
}

// ListSteps returns the steps and processes that run on the node.
func ListSteps() Command[[]api.NodeStep] {
	return Command[[]api.NodeStep]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_ListSteps{ListSteps: &pb.Empty{}}},
		timeout: DefaultTimeout,
		decode: func(_ string, result *pb.NodeCommandResult) (steps []api.NodeStep, err error) {
			for _, s := range result.GetSteps().GetSteps() {
				step := api.NodeStep{Job: job.ID(s.GetAttempt().GetJob()), Step: job.StepID(s.Step), UID: s.Uid}
				for _, p := range s.Processes {
					step.Processes = append(step.Processes, api.Process{PID: p.Pid, IsTask: p.IsTask, Rank: p.Rank, LocalRank: p.LocalId})
				}
				steps = append(steps, step)
			}
			return steps, nil
		},
	}
}

// ReadGPUs returns the latest sample of each of the node's GPUs.
func ReadGPUs() Command[[]api.GPUReading] {
	return Command[[]api.GPUReading]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_ListGpus{ListGpus: &pb.Empty{}}},
		timeout: displayTimeout,
		decode: func(node string, result *pb.NodeCommandResult) ([]api.GPUReading, error) {
			var readings api.GPUReadings
			if !decodeBounded(result.GetGpus(), maxReadingsBytes, &readings) || len(readings.GPUs) > MaxDevices {
				return nil, invalid(node, "GPU readings")
			}
			for i := range readings.GPUs {
				readings.GPUs[i].Node = node
			}
			return readings.GPUs, nil
		},
	}
}

// UsageHistory returns the usage of an attempt over time, or nil if the node does not have the attempt.
func UsageHistory(id job.ID, attempt uint32) Command[*pb.UsageHistory] {
	return Command[*pb.UsageHistory]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_UsageHistory{UsageHistory: &pb.Attempt{Job: uint32(id), Attempt: attempt}}},
		timeout: displayTimeout,
		decode: func(node string, result *pb.NodeCommandResult) (*pb.UsageHistory, error) {
			history := result.GetUsageHistory()
			isValid := len(history.GetPoints()) <= maxUsagePoints && len(history.GetGpus()) <= MaxDevices
			for _, p := range history.GetPoints() {
				sum := float64(p.Cpus + p.MemoryMb + p.GpuPercent + p.GpuMemoryMb + p.ReadKbPerS + p.WrittenKbPerS + p.NetworkKbPerS)
				isValid = isValid && p.AgeMs >= 0 && !math.IsNaN(sum) && !math.IsInf(sum, 0)
			}
			if !isValid {
				return nil, invalid(node, "usage samples")
			}
			return history, nil
		},
	}
}

// Bounds on the result of a search in a job's output.
const (
	maxOutputMatches    = 100
	maxOutputMatchBytes = 1 << 10
)

// ReadOutput returns a part of a job's output file, the matches of a search in it, or the sizes of files.
func ReadOutput(request *pb.OutputRequest) Command[*pb.OutputChunk] {
	return Command[*pb.OutputChunk]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_ReadOutput{ReadOutput: request}},
		timeout: DefaultTimeout,
		decode: func(node string, result *pb.NodeCommandResult) (*pb.OutputChunk, error) {
			chunk := result.GetOutput()
			isValid := chunk != nil && len(chunk.Data) <= int(request.Limit) && chunk.Offset >= 0 &&
				chunk.Offset <= chunk.Size && int64(len(chunk.Data)) <= chunk.Size-chunk.Offset
			isValid = isValid && len(chunk.Matches) <= maxOutputMatches &&
				!slices.ContainsFunc(chunk.Matches, func(m *pb.OutputMatch) bool { return len(m.Line) > maxOutputMatchBytes }) &&
				!slices.ContainsFunc(chunk.Files, func(f *pb.OutputChunk) bool { return len(f.Data) > int(request.Limit) }) &&
				(len(chunk.Files) == len(request.Stat) || chunk.Status != pb.OutputChunk_STATUS_OK)
			if !isValid {
				return nil, invalid(node, "job output")
			}
			return chunk, nil
		},
	}
}

// Cache lists or prunes the selected entries of the node's cache.
func Cache(filter *api.CacheFilter, prune bool) Command[api.NodeCache] {
	return Command[api.NodeCache]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_Cache{Cache: &pb.CacheCommand{Filter: wire.Encode(nil, filter), Prune: prune}}},
		timeout: DefaultTimeout,
		decode: func(node string, result *pb.NodeCommandResult) (api.NodeCache, error) {
			var cache api.NodeCache
			if !decodeBounded(result.GetCache(), maxCacheBytes, &cache) || len(cache.Entries) > api.MaxCacheEntries {
				return api.NodeCache{}, invalid(node, "cache entries")
			}
			cache.Node = node
			return cache, nil
		},
	}
}

// CheckHost checks the node's host for muster doctor. The report's content is not validated.
func CheckHost(request *api.HostCheck) Command[*api.HostReport] {
	return Command[*api.HostReport]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_HostCheck{HostCheck: wire.Encode(nil, request)}},
		timeout: DefaultTimeout,
		decode: func(node string, result *pb.NodeCommandResult) (*api.HostReport, error) {
			report := new(api.HostReport)
			if encoded := result.GetHostReport(); len(encoded) == 0 || !decodeBounded(encoded, maxHostReportBytes, report) {
				return nil, invalid(node, "check results")
			}
			return report, nil
		},
	}
}

// RecordBundle returns the node's support bundle, as JSON.
func RecordBundle() Command[[]byte] {
	return Command[[]byte]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_Bundle{Bundle: &pb.Empty{}}},
		timeout: bundleTimeout,
		decode: func(node string, result *pb.NodeCommandResult) ([]byte, error) {
			if bundle := result.GetBundle(); len(bundle) > 0 && len(bundle) <= api.MaxBundleBytes {
				return bundle, nil
			}
			return nil, invalid(node, "bundle")
		},
	}
}

// RunHealthCheck runs the HealthCheckProgram, and returns when it has exited or timed out.
func RunHealthCheck() Command[None] {
	return Command[None]{Message: &pb.NodeCommand{Command: &pb.NodeCommand_HealthCheck{HealthCheck: &pb.Empty{}}}}
}

// Preflight runs the preflight check of l. The result is why the node rejects the job, or "".
func Preflight(l *pb.Launch) Command[string] {
	return Command[string]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_Preflight{Preflight: l}},
		decode:  field((*pb.NodeCommandResult).GetPreflightFailure),
	}
}

// ResetGPU resets a GPU, such as "gpu3", within timeout. The result is why that failed, or "".
func ResetGPU(device string, services []string, timeout time.Duration) Command[string] {
	return Command[string]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_ResetGpu{ResetGpu: &pb.GPUReset{Device: device, Services: services, TimeoutMs: timeout.Milliseconds()}}},
		decode:  field((*pb.NodeCommandResult).GetResetError),
	}
}

// LastVouch returns how long ago the node has last told another that it had lost the leader, or has started.
func LastVouch() Command[time.Duration] {
	return Command[time.Duration]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_LastVouch{LastVouch: &pb.Empty{}}},
		decode: field(func(r *pb.NodeCommandResult) time.Duration {
			return time.Duration(r.GetSinceVouchMs()) * time.Millisecond
		}),
	}
}

// ListHolds returns what the agent of a login host would say in its heartbeat.
func ListHolds() Command[*api.HostHeartbeat] {
	const maxBytes = 16 * api.MaxHeartbeatAllocations
	return Command[*api.HostHeartbeat]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_ListHolds{ListHolds: &pb.Empty{}}},
		decode: func(node string, result *pb.NodeCommandResult) (*api.HostHeartbeat, error) {
			holds := new(api.HostHeartbeat)
			if !decodeBounded(result.GetHolds(), maxBytes, holds) {
				return nil, invalid(node, "allocations")
			}
			return holds, nil
		},
	}
}

// Progress returns the node's view of an attempt's progress.
func Progress(query *pb.ProgressQuery) Command[*pb.ProgressStatus] {
	return Command[*pb.ProgressStatus]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_Progress{Progress: query}},
		decode:  field((*pb.NodeCommandResult).GetProgress),
	}
}

// Inspect describes the processes of an attempt.
func Inspect(request *pb.InspectionRequest) Command[*pb.Inspection] {
	return Command[*pb.Inspection]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_Inspect{Inspect: request}},
		decode:  field((*pb.NodeCommandResult).GetInspection),
	}
}

// SaveHangReport saves the inspections of a hung attempt for the job's user.
func SaveHangReport(report *pb.HangReport) Command[None] {
	return Command[None]{Message: &pb.NodeCommand{Command: &pb.NodeCommand_HangReport{HangReport: report}}}
}

// field returns a decoder for a result that the caller bounds itself.
func field[R any](get func(*pb.NodeCommandResult) R) func(string, *pb.NodeCommandResult) (R, error) {
	return func(_ string, result *pb.NodeCommandResult) (R, error) { return get(result), nil }
}

// decodeBounded decodes a record of at most maxBytes and reports whether it succeeded.
func decodeBounded(encoded []byte, maxBytes int, into wire.Message) bool {
	return len(encoded) <= maxBytes && wire.DecodeUntrusted(encoded, into) == nil
}

func invalid(node, what string) error {
	return api.Errorf(api.ErrState, "node %s sent invalid %s", node, what)
}

// Transfer returns the progress of an attempt's staging, or nil if the node is copying nothing for it.
func Transfer(id job.ID, attempt uint32) Command[*api.Transfer] {
	const maxBytes = 8 << 10
	return Command[*api.Transfer]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_Transfer{Transfer: &pb.Attempt{Job: uint32(id), Attempt: attempt}}},
		timeout: displayTimeout,
		decode: func(node string, result *pb.NodeCommandResult) (*api.Transfer, error) {
			data := result.GetTransfer()
			if len(data) == 0 {
				return nil, nil
			}
			transfer := new(api.Transfer)
			if len(data) > maxBytes || wire.Decode(data, transfer) != nil {
				return nil, invalid(node, "transfer")
			}
			transfer.Node = node
			transfer.Path = english.Printable(transfer.Path)
			return transfer, nil
		},
	}
}

// Activity returns what an attempt is doing on the node. A node that does not have it yet is launching it.
func Activity(id job.ID, attempt uint32) Command[api.NodeActivity] {
	const maxBytes = 32 << 10
	return Command[api.NodeActivity]{
		Message: &pb.NodeCommand{Command: &pb.NodeCommand_Activity{Activity: &pb.Attempt{Job: uint32(id), Attempt: attempt}}},
		timeout: displayTimeout,
		decode: func(node string, result *pb.NodeCommandResult) (activity api.NodeActivity, err error) {
			if !decodeBounded(result.GetActivity(), maxBytes, &activity) {
				return activity, invalid(node, "activity")
			}
			activity.Node = node
			activity.Activity = max(activity.Activity, api.ActivityProlog)
			if len(result.GetActivity()) == 0 {
				activity.Activity = api.ActivityLaunching
			}
			if w := activity.Wait; w != nil {
				w.Nodes = english.Printable(w.Nodes)
			}
			if t := activity.Transfer; t != nil {
				t.Node = node
				t.Path = english.Printable(t.Path)
			}
			return activity, nil
		},
	}
}
