package gpumon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"time"
)

// ProbeTimeout is how long NVIDIA's driver may take to initialize all GPUs.
const ProbeTimeout = time.Minute

// Probe is the output of muster-nvml probe: what a new process finds when it initializes NVML and CUDA.
type Probe struct {
	Inventory []Device `json:"inventory"`
	// The errors include their remedies. CUDA is tried only if NVML works.
	NVMLError string `json:"nvml_error,omitempty"`
	CUDAError string `json:"cuda_error,omitempty"`
	// IsSystemWide means that CUDAError cannot come from a single faulty GPU.
	IsSystemWide bool `json:"system_wide,omitempty"`
	// LacksCUDA means that CUDAError comes from loading the library, which a job may find elsewhere.
	LacksCUDA bool `json:"lacks_cuda,omitempty"`
}

// Err returns the error that the probe has met, or nil.
func (p *Probe) Err() error {
	if text := cmp.Or(p.NVMLError, p.CUDAError); text != "" {
		return errors.New(text)
	}
	return nil
}

// RunProbe runs the probe of program, which is muster-nvml. An error means that there is no result, as after ProbeTimeout. RunProbe
// blocks for as long as the process is stuck in the driver.
func RunProbe(ctx context.Context, program string) (*Probe, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, ProbeTimeout, fmt.Errorf("no answer from the driver in %v", ProbeTimeout))
	defer cancel()
	cmd := exec.CommandContext(ctx, program, "probe")
	cmd.WaitDelay = time.Second
	out, runErr := cmd.Output()
	p := new(Probe)
	if err := json.Unmarshal(out, p); err != nil {
		return nil, fmt.Errorf("%s probe: %w", program, cmp.Or(context.Cause(ctx), runErr, err))
	}
	return p, nil
}
