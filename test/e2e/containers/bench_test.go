package containers

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"muster/test/framework/images"
)

// gigabyteImage pushes an image of 1 GiB in 16 layers and 16,384 files, which compresses to about half.
func gigabyteImage(b *testing.B, s *site) string {
	const numLayers, filesPerLayer, fileBytes = 16, 1024, 64 << 10
	var layers []v1.Layer
	for layer := range numLayers {
		files := images.Files{}
		for file := range filesPerLayer {
			data := make([]byte, fileBytes/2)
			rand.Read(data)
			files[fmt.Sprintf("/opt/%d/%d/%d", layer, file/32, file)] = images.File{Data: hex.EncodeToString(data)}
		}
		layers = append(layers, images.Layer(b, files))
	}
	return s.registry.Push(b, "large:1", images.New(b, images.Config{}, layers...))
}

// BenchmarkStart measures a step that runs true, as an ordinary user. "step" runs it within an
// allocation, and "job" as a job of its own, which also resolves and pins the tag. The overhead of a
// container is the difference from "host".
func BenchmarkStart(b *testing.B) {
	s := newSite(b, "")
	large := gigabyteImage(b, s)
	sh := s.newShell(b, ordinaryUID())
	timeRuns := func(b *testing.B, prefix, options string) {
		// The first run fills the cache and is not timed.
		script := fmt.Sprintf(`srun -Q -w n1 %[1]s true; date +%%s%%N; for i in $(seq %[2]d); do srun -Q -w n1 %[1]s true; done; date +%%s%%N`, options, b.N)
		times := strings.Fields(sh.run(prefix + " sh -ec '" + script + "'"))
		begin, _ := strconv.ParseInt(times[0], 10, 64)
		end, _ := strconv.ParseInt(times[1], 10, 64)
		b.ReportMetric(float64(end-begin)/float64(b.N), "ns/op")
	}
	for _, c := range []struct{ name, options string }{
		{"host", "-n1"},
		{"small", "-n1 --container-image=" + s.image},
		{"1GiB", "-n1 --container-image=" + large},
		{"1GiB named", "-n1 --container-name=bench --container-image=" + large},
		{"host 8 tasks", "-n8"},
		{"1GiB 8 tasks", "-n8 --container-image=" + large},
	} {
		b.Run("step/"+c.name, func(b *testing.B) { timeRuns(b, "salloc -Q -w n1 -n8", c.options) })
		b.Run("job/"+c.name, func(b *testing.B) { timeRuns(b, "", c.options) })
	}
	b.Run("cold 1GiB", func(b *testing.B) {
		var total time.Duration
		for range b.N {
			sh.run("muster cache prune --node=n2 --all")
			begin := time.Now()
			sh.run("srun -Q -w n2 -c2 --container-image=" + large + " true")
			total += time.Since(begin)
		}
		b.ReportMetric(float64(total)/float64(b.N), "ns/op")
	})
}
