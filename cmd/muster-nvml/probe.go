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
	"encoding/json"
	"fmt"
	"io"
	"io/fs"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"muster/gres/gpumon"
)

// probe initializes NVML and CUDA as a new program would, and prints the GPUs that this process can use. It creates no context.
func probe(out io.Writer, lib nvml.Interface, proc fs.FS) error {
	if r := lib.Init(); r != nvml.SUCCESS {
		return fmt.Errorf("initialize the NVIDIA driver: %w", explainInit(r))
	}
	_, inventory, err := listGPUs(lib, detectFeatures(lib), proc)
	if err != nil {
		return err
	}
	var problem *C.char
	switch result := C.init_cuda(&problem); {
	case problem != nil:
		return fmt.Errorf("load CUDA: %s; install the driver's compute libraries", C.GoString(problem))
	case result != 0:
		return fmt.Errorf("initialize CUDA: error %d; check the kernel log and, with NVSwitch, nvidia-fabricmanager", result)
	}
	return json.NewEncoder(out).Encode(gpumon.Message{Inventory: inventory, Samples: []gpumon.Sample{}})
}
