package main

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

const megabyte = 1_000_000

// measureData measures moving data to and from jobs, and verifies what arrives.
func (b *bench) measureData() error {
	source := filepath.Join(b.dir, "source")
	if err := writeRandomFile(source, 300*megabyte); err != nil {
		return err
	}
	for _, measure := range []func(source string) error{b.measureOutput, b.measureInput, b.measureBroadcast} {
		if err := measure(source); err != nil {
			return err
		}
	}
	if err := os.Remove(source); err != nil {
		return err
	}
	return b.measureLabels()
}

// writeRandomFile writes a file and syncs it, so that its writeback does not disturb a measurement.
func writeRandomFile(path string, size int64) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, rand.NewChaCha8([32]byte{}), size)
	return errors.Join(err, f.Sync(), f.Close())
}

func (b *bench) measureOutput(source string) error {
	task := []string{"head", "-q", "-c", strconv.Itoa(250 * megabyte), source, source}
	want, got := crc32.NewIEEE(), crc32.NewIEEE()
	if _, err := timeStreams(nil, want, task...); err != nil {
		return err
	}
	elapsed, err := timeStreams(nil, got, append([]string{"srun", "--mem=200"}, task...)...)
	if err != nil {
		return err
	}
	if got.Sum32() != want.Sum32() {
		return errors.New("the output of srun differs from what its task wrote")
	}
	b.reportLatency("500 MB of output through srun", elapsed)
	return nil
}

func (b *bench) measureInput(source string) error {
	const size = 200 * megabyte
	f, err := os.Open(source)
	if err != nil {
		return err
	}
	defer f.Close()
	elapsed, err := timeStreams(io.LimitReader(f, size), nil, "srun", "--mem=200", "cmp", "-n", strconv.Itoa(size), "-", source)
	if err == nil {
		b.reportLatency("200 MB of input through srun", elapsed)
	}
	return err
}

func (b *bench) measureBroadcast(source string) error {
	target := source + ".copy"
	if err := b.measureCommand("sbcast of 300 MB", 1, "salloc", "-N1", "--mem=900", "sbcast", source, target); err != nil {
		return err
	}
	if _, err := timeCommand("cmp", source, target); err != nil {
		return fmt.Errorf("verify the copy of sbcast: %w", err)
	}
	return os.Remove(target)
}

// measureLabels measures srun --label. Lost lines are a result and not an error, because Slurm loses
// some.
func (b *bench) measureLabels() error {
	const tasks, lines = 8, 250_000
	var out bytes.Buffer
	elapsed, err := timeStreams(nil, &out, "srun", "-N1", fmt.Sprint("-n", tasks), "--label", "--mem=200", "seq", strconv.Itoa(lines))
	if err != nil {
		return err
	}
	b.reportLatency("2 million labeled lines from 8 tasks", elapsed)
	b.report("of those, lost or damaged", float64(tasks*lines-countIntactLines(out.String(), tasks, lines)), lineCount)
	return nil
}

// countIntactLines counts the lines of "srun --label seq last" that are well-formed and in their
// task's order.
func countIntactLines(out string, tasks, last int) int {
	previous := map[string]int{} // by label
	for task := range tasks {
		previous[strconv.Itoa(task)] = 0
	}
	intact := 0
	for line := range strings.SplitSeq(out, "\n") {
		label, text, _ := strings.Cut(line, ": ")
		before, isTask := previous[label]
		if n, err := strconv.Atoi(text); err == nil && isTask && before < n && n <= last {
			previous[label] = n
			intact++
		}
	}
	return intact
}
