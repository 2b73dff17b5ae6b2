#!/bin/sh
# Measures file access in a job with and without --snapshot. Run it as root, with Muster's programs in PATH.
# It prints one line for each measurement: its name, and the median seconds without and with a snapshot.
set -eu
dir=$(mktemp -d)
trap 'muster dev down --dir "$dir/cluster" >/dev/null; rm -rf "$dir"' EXIT
muster dev up --dir "$dir/cluster" --port "${PORT:-26800}" --controllers 1 --nodes 1 --mem 8000 >/dev/null
eval "$(muster dev env --dir "$dir/cluster")"
export HOME="$dir"
mkdir -p "$dir/project/data" "$dir/project/code"
cd "$dir/project"
git init -q
echo data >.gitignore
head -c 500M /dev/urandom | split -b 100K -a 4 - data/
head -c 18M /dev/urandom | split -b 9437 -a 4 --additional-suffix .py - code/

cat >measure.sh <<'END'
#!/bin/bash
TIMEFORMAT=%R
measure() { echo "$1 $({ time sh -c "$2" >/dev/null; } 2>&1)"; }
write='dd if=/dev/zero bs=16M count=128 conv=fsync status=none'
measure checkpoint-in-ignored-directory "$write of=data/checkpoint"
rm data/checkpoint
measure checkpoint-elsewhere "$write of=checkpoint"
rm checkpoint
measure data-in-ignored-directory 'cat data/*'
measure code 'cat code/*'
END
for _ in $(seq "${ROUNDS:-5}"); do
	for mode in no-snapshot snapshot; do
		sbatch --quiet --wait "--$mode" --open-mode=append -o "$dir/$mode" measure.sh >/dev/null
	done
done
median() { grep "^$1 " "$dir/$2" | cut -d' ' -f2 | sort -n | awk '{ v[NR] = $1 } END { printf "%s (%s to %s)", v[int((NR + 1) / 2)], v[1], v[NR] }'; }
for name in $(cut -d' ' -f1 "$dir/snapshot" | sort -u); do
	echo "$name: $(median "$name" no-snapshot), $(median "$name" snapshot)"
done
