package submit

import (
	"strings"
	"testing"

	"muster/api"
	"muster/internal/progress"
)

func TestStagingBar_NamesTransferOnceAndErasesBar(t *testing.T) {
	var terminal strings.Builder
	bar := stagingBar{terminal: &terminal}
	status := progress.Status{Done: 1, Total: 2, ElapsedMS: 1000}
	transfers := []api.Transfer{{Node: "n1", Path: "/data", Status: status}}
	for _, list := range [][]api.Transfer{nil, transfers, transfers, nil, nil} {
		bar.draw(list)
	}
	if want := "sbatch: stage-in of /data on n1\n" + strings.Repeat(status.Bar()+"\r\x1b[K", 2); terminal.String() != want {
		t.Errorf("drew %q, want %q", &terminal, want)
	}
}
