//go:build full

package browser

import "testing"

func TestDiagnoseFailure(t *testing.T) {
	const script = `--wrap=srun bash -c 'if [ $SLURM_PROCID = 6 ]; then
	echo "RuntimeError: CUDA out of memory. <img src=x onerror=window.attacked=1>" >&2; touch failed; exit 1
fi
until [ -e failed ]; do sleep 0.1; done
echo "Watchdog caught collective operation timeout" >&2; seq -f "frame #%g: watchdog() + 0x96" 40 >&2; exit 134'`
	s := newSite(t, "1", "")
	id := s.sbatch(t, "--job-name=train", "--nodelist=n[1-2]", "--ntasks-per-node=4", script)
	p := s.signIn(t, s.admin, "jobs?state=failed")
	p.waitForText("RuntimeError: CUDA out of memory")
	p.click(id)
	p.waitForText("task 6 of step 0 on n2 exited with code 1")
	p.waitForText("7 other tasks then failed because of it")
	p.waitForText("Reduce the batch size")
	p.check(p.WaitFor(`document.querySelector(".why-output").innerText.includes("CUDA out of memory. <img")`))
	p.saveAs("failure")
	if evaluate[bool](p, `"attacked" in window`) {
		t.Error("the excerpt was interpreted as HTML")
	}
}
