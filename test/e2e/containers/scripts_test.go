package containers

import (
	"os"
	"path/filepath"
	"testing"

	"muster/test/framework/images"
)

// standInFiles replace Python and torchrun. Each rank prints its place in the job and a line of its data.
var standInFiles = images.Files{
	"/opt/train.py": {},
	"/usr/local/bin/python": {Data: `#!/bin/sh
test "$MASTER_PORT" -ge 61000 && test -d "$PMIX_SERVER_TMPDIR" || exit 1
echo "rank $RANK of $WORLD_SIZE local $LOCAL_RANK master $MASTER_ADDR threads ${OMP_NUM_THREADS:-all} $(cat /data/shard)"
`},
	"/usr/local/bin/torchrun": {Data: "#!/bin/sh\nexec python \"$@\"\n"},
}

func TestTrainingScripts(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	if _, err := os.Stat(filepath.Join(s.Bin, "muster-pmix")); err != nil {
		t.Skip("needs muster-pmix; make build needs a C compiler, pkg-config and libpmix-dev to build it")
	}
	config := images.Config{Env: []string{"PYTORCH_VERSION=2.8.0"}}
	image := s.registry.Push(t, "pytorch:1", images.New(t, config, images.Layer(t, standInFiles)))
	const fourRanks = `rank 0 of 4 local 0 master n1 threads 1 tokens
rank 1 of 4 local 1 master n1 threads 1 tokens
rank 2 of 4 local 0 master n1 threads 1 tokens
rank 3 of 4 local 1 master n1 threads 1 tokens`
	const twoRanks = `rank 0 of 2 local 0 master n1 threads all tokens
rank 1 of 2 local 0 master n1 threads all tokens`
	for script, want := range map[string]string{"nemo.sh": fourRanks, "megatron.sh": fourRanks, "aws.sh": twoRanks} {
		t.Run(script, func(t *testing.T) {
			text, err := os.ReadFile(filepath.Join("../../../examples/containers", script))
			if err != nil {
				t.Fatal(err)
			}
			sh := s.newShell(t, ordinaryUID())
			writeFile(t, filepath.Join(sh.dir, script), string(text))
			sh.export("IMAGE", image)
			sh.expect(`unset OMP_NUM_THREADS; mkdir data; echo tokens > data/shard
				sbatch -Q --wait -w n1,n2 `+script+` > /dev/null || { find . -name '*.out' -o -name '*.err' -o -name '*.log' | xargs cat >&2; exit 1; }
				grep -rho 'rank [0-9] of .*' . | sort`, want)
		})
	}
}
