package settings

import "cmp"

// IdleGPUs configures the notices about jobs that do not use their GPUs.
type IdleGPUs struct {
	NoticeMinutes uint32 `wire:"1,since=2" toml:"policy.idle_gpu_notice" since:"2" type:"minutes" default:"30m" min:"1m" hint:"UNLIMITED turns the notices off" doc:"How long a job may leave a GPU unused before its owner is told, by mail and in its output, and the event job.gpus-idle is emitted. The job keeps running. UNLIMITED turns the notices and the event off."`
}

// NoticeSeconds returns the time after which an idle GPU is reported. If none ever is, no GPU can reach it.
func (c *IdleGPUs) NoticeSeconds() uint32 {
	return uint32(min(uint64(cmp.Or(c.NoticeMinutes, 30))*60, 1<<32-1))
}
