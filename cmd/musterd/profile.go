package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"syscall"
	"time"

	"muster/internal/sharedpath"
)

// profileDuration is how long the CPU, block and mutex profiles are collected.
const profileDuration = 10 * time.Second

// Sampling rates for runtime.SetBlockProfileRate, in nanoseconds, and
// runtime.SetMutexProfileFraction.
const (
	blockRate     = 10_000
	mutexFraction = 10
)

// profileOnSignal writes profiles for `go tool pprof` to dir each time the process receives
// SIGUSR2, until ctx is canceled. heap.pprof is taken at once, after a garbage collection. cpu.pprof,
// block.pprof and mutex.pprof cover the next ten seconds, and goroutine.pprof is taken at the end.
func profileOnSignal(ctx context.Context, dir string, log *slog.Logger) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR2)
	defer signal.Stop(signals)
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
		}
		runtime.GC() // the profile describes the heap as of the last collection
		heapErr := writeProfile(filepath.Join(dir, "heap.pprof"), func(f *os.File) error { return pprof.WriteHeapProfile(f) })
		err := writeProfile(filepath.Join(dir, "cpu.pprof"), func(f *os.File) error {
			if err := pprof.StartCPUProfile(f); err != nil {
				return err
			}
			defer pprof.StopCPUProfile()
			runtime.SetBlockProfileRate(blockRate)
			defer runtime.SetBlockProfileRate(0)
			defer runtime.SetMutexProfileFraction(runtime.SetMutexProfileFraction(mutexFraction))
			select {
			case <-ctx.Done():
			case <-time.After(profileDuration):
			}
			return nil
		})
		for _, name := range []string{"block", "mutex", "goroutine"} {
			err = errors.Join(err, writeProfile(filepath.Join(dir, name+".pprof"), func(f *os.File) error {
				return pprof.Lookup(name).WriteTo(f, 0)
			}))
		}
		if err := errors.Join(heapErr, err); err != nil {
			log.Warn("failed to write profiles", "err", err)
			continue
		}
		log.Info("wrote pprof profiles", "dir", dir)
	}
}

func writeProfile(path string, write func(*os.File) error) error {
	f, err := sharedpath.OpenFile(path, os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(write(f), f.Close())
}
