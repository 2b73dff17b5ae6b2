package main

import (
	"os"
	"testing"
)

// BenchmarkKTH simulates the KTH-SP2 trace with Muster's state machine and scheduler.
func BenchmarkKTH(b *testing.B) {
	dir := os.Getenv("MUSTER_TRACES")
	if dir == "" {
		b.Skip("MUSTER_TRACES is not set")
	}
	w, err := loadSWF(dir, traceFile("KTH-SP2"))
	if err != nil {
		b.Fatal(err)
	}
	jobs := SC15Jobs(w)
	for _, order := range []string{"balanced", "slurm"} {
		b.Run(order, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				r, err := runMuster(jobs, w.Procs, order, nil)
				if err != nil {
					b.Fatal(err)
				}
				b.ReportMetric(float64(r.Cycles), "cycles")
			}
		})
	}
}
