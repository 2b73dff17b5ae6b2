//go:build cgo

package main

/*
#cgo LDFLAGS: -ldl
#include <dlfcn.h>
#include <stddef.h>

// init_cuda returns the result of cuInit, or sets problem if it cannot be called.
static int init_cuda(char **problem) {
	void *library = dlopen("libcuda.so.1", RTLD_NOW);
	int (*init)(unsigned) = library ? dlsym(library, "cuInit") : NULL;
	*problem = init ? NULL : dlerror();
	return init ? init(0) : -1;
}
*/
import "C"

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"muster/gres/gpumon"
)

// Results of cuInit, from cuda.h.
const (
	cudaSuccess           = 0
	cudaOutOfMemory       = 2
	cudaDeviceUnavailable = 46 // another process has a GPU in exclusive mode
	cudaNoDevice          = 100
	cudaSystemNotReady    = 802
	cudaDriverMismatch    = 803
)

// mismatchRemedy applies when a package upgrade has replaced the libraries, but not the loaded kernel module.
const mismatchRemedy = "reboot the node, or drain it and reload the driver"

// probe initializes NVML and CUDA as a new program would, and lists the GPUs that this process can use. It creates no context,
// so it takes no memory from jobs.
func probe(lib nvml.Interface, proc fs.FS) *gpumon.Probe {
	p := new(gpumon.Probe)
	err := initNVML(lib)
	if err == nil {
		_, p.Inventory, err = listGPUs(lib, detectFeatures(lib), proc)
	}
	if err != nil {
		p.NVMLError = err.Error()
		return p
	}
	// As a client of MPS, the probe would wait for the jobs of other users to end. CUDA runs without it if it finds no daemon,
	// and nobody can create this directory.
	if err := os.Setenv("CUDA_MPS_PIPE_DIRECTORY", "/proc/no-mps"); err != nil {
		p.CUDAError = fmt.Sprintf("bypass MPS: %v", err)
		return p
	}
	var problem *C.char
	if result := int(C.init_cuda(&problem)); problem != nil {
		p.CUDAError = fmt.Sprintf("load CUDA: %s; install the driver's compute libraries", C.GoString(problem))
		p.LacksCUDA = true
	} else if remedy := cudaRemedy(result, p.Inventory); remedy != "" {
		p.CUDAError = fmt.Sprintf("initialize CUDA: error %d; %s", result, remedy)
		p.IsSystemWide = result == cudaSystemNotReady || result == cudaDriverMismatch
	}
	// CUDA creates this file on demand, but cannot do so in a container. muster doctor reports it if this fails too.
	if _, err := os.Stat("/dev/nvidia-uvm"); err != nil {
		_ = exec.Command("nvidia-modprobe", "-u", "-c=0").Run()
	}
	return p
}

// cudaRemedy returns what to do about a result of cuInit, or "" if the driver is not at fault.
func cudaRemedy(result int, inventory []gpumon.Device) string {
	switch {
	case result == cudaSuccess, result == cudaOutOfMemory, result == cudaDeviceUnavailable:
		return ""
	case result == cudaNoDevice && slices.ContainsFunc(inventory, gpumon.Device.LacksSlices):
		return ""
	case result == cudaSystemNotReady:
		return "check that nvidia-fabricmanager is running"
	case result == cudaDriverMismatch:
		return mismatchRemedy
	}
	return "check the kernel log"
}
