package steps

import (
	"testing"

	"muster/api"
	"muster/job"
)

func TestDiagnoser_BlamesNoNodeWhenATaskRanOutOfMemory(t *testing.T) {
	d := newDiagnoser(&stepRunner{})
	d.first = make(chan diagnosisResult, 1) // a peer has failed first, during an unrelated fault
	d.first <- diagnosisResult{failedNodes: []string{"n2"}}
	d.recordExit(&api.TaskExit{Signal: job.OOMSignal})
	if nodes, err := d.conclude(); nodes != nil || err != nil {
		t.Errorf("conclude() = %v, %v; want no restart", nodes, err)
	}
}
