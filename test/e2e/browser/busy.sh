#!/bin/sh
# Starts a development cluster that looks like a busy one, for working on the web UI. Its jobs only
# sleep and print. It prints the cluster's variables and an operator's token:
#
#	eval "$(test/e2e/browser/busy.sh /tmp/busy)"
#
# Further arguments go to muster dev up. As root, the jobs belong to three existing accounts; otherwise
# they all belong to you.
set -eu

repo=$(cd "$(dirname "$0")/../../.." && pwd)
PATH=${MUSTER_BIN:-$repo/bin}:$PATH
dir=${1:?usage: busy.sh DIR [ARGUMENT...]}
shift
work=$dir.work
mkdir -p "$work"
chmod 1777 "$work"
cd "$work"

if [ "$(id -u)" = 0 ]; then
	users="$(getent passwd | awk -F: '$3 >= 1000 && $3 < 65534 { print $1 }' | sort | xargs) daemon bin sys"
	as() {
		user=$1
		shift
		setpriv --reuid="$user" --regid="$(id -g "$user")" --clear-groups env HOME="$work" USER="$user" "$@"
	}
else
	users="$(id -un) $(id -un) $(id -un)"
	as() {
		shift
		"$@"
	}
fi
read -r first second third _ <<END
$users
END

cat > cluster.toml <<END
[policy]
administrators = ["$first"]
def_mem_per_cpu = 4000
# The jobs below are sized by their options.
def_share_per_gpu = false
gpu_node_reserves = false
[priority]
fair_share = 1000
age = 100
[[node]]
names = "gpu[01-04]"
sockets = 2
cpus = 64
memory = 512000
gres = ["gpu:h100:8"]
[[switch]]
name = "rack-a"
nodes = "gpu[01-02]"
[[switch]]
name = "rack-b"
nodes = "gpu[03-04]"
[[switch]]
name = "spine"
switches = "rack-a,rack-b"
[[partition]]
name = "train"
nodes = "gpu[01-04]"
topology = "default"
default = true
[[partition]]
name = "debug"
nodes = "gpu04"
max_time = 30
END

cat > train.sh <<'END'
#!/bin/sh
echo "loading checkpoint ${SLURM_RESTART_COUNT:-0} on $SLURM_JOB_NODELIST"
step=0
while :; do
	step=$((step + 10))
	echo "step $step | loss 2.$((1000 + 8000 * 200 / (200 + step))) | lr 3.0e-04 | $((41000 + step % 70 * 9)) tokens/s"
	sleep $((step < 300 ? 0 : 5))
done
END

muster dev up --dir "$dir" --controllers 1 --conf cluster.toml \
	--topology "$repo/gres/topo/testdata/hgx-h100-8gpu-10nic-rail.tsv" "$@" >&2
eval "$(muster dev env --dir "$dir")"

# submit USER ACCOUNT NAME OPTION... submits a job and prints its ID.
submit() {
	user=$1 account=$2 name=$3
	shift 3
	as "$user" sbatch --parsable --account="$account" --job-name="$name" "$@"
}

# await JOB FORMAT VALUE waits until squeue shows a value for a job.
await() {
	tries=0
	until [ "$(squeue --noheader --states=all --jobs="$1" --Format="$2" | xargs)" = "$3" ]; do
		tries=$((tries + 1))
		[ $tries -lt 600 ] || { echo "busy.sh: $2 of job $1 did not become $3" >&2; exit 1; }
		sleep 0.1
	done
}

{
	sacctmgr -i add account research GuaranteedTRES=gres/gpu=24 Fairshare=3
	sacctmgr -i add account language Parent=research GuaranteedTRES=gres/gpu=16 Fairshare=2
	sacctmgr -i add account vision Parent=research GuaranteedTRES=gres/gpu=8
	sacctmgr -i add account product GuaranteedTRES=gres/gpu=8 GrpTRES=gres/gpu=12
	sacctmgr -i add user "$first" Account=language,vision,product
	if [ "$second" != "$first" ]; then
		sacctmgr -i add user "$second" Account=vision,language
		sacctmgr -i add user "$third" Account=product
	fi

	submit "$first" language tokenize-corpus -c8 -t30 --wrap 'echo done'
	submit "$second" vision eval-checkpoint --gpus=1 -t20 --wrap 'echo "CUDA out of memory" >&2; exit 1'
	submit "$third" product embed-catalog --gpus=2 -t45 --wrap 'echo done'

	# This job recovers from a GPU fault on another node.
	recovering=$(submit "$second" vision vit-finetune --gpus=2 -c16 -t150 --exclude='gpu[01-02]' --on-node-fail=restart-job train.sh)
	await "$recovering" State RUNNING
	broken=$(squeue --noheader --jobs="$recovering" --format=%N)
	gpu=$(scontrol --details show job "$recovering" | sed -n 's/.*(IDX:\([0-9]*\).*/\1/p')
	muster dev fault --dir "$dir" --node "$broken" xid --gpu "$gpu" --code 79
	await "$recovering" RestartCnt 1

	pretrain=$(submit "$first" language llm-7b-pretrain -N2 -w 'gpu[01-02]' --gpus-per-node=8 -c48 -t480 train.sh)
	await "$pretrain" State RUNNING
	submit "$second" vision diffusion-xl --gpus-per-node=4 -c24 -t240 train.sh
	submit "$first" language rlhf-reward --gpus-per-node=3 -c12 -t100 train.sh
	notebook=$(submit "$third" product notebook --gpus-per-node=2 -c8 -t180 --wrap 'sleep 86400')
	await "$notebook" State RUNNING
	for gpu in $(scontrol --details show job "$notebook" | sed -n 's/.*(IDX:\([0-9,-]*\).*/\1/p' | tr ',-' '  '); do
		muster dev fault --dir "$dir" --node "$(squeue --noheader --jobs="$notebook" --format=%N)" idle --gpu "$gpu"
	done

	scontrol create reservation ReservationName=firmware-update StartTime=now+10hours Duration=120 Nodes='gpu[03-04]' Users=root Flags=MAINT
	submit "$first" language llm-13b-ablation -N2 --gpus-per-node=8 -c48 -t300 train.sh
	submit "$second" vision video-encoder --gpus-per-node=8 -c32 -t200 train.sh
	submit "$first" language eval-suite --gpus=2 -t60 --dependency="afterok:$pretrain" train.sh
	submit "$second" vision lr-sweep --array=0-11%2 --gpus-per-node=4 -c8 -t75 train.sh
	submit "$third" product nightly-index --gpus=2 -t90 --begin=now+5hours train.sh
	submit "$first" language export-weights --gpus=1 -t30 --hold train.sh

	# These have long names.
	team=foundation-models-multimodal-evaluation
	sacctmgr -i add account $team Parent=research
	sacctmgr -i add user "$first" Account=$team
	submit "$first" $team llama3-70b-sft-lr3e-4-bs256-seed42-with-curriculum-and-longer-warmup -c2 -t600 train.sh
	as "$first" muster service create document-embeddings-multilingual-large-v3 --replicas=0-2 --account=$team train.sh
	as "$first" muster service create chat --replicas=1-2 --ready=/health train.sh
} > /dev/null

muster dev env --dir "$dir"
echo "export BUSY_USER=$first $(as "$first" scontrol token lifespan=86400)"
