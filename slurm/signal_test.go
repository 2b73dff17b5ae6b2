package slurm

import "testing"

func TestDescribeSignal(t *testing.T) {
	for n, want := range map[uint8]string{
		1: "Hangup", 24: "CPU time limit exceeded", 31: "Bad system call", 32: "Unknown signal 32", 53: "Real-time signal 19", 65: "Unknown signal 65",
	} {
		if got := DescribeSignal(n); got != want {
			t.Errorf("DescribeSignal(%d) = %q, want %q", n, got, want)
		}
	}
}
